//! Applies changes of settings, certificates and tokens while the server runs, on SIGHUP or when their files change.
//!
//! Invariants: a failed reload changes nothing, is logged once, and shows in the metrics until that part is reloaded
//! successfully; a changed setting that needs a restart is logged and not applied; open connections continue, unless
//! their token was revoked.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use tokio::signal::unix::Signal;

use super::Settings;
use super::arguments::Arguments;
use super::fields::{FIELDS, flat};
use super::files::WatchedFiles;
use crate::access::{Access, Credentials};
use crate::error::ServerError;
use crate::limits::{FILE_CHECK, Limits};
use crate::listener::Connections;
use crate::logging;
use crate::server::shared::Shared;
use crate::tls::Tls;

/// The source of the settings, at the start and at each reload.
pub struct Source {
    arguments: Arguments,
    /// The configuration file, if it can be read more than once. Watching begins before the first read, so that no
    /// change is missed.
    file: Option<WatchedFiles>,
}

impl Source {
    /// The settings from the arguments, environment variables and the file.
    #[must_use]
    pub fn of(arguments: Arguments) -> Self {
        let file = arguments.file().filter(|file| file.is_file()).map(|file| WatchedFiles::new(vec![file.to_owned()]));
        Self { arguments, file }
    }

    /// Reads the current settings.
    ///
    /// # Errors
    /// Like [`Arguments::settings`].
    pub fn settings(&self) -> Result<Settings, ServerError> {
        self.arguments.settings()
    }

    /// Like [`WatchedFiles::have_changed`].
    fn has_changed(&mut self, is_forced: bool) -> bool {
        self.file.as_mut().is_some_and(|file| file.have_changed(is_forced))
    }
}

/// A part of the configuration. Each part is reloaded separately, so one part can fail while the others succeed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    Settings,
    Certificates,
    Tokens,
}

/// The parts that a running server can reload, and their sources.
pub(crate) struct Reloader {
    pub(crate) source: Option<Source>,
    /// The current settings of the server.
    pub(crate) settings: Settings,
    pub(crate) shared: Arc<Shared>,
    /// The parts whose last reload failed. The set is empty at the start, because a server with an invalid
    /// configuration does not start.
    pub(crate) failed: BTreeSet<Part>,
    pub(crate) tls: Option<(Arc<Tls>, WatchedFiles)>,
    pub(crate) tokens: Option<(PathBuf, WatchedFiles)>,
    pub(crate) access: Arc<Access>,
    pub(crate) connections: Arc<Connections>,
}

impl Reloader {
    /// Polls for changes until the server shuts down.
    pub(crate) async fn run(mut self, mut hangup: Option<Signal>) {
        loop {
            let is_forced = tokio::select! {
                () = received(&mut hangup) => true,
                () = tokio::time::sleep(FILE_CHECK), if self.watches_files() => false,
            };
            // The poll runs on a blocking thread, because reading a file can block on a slow disk.
            let polled = tokio::task::spawn_blocking(move || {
                self.poll(is_forced);
                self
            });
            match polled.await {
                Ok(reloader) => self = reloader,
                Err(error) => return tracing::error!(%error, "reloads have stopped; restart the server"),
            }
        }
    }

    fn watches_files(&self) -> bool {
        let watches_settings = self.source.as_ref().is_some_and(|source| source.file.is_some());
        watches_settings || self.tls.is_some() || self.tokens.is_some()
    }

    /// Applies changes. `is_forced` is set after SIGHUP.
    fn poll(&mut self, is_forced: bool) {
        let mut outcomes = Vec::new();
        let has_changed = self.source.as_mut().is_some_and(|source| source.has_changed(is_forced));
        if is_forced || has_changed {
            outcomes.extend(self.reload_settings().map(|outcome| (Part::Settings, outcome)));
        }
        if let Some((tls, files)) = &mut self.tls
            && files.have_changed(is_forced)
        {
            let outcome = files.check().and_then(|()| tls.reload());
            outcomes.push((Part::Certificates, outcome.map(|()| "certificates".to_owned())));
        }
        if let Some((path, files)) = &mut self.tokens
            && files.have_changed(is_forced)
        {
            let outcome = files.check().and_then(|()| Credentials::read(path)).map(|credentials| {
                let (tokens, certificates) = credentials.counts();
                self.access.replace(credentials);
                self.connections.wake_all();
                format!("{tokens} tokens and {certificates} certificate names")
            });
            outcomes.push((Part::Tokens, outcome));
        }
        if outcomes.is_empty() {
            return;
        }
        for (part, outcome) in &outcomes {
            if outcome.is_ok() {
                self.failed.remove(part);
            } else {
                self.failed.insert(*part);
            }
        }
        self.shared.metrics.reload.ended(self.failed.is_empty());
        for (_, outcome) in outcomes {
            match outcome {
                Ok(what) => tracing::info!("reloaded: {what}"),
                Err(error) => tracing::error!("cannot reload, the previous version stays in use: {error}"),
            }
        }
    }

    /// Reads the settings again, if they have a source, and applies those that need no restart.
    fn reload_settings(&mut self) -> Option<Result<String, ServerError>> {
        let mut new = match self.source.as_ref()?.settings() {
            Ok(new) => new,
            Err(error) => return Some(Err(error)),
        };
        logging::set_level(&new.log);
        // The default of this limit depends on the maximum value size, which needs a restart.
        if new.limits.in_flight_bytes == Limits::for_values(new.max_value_bytes).in_flight_bytes {
            new.limits.in_flight_bytes = Limits::for_values(self.settings.max_value_bytes).in_flight_bytes;
        }
        let (current, wanted) = (flat(&self.settings.to_config()), flat(&new.to_config()));
        let mut applied = Vec::new();
        for field in FIELDS.iter().filter(|field| current.get(field.path) != wanted.get(field.path)) {
            let text = |value: Option<&String>| value.map_or_else(|| "nothing".to_owned(), Clone::clone);
            let (from, to) = (text(current.get(field.path)), text(wanted.get(field.path)));
            if field.reloads {
                applied.push(format!("{} from {from} to {to}", field.path));
            } else {
                tracing::warn!("{} changed from {from} to {to}; restart the server to apply it", field.path);
            }
        }
        // These limits need a restart. A unit test compares the list with `FIELDS`.
        let Limits { connections, frame_bytes, queue_jobs, .. } = self.settings.limits;
        let limits = Limits { connections, frame_bytes, queue_jobs, ..new.limits };
        self.shared.set_limits(limits.clone());
        self.settings.limits = limits;
        self.settings.log.level = new.log.level;
        Some(Ok(if applied.is_empty() { "settings, with no change".to_owned() } else { applied.join(", ") }))
    }
}

async fn received(hangup: &mut Option<Signal>) {
    match hangup {
        Some(hangup) => drop(hangup.recv().await),
        None => std::future::pending().await,
    }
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
        assert!(!source.has_changed(false), "the write may be incomplete");
        assert!(source.has_changed(false) && !source.has_changed(false));
    }

    #[tokio::test]
    async fn reload_applies_only_reloadable_limits() {
        // With such a small maximum value size, the test can use the same number for every limit.
        const SHORT: &str = "maxValueBytes: 1\n";
        let here = tempfile::tempdir().unwrap();
        let file = here.path().join("kvs.yaml");
        std::fs::write(&file, SHORT).unwrap();
        let arguments = ["kvs-server", "--config", file.to_str().unwrap()];
        let source = Source::of(CommandLine::try_parse_from(arguments).unwrap().arguments);
        let settings = source.settings().unwrap();
        let before = flat(&settings.to_config());
        let (shared, access) = server_with(settings.limits.clone(), None);
        let mut reloader = Reloader {
            source: Some(source),
            settings,
            shared,
            failed: BTreeSet::new(),
            tls: None,
            tokens: None,
            access,
            connections: Arc::default(),
        };
        let limits = || FIELDS.iter().filter(|field| field.path.starts_with("limits.")).zip(500_000_u32..);
        let lines = limits().map(|(field, number)| format!("  {}: {number}\n", &field.path["limits.".len()..]));
        std::fs::write(&file, format!("{SHORT}limits:\n{}", lines.collect::<String>())).unwrap();
        reloader.poll(true);
        let current = flat(&reloader.settings.to_config());
        for (field, number) in limits() {
            let expected = if field.reloads { number.to_string() } else { before[field.path].clone() };
            assert_eq!(current[field.path], expected, "{}", field.path);
        }
        assert_eq!(*reloader.shared.limits(), reloader.settings.limits);
    }
}
