//! Tests the leader election with two operators, when the leader is stopped, killed or suspended.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Service;
use kube::api::DeleteParams;
use kube::config::Kubeconfig;
use kube::{Api, ResourceExt as _};
use kvs_e2e::audit::Position;
use kvs_e2e::namespace::Namespace;
use kvs_e2e::operator_process::{OperatorProcess, Options};
use kvs_e2e::proxy::Verdict;
use kvs_e2e::runner::Told;
use kvs_e2e::{Failure, NotYet, until};
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::sleep;

use crate::ground::Ground;
use crate::is_torture;

/// The time limit for a new leader. It takes over 15 s after the old leader dies; the rest is a margin for a busy
/// machine.
const LIMIT: Duration = Duration::from_secs(60);
/// The maximum time without a leader after SIGTERM, and after SIGKILL. Only the long version checks these, because the
/// short version shares its machine with other tests.
const AFTER_SIGTERM: Duration = Duration::from_secs(2);
const AFTER_SIGKILL: Duration = Duration::from_secs(17);
/// The interval at which an object is deleted, so that the leader always has something to write.
const BREAK: Duration = Duration::from_millis(100);

/// The permissions of an operator in one namespace, for two service accounts.
const RIGHTS: &str = r"
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: operators}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: kvs-operator}
subjects: [{kind: ServiceAccount, name: one}, {kind: ServiceAccount, name: two}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: lease}
rules:
- {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [kvs-operator], verbs: [get, update]}
- {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: lease}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: lease}
subjects: [{kind: ServiceAccount, name: one}, {kind: ServiceAccount, name: two}]
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: one}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: two}
";

/// The leadership moves from one operator to the other. In the audit log, the writes of the two never overlap.
pub(super) async fn handed_over(namespace: Namespace) -> Told {
    namespace.kubectl(["create", "quota", "no-pods", "--hard=pods=0"]).succeed().await?;
    namespace.apply(RIGHTS).await?;
    let folder = tempfile::tempdir().map_err(Failure::io("creating a directory"))?;
    let one = Place { account: "one", kubeconfig: kubeconfig(&namespace, &folder, "one").await? };
    let two = Place { account: "two", kubeconfig: kubeconfig(&namespace, &folder, "two").await? };
    let begin = namespace.cluster.audit.end()?;
    namespace.store("orders").apply("{}").await?;
    let work = hand_over(&namespace, &one, &two, begin);
    tokio::select! {
        told = work => told,
        told = break_again_and_again(&namespace) => told,
    }
}

/// A service account, and the kubeconfig of its operator.
struct Place {
    account: &'static str,
    kubeconfig: PathBuf,
}

impl Place {
    fn start(&self, namespace: &Namespace, identity: &str) -> Result<OperatorProcess, Failure> {
        OperatorProcess::start(Options {
            program: &namespace.cluster.settings.kvs_operator,
            kubeconfig: &self.kubeconfig,
            namespace: &namespace.name,
            identity,
            settings: &[],
        })
    }
}

/// A leader that can't renew its Lease, although all other calls succeed, continues until the Lease is about to expire.
/// It stops before another operator can acquire the Lease.
pub(super) async fn cut_off(namespace: Namespace) -> Told {
    let ground = Ground::new(&namespace, "cut-off").await?;
    let is_cut = Arc::new(AtomicBool::new(false));
    let judged = Arc::clone(&is_cut);
    ground.proxy.judge(move |asked| match asked.is_lease() && judged.load(Ordering::Relaxed) {
        true => Verdict::LoseRequest,
        false => Verdict::Pass,
    });
    let mut operator = ground.operator()?;
    ground.store.apply("{}").await?;
    until("the operator writes", LIMIT, async || {
        let writes = ground.proxy.writes().len();
        if writes > 5 { Ok(()) } else { Err(NotYet(format!("{writes} writes"))) }
    })
    .await?;
    is_cut.store(true, Ordering::Relaxed);
    let mut renewals = ground.proxy.asked().into_iter().filter(|asked| asked.is_lease() && asked.is_write());
    let renewed = renewals.next_back().map(|asked| asked.at).ok_or_else(|| Failure::Unexpected("no renewal".into()))?;
    let ended = tokio::select! {
        ended = operator.end(LIMIT) => ended?,
        broken = break_again_and_again(&ground.store.namespace) => return broken,
    };
    assert!(!ended.success(), "the operator must exit with an error, so that it is restarted: {}", operator.log());
    let last = ground.proxy.writes().last().map(|asked| asked.at.duration_since(renewed)).unwrap_or_default();
    eprintln!("    the operator wrote for {:.1} s after its last renewal of the Lease", last.as_secs_f32());
    assert!(last > Duration::from_secs(4), "the operator must keep writing during a short fault: {last:?}");
    assert!(
        last < Duration::from_secs(14),
        "the operator wrote after another one could have become the leader: {last:?}"
    );
    ground.leave().await
}

async fn hand_over(namespace: &Namespace, one: &Place, two: &Place, begin: Position) -> Told {
    let mut leader = one.start(namespace, "one-a")?;
    writes_of(namespace, one, begin, &[&leader]).await?;
    let standby = two.start(namespace, "two-a")?;
    standby.says("stands by while", LIMIT).await?;

    // After SIGTERM, the leader finishes its work and releases the Lease, and the other operator takes over.
    let since = namespace.cluster.audit.end()?;
    renewed(namespace).await?;
    let at = Instant::now();
    leader.signal(Signal::TERM)?;
    writes_of(namespace, two, since, &[&leader, &standby]).await?;
    let waited = at.elapsed();
    eprintln!("    after SIGTERM the standby wrote within {:.1} s", waited.as_secs_f32());
    assert!(waited <= AFTER_SIGTERM || !is_torture(), "there was no leader for {waited:?}");
    assert!(leader.end(LIMIT).await?.success(), "the exit code after SIGTERM is 0: {}", leader.log());

    // After SIGKILL, the Lease must expire first.
    let (mut leader, standby) = (standby, one.start(namespace, "one-b")?);
    standby.says("stands by while", LIMIT).await?;
    let since = namespace.cluster.audit.end()?;
    let before_renewal = renewed(namespace).await?;
    let at = Instant::now();
    leader.killer()();
    leader.end(LIMIT).await?;
    writes_of(namespace, one, since, &[&leader, &standby]).await?;
    let (waited, silent) = (at.elapsed(), before_renewal.elapsed());
    eprintln!("    after SIGKILL the standby wrote within {:.1} s", waited.as_secs_f32());
    assert!(silent >= Duration::from_secs(12), "the new leader took over too soon: {silent:?}");
    assert!(waited <= AFTER_SIGKILL || !is_torture(), "there was no leader for {waited:?}");

    // The leader is suspended, and resumes after another operator has taken over.
    let (mut leader, standby) = (standby, two.start(namespace, "two-b")?);
    standby.says("stands by while", LIMIT).await?;
    let since = namespace.cluster.audit.end()?;
    leader.signal(Signal::STOP)?;
    writes_of(namespace, two, since, &[&leader, &standby]).await?;
    let since = namespace.cluster.audit.end()?;
    leader.signal(Signal::CONT)?;
    let ended = leader.end(LIMIT).await?;
    assert!(!ended.success(), "an operator that lost its Lease exits with an error, so that it is restarted: {ended}");
    sleep(BREAK * 10).await;
    let late: Vec<_> = namespace.cluster.audit.writes_of_accounts(&namespace.name, since)?;
    assert!(
        late.iter().all(|write| write.user == two.account),
        "the operator wrote after it had lost its Lease: {late:?}"
    );

    let writes = namespace.cluster.audit.writes_of_accounts(&namespace.name, begin)?;
    let mut reigns: Vec<&str> = writes.iter().map(|write| write.user.as_str()).collect();
    reigns.dedup();
    assert_eq!(reigns, ["one", "two", "one", "two"], "only one operator writes at a time: {} writes", writes.len());
    eprintln!("    {} writes by 4 successive leaders, without overlap", writes.len());
    Ok(())
}

/// Waits until the leader has renewed its Lease. Returns a time shortly before the renewal: other operators wait at
/// least for the Lease's duration from then on, even if this process notices the renewal late.
async fn renewed(namespace: &Namespace) -> Result<Instant, Failure> {
    let leases = Api::<Lease>::namespaced(namespace.cluster.client.clone(), &namespace.name);
    let mut last: Option<(Option<String>, Instant)> = None;
    until("the Lease is renewed", LIMIT, async || {
        let at = Instant::now();
        let lease = leases.get("kvs-operator").await.map_err(Failure::kubernetes("reading the Lease"))?;
        let version = lease.resource_version();
        match last.replace((version.clone(), at)) {
            Some((before, moment)) if before != version => Ok(moment),
            _ => Err(NotYet(format!("the Lease has version {version:?}"))),
        }
    })
    .await
}

/// Waits for a write of an account.
async fn writes_of(namespace: &Namespace, place: &Place, since: Position, operators: &[&OperatorProcess]) -> Told {
    let written = until(format!("account {} writes", place.account), LIMIT, async || {
        let writes = namespace.cluster.audit.writes_of_accounts(&namespace.name, since)?;
        if writes.iter().any(|write| write.user == place.account) {
            return Ok(());
        }
        Err(NotYet(format!("{} writes of others", writes.len())))
    });
    written.await.map_err(|failure| {
        let logs: Vec<String> = operators.iter().map(|operator| operator.log()).collect();
        Failure::Unexpected(format!("{failure}\n-- the logs of the operators:\n{}", logs.join("--\n")))
    })
}

/// Deletes a Service again and again, so that the leader recreates it.
async fn break_again_and_again(namespace: &Namespace) -> Told {
    let services = Api::<Service>::namespaced(namespace.cluster.client.clone(), &namespace.name);
    loop {
        match services.delete("orders", &DeleteParams::default()).await {
            Err(kube::Error::Api(status)) if status.code == 404 => {}
            deleted => drop(deleted.map_err(Failure::kubernetes("deleting the Service"))?),
        }
        sleep(BREAK).await;
    }
}

/// A kubeconfig with the permissions of a service account.
async fn kubeconfig(namespace: &Namespace, folder: &TempDir, account: &str) -> Result<PathBuf, Failure> {
    let token = namespace.kubectl(["create", "token", account]).succeed().await?;
    let admin = Kubeconfig::read_from(&namespace.cluster.settings.kubeconfig)
        .map_err(|error| Failure::Setup(format!("the cluster's kubeconfig is unusable: {error}")))?;
    let cluster = admin.clusters.into_iter().next().and_then(|cluster| cluster.cluster).unwrap_or_default();
    let config: Value = json!({
        "apiVersion": "v1", "kind": "Config", "current-context": "it",
        "contexts": [{"name": "it", "context": {"cluster": "it", "user": "it", "namespace": namespace.name}}],
        "clusters": [{"name": "it", "cluster": {
            "server": cluster.server, "certificate-authority-data": cluster.certificate_authority_data,
        }}],
        "users": [{"name": "it", "user": {"token": token.trim()}}],
    });
    let path = folder.path().join(account);
    std::fs::write(&path, config.to_string()).map_err(Failure::io(format!("writing {}", path.display())))?;
    Ok(path)
}
