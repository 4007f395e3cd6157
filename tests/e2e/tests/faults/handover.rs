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
use kvs_e2e::runner::TestResult;
use kvs_e2e::{Failure, NotYet, until};
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::sleep;

use crate::fixture::Fixture;
use crate::is_torture;

/// How long to wait for a new leader. The takeover happens 15 s after the old leader dies. The remaining time is a
/// margin for a busy machine.
const LIMIT: Duration = Duration::from_secs(60);
/// The maximum time without a leader after SIGTERM, and after SIGKILL. Only the long version checks these, because the
/// short version shares its machine with other tests.
const AFTER_SIGTERM: Duration = Duration::from_secs(2);
const AFTER_SIGKILL: Duration = Duration::from_secs(17);
/// How long an operator stays the leader after its last successful renewal of the Lease.
const RENEW_DEADLINE: Duration = Duration::from_secs(10);
/// How often the test deletes a Service, so that the leader always has something to write.
const DELETE_INTERVAL: Duration = Duration::from_millis(100);

/// The permissions of an operator in one namespace, for two service accounts.
const RBAC: &str = r"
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

/// Leadership moves from one operator to the other. The audit log must show that the two operators never write at the
/// same time.
pub(super) async fn handed_over(namespace: Namespace) -> TestResult {
    namespace.kubectl(["create", "quota", "no-pods", "--hard=pods=0"]).succeed().await?;
    namespace.apply(RBAC).await?;
    let directory = tempfile::tempdir().map_err(Failure::io("creating a directory"))?;
    let one = Account { account: "one", kubeconfig: kubeconfig(&namespace, &directory, "one").await? };
    let two = Account { account: "two", kubeconfig: kubeconfig(&namespace, &directory, "two").await? };
    let begin = namespace.cluster.audit.end()?;
    namespace.store("orders").apply("{}").await?;
    let work = hand_over(&namespace, &one, &two, begin);
    tokio::select! {
        result = work => result,
        result = keep_deleting_service(&namespace) => result,
    }
}

/// A service account, and the kubeconfig of its operator.
struct Account {
    account: &'static str,
    kubeconfig: PathBuf,
}

impl Account {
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

/// The proxy fails the leader's Lease renewals and passes its other requests. The leader keeps working until the Lease
/// is about to expire, and stops before another operator can acquire the Lease.
pub(super) async fn cut_off(namespace: Namespace) -> TestResult {
    let fixture = Fixture::new(&namespace, "cut-off").await?;
    let is_cut = Arc::new(AtomicBool::new(false));
    let shared_is_cut = Arc::clone(&is_cut);
    fixture.proxy.set_policy(move |request| match request.is_lease() && shared_is_cut.load(Ordering::Relaxed) {
        true => Verdict::LoseRequest,
        false => Verdict::Pass,
    });
    let started = Instant::now();
    let mut operator = fixture.operator()?;
    fixture.store.apply("{}").await?;
    until("the operator writes", LIMIT, async || {
        let writes = fixture.proxy.writes().len();
        if writes > 5 { Ok(()) } else { Err(NotYet(format!("{writes} writes"))) }
    })
    .await?;
    is_cut.store(true, Ordering::Relaxed);
    let mut renewals = fixture.proxy.requests().into_iter().filter(|request| request.is_lease() && request.is_write());
    let renewed =
        renewals.next_back().map(|request| request.at).ok_or_else(|| Failure::Unexpected("no renewal".into()))?;
    let exit_status = tokio::select! {
        exit_status = operator.wait_for_exit(LIMIT) => exit_status?,
        broken = keep_deleting_service(&fixture.store.namespace) => return broken,
    };
    assert!(
        !exit_status.success(),
        "the operator must exit with an error, so that it is restarted: {}",
        operator.log()
    );
    // Every renewal follows `started`, so a stall can only increase this duration.
    let lifetime = started.elapsed();
    assert!(lifetime >= RENEW_DEADLINE, "the operator must keep running during a short fault: {lifetime:?}");
    let last = fixture.proxy.writes().last().map(|request| request.at.duration_since(renewed)).unwrap_or_default();
    eprintln!("    the operator wrote for {:.1} s after its last renewal of the Lease", last.as_secs_f32());
    // A stall can use up the time for writes, so only the long version checks this bound.
    assert!(
        last > Duration::from_secs(4) || !is_torture(),
        "the operator must keep writing during a short fault: {last:?}"
    );
    assert!(
        last < Duration::from_secs(14),
        "the operator wrote after another one could have become the leader: {last:?}"
    );
    fixture.tear_down().await
}

async fn hand_over(namespace: &Namespace, one: &Account, two: &Account, begin: Position) -> TestResult {
    let mut leader = one.start(namespace, "one-a")?;
    wait_for_write(namespace, one, begin, &[&leader]).await?;
    let standby = two.start(namespace, "two-a")?;
    standby.wait_for_log("stands by while", LIMIT).await?;

    // After SIGTERM, the leader finishes its work and releases the Lease, and the other operator takes over.
    let since = namespace.cluster.audit.end()?;
    wait_for_renewal(namespace).await?;
    let at = Instant::now();
    leader.signal(Signal::TERM)?;
    wait_for_write(namespace, two, since, &[&leader, &standby]).await?;
    let waited = at.elapsed();
    eprintln!("    after SIGTERM the standby wrote within {:.1} s", waited.as_secs_f32());
    assert!(waited <= AFTER_SIGTERM || !is_torture(), "there was no leader for {waited:?}");
    assert!(leader.wait_for_exit(LIMIT).await?.success(), "the exit code after SIGTERM must be 0: {}", leader.log());

    // After SIGKILL, the Lease must expire first.
    let (mut leader, standby) = (standby, one.start(namespace, "one-b")?);
    standby.wait_for_log("stands by while", LIMIT).await?;
    let since = namespace.cluster.audit.end()?;
    let before_renewal = wait_for_renewal(namespace).await?;
    let at = Instant::now();
    leader.killer()();
    leader.wait_for_exit(LIMIT).await?;
    wait_for_write(namespace, one, since, &[&leader, &standby]).await?;
    let (waited, since_renewal) = (at.elapsed(), before_renewal.elapsed());
    eprintln!("    after SIGKILL the standby wrote within {:.1} s", waited.as_secs_f32());
    assert!(since_renewal >= Duration::from_secs(12), "the new leader took over too soon: {since_renewal:?}");
    assert!(waited <= AFTER_SIGKILL || !is_torture(), "there was no leader for {waited:?}");

    // The leader is suspended, and resumes after another operator has taken over.
    let (mut leader, standby) = (standby, two.start(namespace, "two-b")?);
    standby.wait_for_log("stands by while", LIMIT).await?;
    let since = namespace.cluster.audit.end()?;
    leader.signal(Signal::STOP)?;
    wait_for_write(namespace, two, since, &[&leader, &standby]).await?;
    let since = namespace.cluster.audit.end()?;
    leader.signal(Signal::CONT)?;
    let exit_status = leader.wait_for_exit(LIMIT).await?;
    assert!(
        !exit_status.success(),
        "an operator that lost its Lease must exit with an error, so that it is restarted: {exit_status}"
    );
    sleep(DELETE_INTERVAL * 10).await;
    let late: Vec<_> = namespace.cluster.audit.writes_of_accounts(&namespace.name, since)?;
    assert!(
        late.iter().all(|write| write.user == two.account),
        "the operator wrote after it had lost its Lease: {late:?}"
    );

    let writes = namespace.cluster.audit.writes_of_accounts(&namespace.name, begin)?;
    let mut leaders: Vec<&str> = writes.iter().map(|write| write.user.as_str()).collect();
    leaders.dedup();
    assert_eq!(leaders, ["one", "two", "one", "two"], "only one operator may write at a time: {} writes", writes.len());
    eprintln!("    {} writes by 4 successive leaders, without overlap", writes.len());
    Ok(())
}

/// Waits until the leader has renewed its Lease. Returns the start time of the last poll that still saw the old Lease.
/// The renewal happened after that time, so the Lease stays valid for at least its full duration from then.
async fn wait_for_renewal(namespace: &Namespace) -> Result<Instant, Failure> {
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

/// Waits until a service account has made a write.
async fn wait_for_write(
    namespace: &Namespace,
    account: &Account,
    since: Position,
    operators: &[&OperatorProcess],
) -> TestResult {
    let written = until(format!("account {} writes", account.account), LIMIT, async || {
        let writes = namespace.cluster.audit.writes_of_accounts(&namespace.name, since)?;
        if writes.iter().any(|write| write.user == account.account) {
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
async fn keep_deleting_service(namespace: &Namespace) -> TestResult {
    let services = Api::<Service>::namespaced(namespace.cluster.client.clone(), &namespace.name);
    loop {
        match services.delete("orders", &DeleteParams::default()).await {
            Err(kube::Error::Api(status)) if status.code == 404 => {}
            deleted => drop(deleted.map_err(Failure::kubernetes("deleting the Service"))?),
        }
        sleep(DELETE_INTERVAL).await;
    }
}

/// A kubeconfig with the permissions of a service account.
async fn kubeconfig(namespace: &Namespace, directory: &TempDir, account: &str) -> Result<PathBuf, Failure> {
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
    let path = directory.path().join(account);
    std::fs::write(&path, config.to_string()).map_err(Failure::io(format!("writing {}", path.display())))?;
    Ok(path)
}
