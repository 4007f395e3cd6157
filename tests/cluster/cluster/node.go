package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// pluginDirectory is the directory in which Debian's package installs the container network plugins.
const pluginDirectory = "/usr/lib/cni"

// pauseImage is the image of every pod's first container. It is imported into every node, because there is no registry.
const pauseImage = "localhost/pause:1"

// pluginSocket is the socket that every kubelet deletes and creates at the start. Its path is fixed, so all kubelets on
// this machine share it. If two kubelets start at the same time, one may find it in use and exit.
const pluginSocket = "/var/lib/kubelet/device-plugins/kubelet.sock"

// startNodes starts containerd, kubelet and kube-proxy of every node.
func startNodes(l *Layout) error {
	for _, node := range l.Nodes() {
		if err := startContainerd(node); err != nil {
			return err
		}
	}
	if err := load(l, []string{l.Tool("pause.tar")}); err != nil {
		return err
	}
	for _, node := range l.Nodes() {
		before, _ := os.Stat(pluginSocket)
		if err := startKubelet(node); err != nil {
			return err
		}
		if err := waitFor("kubelet of "+node.NodeName()+" has its socket", time.Minute, func() error { return bound(before) }); err != nil {
			return err
		}
		if err := start(l, node.NodeNetns(), node.NodeName()+"-kube-proxy", l.Tool("kube-proxy"),
			"--kubeconfig="+filepath.Join(l.PKI(), "proxy.kubeconfig"), "--hostname-override="+node.NodeName(),
			"--cluster-cidr="+podNetwork, "--proxy-mode=iptables",
			// Only the initial network namespace may set the size of the connection tracking table.
			"--conntrack-max-per-core=0", "--conntrack-tcp-timeout-established=0s",
			"--conntrack-tcp-timeout-close-wait=0s"); err != nil {
			return err
		}
	}
	return nil
}

// bound checks that a kubelet has created its socket since `before` was read. `before` is nil if there was no socket.
func bound(before os.FileInfo) error {
	now, err := os.Stat(pluginSocket)
	if err != nil {
		return err
	}
	if before != nil && os.SameFile(before, now) && before.ModTime().Equal(now.ModTime()) {
		return errors.New("the socket belongs to an earlier kubelet")
	}
	return nil
}

func startContainerd(node Node) error {
	if err := writeNetworkConfig(node); err != nil {
		return err
	}
	config := filepath.Join(node.NodeData(), "containerd.toml")
	content := fmt.Sprintf(`version = 2
root = %[1]q
state = %[2]q
[grpc]
address = %[3]q
# Disable NRI: its socket path is the same for the whole machine, so the nodes' containerd processes would conflict.
[plugins.'io.containerd.nri.v1.nri']
disable = true
[plugins.'io.containerd.grpc.v1.cri']
sandbox_image = %[4]q
# The machine may forbid a process to lower its own OOM score.
restrict_oom_score_adj = true
# Use the cluster's own directory, so that the machine does not see the pods' network namespaces.
netns_mounts_under_state_dir = true
[plugins.'io.containerd.grpc.v1.cri'.cni]
bin_dir = %[5]q
conf_dir = %[6]q
[plugins.'io.containerd.grpc.v1.cri'.containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
[plugins.'io.containerd.grpc.v1.cri'.containerd.runtimes.runc.options]
SystemdCgroup = false
BinaryName = %[7]q
`, filepath.Join(node.NodeData(), "containerd"), filepath.Join(node.NodeRun(), "containerd"), node.Socket(),
		pauseImage, pluginDirectory, filepath.Join(node.NodeData(), "net.d"), node.Tool("runc"))
	if err := os.WriteFile(config, []byte(content), 0o644); err != nil {
		return err
	}
	return start(node.Layout, node.NodeNetns(), node.NodeName()+"-containerd", node.Tool("containerd"), "--config", config)
}

// writeNetworkConfig configures a bridge for the node's pods, with addresses from the node's own range.
func writeNetworkConfig(node Node) error {
	directory := filepath.Join(node.NodeData(), "net.d")
	if err := os.MkdirAll(directory, 0o755); err != nil {
		return err
	}
	content := fmt.Sprintf(`{"cniVersion": "1.0.0", "name": "pods", "plugins": [
  {"type": "bridge", "bridge": "cni0", "isGateway": true, "hairpinMode": true, "ipMasq": false,
   "ipam": {"type": "host-local", "dataDir": %q, "ranges": [[{"subnet": %q}]], "routes": [{"dst": "0.0.0.0/0"}]}},
  {"type": "portmap", "capabilities": {"portMappings": true}}
]}
`, filepath.Join(node.NodeData(), "cni"), node.PodCIDR())
	return os.WriteFile(filepath.Join(directory, "10-pods.conflist"), []byte(content), 0o644)
}

func startKubelet(node Node) error {
	config := filepath.Join(node.NodeData(), "kubelet.yaml")
	pki := func(name string) string { return filepath.Join(node.PKI(), name) }
	content := fmt.Sprintf(`apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
failCgroupV1: false
failSwapOn: false
cgroupDriver: cgroupfs
cgroupRoot: %[1]s
containerRuntimeEndpoint: unix://%[2]s
authentication:
  anonymous: {enabled: false}
  webhook: {enabled: true}
  x509: {clientCAFile: %[3]s}
authorization: {mode: Webhook}
clusterDNS: [%[4]s]
clusterDomain: cluster.local
address: %[5]s
tlsCertFile: %[6]s
tlsPrivateKeyFile: %[7]s
podLogsDir: %[8]s
resolvConf: ""
nodeStatusUpdateFrequency: 2s
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 100Mi}
`, node.Cgroup(), node.Socket(), pki("ca.crt"), node.Host(), node.Address(),
		pki(node.NodeName()+".crt"), pki(node.NodeName()+".key"), filepath.Join(node.NodeData(), "logs"))
	if err := os.WriteFile(config, []byte(content), 0o644); err != nil {
		return err
	}
	return start(node.Layout, node.NodeNetns(), node.NodeName()+"-kubelet", node.Tool("kubelet"),
		"--config="+config, "--kubeconfig="+pki(node.NodeName()+".kubeconfig"),
		"--hostname-override="+node.NodeName(), "--node-ip="+node.Address(),
		// A container that is about to start counts as dead, and must not displace the log of the previous run.
		"--maximum-dead-containers-per-container=2",
		"--root-dir="+filepath.Join(node.NodeData(), "kubelet"))
}
