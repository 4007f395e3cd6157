//! Applies changes of settings, certificates and tokens while the server runs, on SIGHUP or when their files change.
//!
//! Invariants:
//! * a failed reload is logged once, and changes nothing, except that it revokes the tokens that have left their file;
//! * a certificate that is not valid yet is reloaded when it is;
//! * settings, certificates and tokens reload independently. The metrics show a failure until the `Part` that failed is
//!   reloaded successfully;
//! * if a changed setting needs a restart, the change is logged and not applied;
//! * open connections continue, unless their token was revoked.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::SystemTime;

use kvs_protocol::config::ShardsConfig;
use tokio::runtime::Handle;
use tokio::sync::Notify;

use crate::access::{Access, Credentials, Mentions};
use crate::error::ServerError;
use crate::limits::{FILE_CHECK, Limits};
use crate::listener::ClientChecks;
use crate::logging;
use crate::metrics::Metrics;
use crate::settings::Settings;
use crate::settings::arguments::Arguments;
use crate::settings::fields::{FIELDS, flat};
use crate::settings::files::{Refusal, WatchedFiles, read_file};
use crate::settings::limits::default_in_flight_bytes;
use crate::shards;
use crate::shared::Shared;
use crate::tls::Tls;

/// Where the server reads its settings from, at startup and on each reload.
pub struct Source {
    arguments: Arguments,
    /// The configuration file, if it can be read more than once. Watching begins before the first read, so that no
    /// change is missed.
    file: WatchedFiles,
}

impl Source {
    /// The settings from the arguments, environment variables and the file.
    #[must_use]
    pub fn of(arguments: Arguments) -> Self {
        let file = arguments.file().filter(|file| file.is_file()).map(PathBuf::from);
        Self { arguments, file: WatchedFiles::new(file) }
    }

    /// Reads the current settings.
    ///
    /// # Errors
    /// Like [`Arguments::settings`].
    pub fn settings(&self) -> Result<Settings, ServerError> {
        self.arguments.check_variables()?;
        self.arguments.settings()
    }
}

/// Reads a `Part` of the configuration again and applies it. Returns a description of the result for the log.
type Reload = Box<dyn FnMut(&Shared) -> Result<String, Refusal> + Send>;

/// A part of the configuration: the settings, the certificates or the tokens. One part can fail to reload while the
/// others succeed.
struct Part {
    files: WatchedFiles,
    reload: Reload,
    has_failed: bool,
    /// See [`Refusal::retry_at`].
    retry_at: Option<SystemTime>,
}

impl Part {
    /// Reloads the files if they have changed, or if a retry is due. `is_forced` is set after SIGHUP.
    fn poll(&mut self, is_forced: bool, shared: &Shared) -> Option<Result<String, ServerError>> {
        let is_retry_due = self.retry_at.is_some_and(|retry_at| retry_at <= SystemTime::now());
        if !self.files.have_changed(is_forced || is_retry_due) {
            return None;
        }

        let outcome = self.files.check().map_err(Refusal::from).and_then(|()| (self.reload)(shared));
        self.has_failed = outcome.is_err();
        self.retry_at = outcome.as_ref().err().and_then(|refusal| refusal.retry_at);
        Some(outcome.map_err(|refusal| refusal.error))
    }
}

/// Reloads the settings, certificates and tokens of a running server.
#[derive(Default)]
pub(crate) struct Reloader {
    parts: Vec<Part>,
    /// Notified on SIGHUP.
    pub(crate) requested: Arc<Notify>,
    /// The shard of a member that has started with the settings `shards.*`.
    pub(crate) shard: Arc<OnceLock<Arc<shards::Member>>>,
}

impl Reloader {
    /// Watches the configuration file. Each reload compares the new settings with `current`.
    pub(crate) fn watch_settings(&mut self, Source { arguments, file }: Source, mut current: Settings) {
        let shard = Arc::clone(&self.shard);
        self.watch(file, Box::new(move |shared| Ok(apply(arguments.settings()?, &mut current, shared, shard.get()))));
    }

    /// Reads the tokens and the certificates, and watches their files. Watching begins before the first read, so that
    /// no change is missed.
    pub(crate) fn load_client_checks(
        &mut self,
        settings: &Settings,
        metrics: &Arc<Metrics>,
        runtime: &Handle,
    ) -> Result<ClientChecks, ServerError> {
        let token_file = WatchedFiles::new(settings.auth_tokens.clone());
        let access = Access::new(Credentials::at_start(settings)?, Arc::clone(metrics), runtime.clone());
        if let Some(path) = settings.auth_tokens.clone() {
            let access = Arc::clone(&access);
            self.watch(token_file, Box::new(move |shared| Ok(reload_tokens(&path, &access, shared)?)));
        }
        let allows_plain = settings.tls_allow_plain == Some(true);
        let Some(settings) = &settings.tls else { return Ok(ClientChecks { tls: None, access }) };
        let files = WatchedFiles::new(settings.paths());
        let tls = Tls::load(settings.clone(), allows_plain, metrics.tls.clone())?;
        let reloaded = Arc::clone(&tls);
        self.watch(files, Box::new(move |_| reloaded.reload().map(|()| "certificates".to_owned())));
        Ok(ClientChecks { tls: Some(tls), access })
    }

    fn watch(&mut self, files: WatchedFiles, reload: Reload) {
        self.parts.push(Part { files, reload, has_failed: false, retry_at: None });
    }

    /// Polls for changes until the task is aborted.
    pub(crate) async fn run(mut self, shared: Arc<Shared>) {
        let has_files = self.parts.iter().any(|part| !part.files.is_empty());
        loop {
            let is_forced = tokio::select! {
                () = self.requested.notified() => true,
                () = tokio::time::sleep(FILE_CHECK), if has_files => false,
            };
            // The poll runs on a blocking thread, because reading a file can block on a slow disk.
            let shared = Arc::clone(&shared);
            let polled = tokio::task::spawn_blocking(move || {
                self.poll(is_forced, &shared);
                self
            });
            match polled.await {
                Ok(reloader) => self = reloader,
                Err(error) => return tracing::error!(%error, "reloads have stopped; restart the server"),
            }
        }
    }

    /// Applies changes. `is_forced` is set after SIGHUP.
    fn poll(&mut self, is_forced: bool, shared: &Shared) {
        let mut outcomes = Vec::new();
        for part in &mut self.parts {
            outcomes.extend(part.poll(is_forced, shared));
        }
        if !outcomes.is_empty() {
            shared.metrics.reloaded(self.parts.iter().all(|part| !part.has_failed));
        }
        for outcome in outcomes {
            match outcome {
                Ok(what) => tracing::info!("reloaded: {what}"),
                Err(error) => tracing::error!("cannot reload, the previous version stays in use: {error}"),
            }
        }
    }
}

fn reload_tokens(path: &Path, access: &Access, shared: &Shared) -> Result<String, ServerError> {
    let outcome = match Credentials::load(path) {
        Ok(credentials) => {
            let (tokens, certificates) = credentials.counts();
            access.replace(credentials);
            Ok(format!("{tokens} tokens and {certificates} certificate names"))
        }
        Err(error) => {
            if let revoked @ 1.. = access.revoke_all_but(&Mentions::of(&read_file("auth-tokens", path)?)) {
                tracing::warn!("revoked {revoked} tokens and certificate names that the invalid token file lacks");
            }
            Err(error)
        }
    };

    shared.connections.wake_all();
    // Each try of a blocked command is authorized again.
    shared.handler.waiting().waiters.wake_all();
    outcome
}

/// Applies the changed settings that need no restart, and logs a warning for each other change. Returns a description
/// of the applied changes.
fn apply(mut new: Settings, current: &mut Settings, shared: &Shared, shard: Option<&Arc<shards::Member>>) -> String {
    logging::set_level(&new.log);
    // The default of `limits.inFlightBytes` depends on `maxValueBytes`, which only a restart can change. So the default
    // is computed from the current `maxValueBytes`.
    let defaults =
        |it: &Settings| [true, false].map(|is_default| default_in_flight_bytes(it.max_value_bytes, is_default));
    if let Some(kind) = defaults(&new).iter().position(|bytes| *bytes == new.limits.in_flight_bytes) {
        let (own, bytes) = (defaults(current), current.limits.in_flight_bytes);
        new.limits.in_flight_bytes = if own.contains(&bytes) { bytes } else { own[kind] };
    }
    let (before, after) = (flat(&current.to_config()), flat(&new.to_config()));
    // The other shards can't be reached without their secret, which is read only at the start.
    let secret_file = |settings: &Settings| settings.shards.as_ref().and_then(|it| it.secret_file.clone());
    let shard = shard.filter(|_| secret_file(current).is_some() || secret_file(&new).is_none());
    let mut applied = Vec::new();
    for field in FIELDS.iter().filter(|field| before.get(field.path) != after.get(field.path)) {
        let [from, to] = [&before, &after].map(|values| values.get(field.path).map_or("nothing", String::as_str));
        if field.reloads && (shard.is_some() || !field.path.starts_with("shards.")) {
            applied.push(format!("{} from {from} to {to}", field.path));
        } else {
            tracing::warn!("{} changed from {from} to {to}; restart the server to apply it", field.path);
        }
    }
    // Keep these limits, because changing them needs a restart. A unit test checks this list against `FIELDS`.
    let Limits { connections, frame_bytes, queue_jobs, .. } = current.limits;
    current.limits = Limits { connections, frame_bytes, queue_jobs, ..new.limits };
    current.log.level = new.log.level;
    if let Some(shard) = shard {
        let (config, ShardsConfig { count, groups, .. }) =
            (current.shards.get_or_insert_default(), new.shards.unwrap_or_default());
        (config.count, config.groups) = (count, groups);
        (shard.reload)(config);
    }
    shared.set_limits(current.limits.clone());
    if applied.is_empty() { "settings, with no change".to_owned() } else { applied.join(", ") }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::CommandLine;
    use crate::connection::tests::server_with;

    #[test]
    fn change_directly_after_the_first_read_is_detected() {
        let here = tempfile::tempdir().unwrap();
        let file = here.path().join("kvs.yaml");
        std::fs::write(&file, "threads: 2\n").unwrap();
        let arguments = ["kvs-server", "--config", file.to_str().unwrap()];
        let mut source = Source::of(CommandLine::try_parse_from(arguments).unwrap().arguments);
        assert_eq!(source.settings().unwrap().threads, 2);
        std::fs::write(&file, "threads: 3\n").unwrap();
        assert!(!source.file.have_changed(false), "the write may be incomplete");
        assert!(source.file.have_changed(false) && !source.file.have_changed(false));
    }

    #[tokio::test]
    async fn reload_applies_only_reloadable_limits() {
        // A tiny `maxValueBytes` lowers the minimum of `limits.inFlightBytes`, so the test can set every limit to the
        // same number.
        const SHORT: &str = "maxValueBytes: 1\n";
        let here = tempfile::tempdir().unwrap();
        let file = here.path().join("kvs.yaml");
        std::fs::write(&file, SHORT).unwrap();
        let arguments = ["kvs-server", "--config", file.to_str().unwrap()];
        let source = Source::of(CommandLine::try_parse_from(arguments).unwrap().arguments);
        let mut settings = source.settings().unwrap();
        let before = flat(&settings.to_config());
        let (shared, _) = server_with(settings.limits.clone(), None);
        let limits = || FIELDS.iter().filter(|field| field.path.starts_with("limits.")).zip(500_000_u32..);
        let lines = limits().map(|(field, number)| format!("  {}: {number}\n", &field.path["limits.".len()..]));
        std::fs::write(&file, format!("{SHORT}limits:\n{}", lines.collect::<String>())).unwrap();
        apply(source.settings().unwrap(), &mut settings, &shared, None);
        let current = flat(&settings.to_config());
        for (field, number) in limits() {
            let expected = if field.reloads { number.to_string() } else { before[field.path].clone() };
            assert_eq!(current[field.path], expected, "{}", field.path);
        }
        assert_eq!(*shared.limits(), settings.limits);
    }
}
