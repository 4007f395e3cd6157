//! `report`: writes a directory with everything that a maintainer needs to diagnose a store. It reads the store's
//! Secrets, only to redact their values, and changes nothing in the cluster.
//!
//! Invariants: the values of those Secrets are removed from every file (see `redaction.rs`). If a Secret can't be read,
//! the report warns that it may contain the value. If other objects or logs can't be read, the report lists them and
//! still includes everything else. The directory is new, and only its owner can read it.

mod redaction;

use std::fs;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Pod, Secret};
use kube::api::{ListParams, LogParams};
use serde_json::{Value, json};

use super::collect::{Collected, PART_LIMIT};
use super::doctor::{self, diagnose};
use super::logs::{self, READ_LOGS};
use super::{shards, status};
use crate::arguments::ReportFlags;
use crate::cluster::{ClusterError, Permission, StoreName};
use crate::connection::api_server::{Cluster, StoreObject, name_of};
use crate::connection::store::secrets::NamedSecrets;
use crate::error::Error;
use crate::output::Output;

use redaction::Redaction;

/// The maximum number of lines of each log.
const LOG_LINES: i64 = 10_000;
/// The label of the operator's pods.
const OPERATOR_SELECTOR: &str = "app.kubernetes.io/name=kvs-operator";
/// The file that lists the parts that could not be read.
const MISSING: &str = "missing.txt";

/// Writes the report.
pub(super) async fn run(cluster: &Cluster, id: &StoreName, flags: &ReportFlags, output: Output) -> Result<(), Error> {
    let name = &id.name;
    let directory = flags.to.clone().unwrap_or_else(|| PathBuf::from(format!("{name}-report")));
    let collected = Collected::read(cluster, name, PART_LIMIT).await?;
    shards::note_first_only(&collected.store, id);
    let made = fs::DirBuilder::new().mode(0o700).create(&directory);
    made.map_err(|error| cannot_write(&directory, &error))?;
    let mut report = Report { directory, redaction: Redaction::default(), files: 0, missing: Vec::new() };
    report.read_secrets(cluster, &collected.store).await;
    let secrets = if report.missing.is_empty() {
        "without any Secret's value"
    } else {
        "which may contain the value of a Secret"
    };
    report.write_objects(cluster, &collected, id).await?;
    report.write_logs(cluster, &collected).await?;
    let (missing, files) = (report.missing.len(), report.files + 1);
    let list = report.missing.join("\n");
    report.write(MISSING, &if list.is_empty() { "nothing".to_owned() } else { list })?;
    let directory = report.directory.display();
    let text = format!(
        "{directory}: {files} files, {secrets}; {missing} parts could not be read ({MISSING}); review \
         the report before you share it, because it can contain key names"
    );
    output.report(&text, &json!({"folder": directory.to_string(), "files": files, "missing": report.missing}))
}

/// A report that is being written.
struct Report {
    directory: PathBuf,
    redaction: Redaction,
    files: usize,
    missing: Vec<String>,
}

impl Report {
    /// Writes a file. All files are written here, so that every text is redacted.
    fn write(&mut self, name: &str, text: &str) -> Result<(), Error> {
        let path = self.directory.join(name);
        let mut text = self.redaction.redact(text);
        if !text.ends_with('\n') {
            text.push('\n');
        }
        fs::write(&path, text).map_err(|error| cannot_write(&path, &error))?;
        self.files += 1;
        Ok(())
    }

    fn write_object(&mut self, name: &str, mut object: Value) -> Result<(), Error> {
        redaction::redact_object(&mut object);
        let text = serde_yaml::to_string(&object).expect("JSON always has a YAML form");
        self.write(name, &text)
    }

    /// Writes a log, if it exists.
    fn write_log(&mut self, name: &str, text: Result<Option<String>, ClusterError>) -> Result<(), Error> {
        match text {
            Ok(Some(text)) => self.write(name, &text)?,
            Ok(None) => {}
            Err(error) => self.missing.push(format!("{name}: {}", error.short())),
        }
        Ok(())
    }

    /// Reads the Secrets' values that must be redacted.
    async fn read_secrets(&mut self, cluster: &Cluster, store: &StoreObject) {
        let NamedSecrets { certificate, token } = NamedSecrets::of(store);
        let unknown = "its value is unknown, so the report may contain it";
        for name in certificate.into_iter().chain(token.map(|(name, _)| name)) {
            match cluster.call(Permission::GET_SECRET, cluster.api::<Secret>().get(&name)).await {
                Ok(secret) => secret.data.into_iter().flatten().for_each(|(_, value)| self.redaction.add(&value.0)),
                Err(error) => self.missing.push(format!("Secret {name}: {}; {unknown}", error.short())),
            }
        }
    }

    async fn write_objects(&mut self, cluster: &Cluster, collected: &Collected, id: &StoreName) -> Result<(), Error> {
        self.write("doctor.txt", &doctor::text(collected, &diagnose(collected, id), id))?;
        self.write("status.txt", &status::text(&collected.store, id))?;
        self.write_object("store.yaml", collected.store.json().clone())?;
        let managed = format!("app.kubernetes.io/managed-by=kvs-operator,app.kubernetes.io/instance={}", id.name);
        let ours = || ListParams::default().labels(&managed);
        let sets = cluster.list(cluster.api::<StatefulSet>(), ours()).await;
        let maps = cluster.list(cluster.api::<ConfigMap>(), ours()).await;
        let managed = [("statefulsets", sets), ("configuration", maps)];
        let managed = managed.map(|(file, found)| (file, found.map_err(|error| error.short())));
        let parts = collected.parts().map(|(file, _, part)| (file, part.clone()));
        for (file, part) in parts.into_iter().chain(managed) {
            match part {
                Ok(objects) => self.write_object(&format!("{file}.yaml"), Value::Array(objects))?,
                Err(why) => self.missing.push(format!("{file}.yaml: {why}")),
            }
        }
        for server in &collected.servers {
            match server {
                Ok(server) => {
                    self.write_object(&format!("server-{}.yaml", server.pod), server.status_json.clone())?;
                    self.write(&format!("metrics-{}.txt", server.pod), &server.metrics)?;
                }
                Err(why) => self.missing.push(format!("a server's status and metrics: {why}")),
            }
        }
        let permission = Permission { verb: "get", resource: "/version", group: "", is_cluster_wide: true };
        let kubernetes = cluster.call(permission, cluster.client.apiserver_version()).await.map_or_else(
            |error| format!("unknown ({})", error.short()),
            |version| format!("{} ({})", version.git_version, version.platform),
        );
        let image = collected.store.status.image.as_deref().unwrap_or("unknown");
        let versions = format!("kvs-client {}\nKubernetes {kubernetes}\nserver {image}", env!("CARGO_PKG_VERSION"));
        self.write("versions.txt", &versions)
    }

    /// Writes the logs of the store's servers and of the operator.
    async fn write_logs(&mut self, cluster: &Cluster, collected: &Collected) -> Result<(), Error> {
        for pod in collected.pods.iter().flatten().map(name_of) {
            self.write_log(&format!("log-{pod}-before.txt"), logs::read(cluster, pod, true, LOG_LINES).await)?;
            self.write_log(&format!("log-{pod}.txt"), logs::read(cluster, pod, false, LOG_LINES).await)?;
        }
        let operators = collected.operators.iter().flatten();
        let mut namespaces: Vec<&str> = operators.filter_map(|found| found["metadata"]["namespace"].as_str()).collect();
        namespaces.dedup();
        for namespace in namespaces {
            let there = cluster.in_namespace(namespace);
            let pods = there.pods(OPERATOR_SELECTOR).await;
            let pods = pods.inspect_err(|error| self.missing.push(format!("the operator's logs: {}", error.short())));
            for name in pods.iter().flatten().map(name_of) {
                let parameters = LogParams { tail_lines: Some(LOG_LINES), ..LogParams::default() };
                let text = there.call(READ_LOGS, there.api::<Pod>().logs(name, &parameters)).await;
                self.write_log(&format!("operator-{name}.txt"), text.map(Some))?;
            }
        }
        Ok(())
    }
}

fn cannot_write(path: &Path, error: &std::io::Error) -> Error {
    Error::Data(format!("cannot write {}: {error}; name a new directory with --to DIR", path.display()))
}
