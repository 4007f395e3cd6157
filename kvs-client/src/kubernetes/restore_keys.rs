//! `restore --key`, `--prefix` and `--db`: starts a scratch store with the old data, and exports the wanted keys from it.
//! `recovery::restore` then imports them into the running store.
//!
//! Invariants: the scratch store is deleted before the user is asked. If this process is killed, Kubernetes deletes it
//! later, with the Job that owns it. Values pass only through forwarded ports.

use std::time::Duration;

use k8s_openapi::api::batch::v1 as batch;
use kvs_objects::selection::{self, Selection};
use kvs_resources::pod_layout::SERVER_CONTAINER;
use kvs_resources::pods::Size;
use serde_json::{Value, json};

use super::backups::{Reader, default_image, name_on_volumes};
use super::history;
use super::job::{self, Job};
use super::progress::allowance;
use super::scratch::{self, Scratch};
use super::shards;
use super::source::{Data, Request};
use super::target;
use crate::arguments::{ConnectionFlags, RestoreFlags};
use crate::cluster::{NOT_CONFIRMED, StoreName};
use crate::connection::api_server::{Cluster, StoreObject};
use crate::connection::release;
use crate::connection::security::Security;
use crate::connection::session::{Session, Target};
use crate::connection::shards::Router;
use crate::connection::store::Store;
use crate::error::Error;
use crate::interrupt::DeferredSignals;
use crate::output::{Output, print_info};
use crate::recovery::restore::KeyRestore;
use crate::transfer::export;
use crate::transfer::import::OldKeys;

/// A scratch store outlives `--wait` and the allowance for its size by at most this time.
const EXPORT_LIMIT: Duration = Duration::from_secs(3_600);
/// This many changed keys fit into the 10 MiB of a container's log.
const MAX_CHANGED_KEYS: usize = 250_000;

/// Prints the plan and, if the user agrees, carries it out.
pub(super) async fn run(
    cluster: &Cluster,
    id: &StoreName,
    connection: &ConnectionFlags,
    flags: &RestoreFlags,
    output: Output,
) -> Result<(), Error> {
    if flags.in_place || flags.continues || flags.like.is_some() || flags.wait.limit().is_none() {
        return Err(Error::Usage(
            "--key, --prefix, --db, --as and --replace restore some keys, and don't go with --in-place, --continue, \
             --like and --no-wait, which are for a whole store"
                .into(),
        ));
    }
    let selection = &flags.keys.selection(connection.db.unwrap_or(0), connection.has_db_flag)?;
    let (store, limit) = (&cluster.store(&id.name).await?, flags.wait.limit_of_a_step());
    shards::require_whole(store, id)?;
    let image = default_image(store).to_owned();
    let request = Request { database: Some(selection.database), ..Request::of_restore(flags)? };
    let reader = Reader { cluster, store, image: Some(&image), limit };
    let data = Data::find(&reader, id, &request).await?;
    let spec = spec(store, &data, flags, selection);
    let scratch = Scratch::new(cluster, id, "keys", data.shards);
    let open = |name: &str, security| {
        let store = Store::in_cluster(cluster, name, security);
        Router::new(Session::new(Target::Store(Box::new(store)), connection.timeout()))
    };
    let mut session = open(&id.name, connection.security.clone());
    release::check_store(&mut session).await?;
    let mut restore = KeyRestore {
        session,
        selection,
        flags: &flags.keys,
        is_confirmed: flags.yes,
        declined_code: NOT_CONFIRMED,
        output,
    };
    restore.check_times(data.point.as_ref())?;
    restore.check_later_writes_are_known(is_own_archive(store, id, &data, &request))?;
    let size = spec["storage"]["size"].to_string().replace('"', "");
    let volumes = if data.shards == 1 { "a volume".to_owned() } else { format!("{} volumes", data.shards) };
    let needs = format!("the store {} with {volumes} of {size}, until the keys are read", scratch.name());
    restore.begin(&data.description, &needs, data.flush_lines()).await?;

    let (mut old, signals) = (OldKeys::new(&std::env::temp_dir())?, DeferredSignals::begin());
    let life = limit + allowance(data.listed.bytes) + EXPORT_LIMIT;
    let owner = Job::create(cluster, &owner(store, scratch.name(), &image, life)).await?;
    let mut security = Security::default();
    let shares_token = !spec["auth"]["tokenSecretRef"].is_null();
    security.token_file = connection.security.token_file.clone().filter(|_| shares_token);
    let export = async {
        let report = scratch.wait_until_ready(&data.target, limit).await?;
        let mut session = open(scratch.name(), security);
        export::selected(&mut session, &selection.with_holds(), old.file()?).await.map(|()| report)
    };
    let exported = scratch.run(store, spec, Some(&owner), &signals, export).await;
    if let Err(error) = owner.delete().await {
        print_info(&format!("Job {} was not deleted: {error}", owner.name));
    }
    let (report, deleted) = exported?;
    deleted.unwrap_or_else(|error| print_info(&error.to_string()));
    signals.interruptible(async { Ok(()) }).await?;
    drop(signals);
    restore.check_old_keys(&mut old, &report)?;
    let history = async |words: Vec<String>| reader.run(&history::COMMAND, &data.target, &words).await;
    let undone = restore.find_undone(&mut old, data.point.as_ref(), MAX_CHANGED_KEYS, history).await?;
    restore.finish(&old, undone).await
}

/// Whether the old data comes from the archive that the store writes.
fn is_own_archive(store: &StoreObject, id: &StoreName, data: &Data, request: &Request<'_>) -> bool {
    target::Target::of_archive(store).as_ref() == Some(&data.target)
        && request.from_store.is_none_or(|name| name == name_on_volumes(store, id))
}

fn spec(store: &StoreObject, data: &Data, flags: &RestoreFlags, selection: &Selection) -> Value {
    let mut spec = scratch::spec(store, data.bootstrap.clone(), Some(data.shards).filter(|count| *count > 1));
    if let Some(size) = &flags.size {
        spec["storage"]["size"] = size.as_str().into();
    }
    // The container that restores the data inherits the variables of the server. With this one, the server returns no
    // held job, which could then be missing from both of its keys in the export.
    let variable = json!({"name": selection::VARIABLE, "value": json!(selection).to_string()});
    let server = element(&mut spec["podTemplate"]["spec"]["containers"], SERVER_CONTAINER);
    *element(&mut server["env"], selection::VARIABLE) = variable;
    spec
}

/// The element of a list with this name. Adds the list and the element if they are missing.
fn element<'a>(list: &'a mut Value, name: &str) -> &'a mut Value {
    let mut elements = list.as_array().cloned().unwrap_or_default();
    let index = elements.iter().position(|element| element["name"] == name).unwrap_or(elements.len());
    if index == elements.len() {
        elements.push(json!({"name": name}));
    }
    *list = elements.into();
    &mut list[index]
}

/// A Job that is complete without a pod, and that Kubernetes deletes after `life`.
fn owner(store: &StoreObject, scratch: &str, image: &str, life: Duration) -> batch::Job {
    let pod = job::pod(store, "scratch", image, &["/kvs-server", "--version"], Size::Small);
    let mut job = job::manifest(store, &format!("{scratch}-"), pod);
    let spec = job.spec.get_or_insert_default();
    spec.completions = Some(0);
    spec.ttl_seconds_after_finished = life.as_secs().try_into().ok();
    job
}
