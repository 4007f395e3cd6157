//! `ServerProcess`: finds a pod's server process in this machine's `/proc`. Tests use it for faults that Kubernetes
//! can't cause: sending SIGKILL to the server, or damaging the volume of a running server.
//!
//! Invariant: only the process of the given container is killed. The process is identified by its cgroup path, which
//! contains the container's id. The cgroup is checked again after a pidfd is opened, so a reused process id can't cause
//! a wrong kill.

use std::fs;
use std::os::fd::OwnedFd;
use std::path::PathBuf;

use k8s_openapi::api::core::v1::Pod;
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

use crate::failure::Failure;

/// The name of the server's program.
const PROGRAM: &str = "kvs-server";

/// The running server of a pod.
#[derive(Debug)]
pub struct ServerProcess {
    pid: u32,
    handle: OwnedFd,
}

impl ServerProcess {
    /// Finds the server of a pod whose node is on this machine.
    ///
    /// # Errors
    /// If the pod has no running server, or its process is not on this machine.
    pub fn of(pod: &Pod) -> Result<Self, Failure> {
        let container = container_id(pod);
        find(&container.ok_or_else(|| Failure::Unexpected("the pod has no running container".into()))?)
    }

    /// The server's process id on this machine.
    #[must_use]
    pub const fn pid(&self) -> u32 {
        self.pid
    }

    /// Kills the server with SIGKILL.
    ///
    /// # Errors
    /// The error of the operating system.
    pub fn kill(&self) -> Result<(), Failure> {
        let killed = pidfd_send_signal(&self.handle, Signal::KILL);
        killed.map_err(|error| Failure::io(format!("killing process {}", self.pid))(error.into()))
    }

    /// The root of the server's file system, including its volume, as a path on this machine.
    #[must_use]
    pub fn root(&self) -> PathBuf {
        PathBuf::from(format!("/proc/{}/root", self.pid))
    }
}

/// The id of the pod's only container.
fn container_id(pod: &Pod) -> Option<String> {
    let container = pod.status.as_ref()?.container_statuses.as_ref()?.first()?;
    container.state.as_ref()?.running.as_ref()?;
    let (_, id) = container.container_id.as_ref()?.split_once("://")?;
    (!id.is_empty()).then(|| id.to_owned())
}

/// Finds the server's process in this container.
fn find(container: &str) -> Result<ServerProcess, Failure> {
    let entries = fs::read_dir("/proc").map_err(Failure::io("listing processes"))?;
    let pids = entries.flatten().filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    let mut found: Vec<ServerProcess> = pids.filter_map(|pid| open_if_in(pid, container)).collect();
    match (found.pop(), found.len()) {
        (Some(one), 0) => Ok(one),
        (None, _) => Err(Failure::Unexpected(format!(
            "no process on this machine is {PROGRAM} of container {container}; the tests must run as root on the cluster's machine"
        ))),
        (Some(_), more) => Err(Failure::Unexpected(format!("{} processes are {PROGRAM} of {container}", more + 1))),
    }
}

/// Opens a pidfd for `pid` if that process is the server in `container`.
fn open_if_in(pid: u32, container: &str) -> Option<ServerProcess> {
    let raw = i32::try_from(pid).ok().and_then(Pid::from_raw)?;
    let is_server = || {
        let cgroups = fs::read_to_string(format!("/proc/{pid}/cgroup")).ok()?;
        let program = fs::read_to_string(format!("/proc/{pid}/comm")).ok()?;
        (program.trim_end() == PROGRAM && is_cgroup_of(&cgroups, container)).then_some(())
    };
    is_server()?;
    let handle = pidfd_open(raw, PidfdFlags::empty()).ok()?;
    // Checks again, because the process id may have been reused before the pidfd was opened.
    is_server()?;
    Some(ServerProcess { pid, handle })
}

/// Whether a process's cgroups belong to a container. The last part of a cgroup's path is the container's id, with a
/// prefix and a suffix if systemd created it.
fn is_cgroup_of(cgroups: &str, container: &str) -> bool {
    !container.is_empty()
        && cgroups.lines().filter_map(|line| line.rsplit('/').next()).any(|last| {
            let last = last.strip_suffix(".scope").unwrap_or(last);
            last == container || last.strip_prefix("cri-containerd-") == Some(container)
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cgroup_paths_match_only_their_container() {
        let old = "12:memory:/node1/kubepods/besteffort/pod1/abc\n1:name=systemd:/node1/kubepods/besteffort/pod1/abc";
        let systemd = "0::/kubelet.slice/pod1.slice/cri-containerd-abc.scope";
        assert!(is_cgroup_of(old, "abc") && is_cgroup_of(systemd, "abc"));
        assert!(!is_cgroup_of(old, "ab") && !is_cgroup_of(old, "pod1") && !is_cgroup_of("0::/", ""));
    }

    #[test]
    fn only_a_running_container_has_an_id() {
        let pod = |state: &str| -> Pod {
            let status = format!(
                "{{containerStatuses: [{{name: kvs-server, image: i, imageID: '', ready: true, restartCount: 0, containerID: 'containerd://abc', state: {state}}}]}}"
            );
            serde_yaml::from_str(&format!("apiVersion: v1\nkind: Pod\nmetadata: {{}}\nstatus: {status}")).unwrap()
        };
        assert_eq!(container_id(&pod("{running: {}}")).as_deref(), Some("abc"));
        assert_eq!(container_id(&pod("{terminated: {exitCode: 137}}")), None);
    }
}
