//! Holds the files of the status page. The page is static: the browser reads `/status` and `/metrics`, and draws them.
//!
//! Invariants: the page loads nothing from another origin, and shows no value, and no key except the named queues.

/// The browser enforces that the page uses only this server, and that no text becomes markup or a script.
pub(super) const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; base-uri 'none'; form-action 'none'; require-trusted-types-for 'script'";

/// The content type and the content of the file at a path.
pub(super) fn file(path: &str) -> Option<(&'static str, &'static str)> {
    const SCRIPT: &str = "text/javascript; charset=utf-8";
    Some(match path {
        "/" => ("text/html; charset=utf-8", include_str!("page/index.html")),
        "/page/style.css" => ("text/css; charset=utf-8", include_str!("page/style.css")),
        "/page/icon.svg" => ("image/svg+xml", include_str!("page/icon.svg")),
        "/page/main.js" => (SCRIPT, include_str!("page/main.js")),
        "/page/addresses.js" => (SCRIPT, include_str!("page/addresses.js")),
        "/page/cards.js" => (SCRIPT, include_str!("page/cards.js")),
        "/page/elements.js" => (SCRIPT, include_str!("page/elements.js")),
        "/page/events.js" => (SCRIPT, include_str!("page/events.js")),
        "/page/format.js" => (SCRIPT, include_str!("page/format.js")),
        "/page/metrics.js" => (SCRIPT, include_str!("page/metrics.js")),
        "/page/plots.js" => (SCRIPT, include_str!("page/plots.js")),
        "/page/queues.js" => (SCRIPT, include_str!("page/queues.js")),
        "/page/verdict.js" => (SCRIPT, include_str!("page/verdict.js")),
        _ => return None,
    })
}
