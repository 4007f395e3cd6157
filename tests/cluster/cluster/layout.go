package main

import (
	"errors"
	"fmt"
	"hash/fnv"
	"os"
	"path/filepath"
	"regexp"
)

const (
	// runRoot is the directory for sockets and other files that need not survive a reboot. It is short, because the
	// path of a Unix socket has at most 107 bytes.
	runRoot = "/run/kvs-cluster"
	// dataRoot is the directory for images, volumes and etcd's data.
	dataRoot = "/var/lib/kvs-cluster"
	// nodeCount is the number of nodes: three, to test the spreading of pods, drains and a quorum.
	nodeCount = 3
	// podNetwork contains the addresses of all pods; node N has 10.244.N.0/24. It exists only inside of the namespaces.
	podNetwork = "10.244.0.0/16"
	// serviceNetwork contains the addresses of all Services.
	serviceNetwork = "10.96.0.0/16"
	// kubernetesService is the API server's address for pods.
	kubernetesService = "10.96.0.1"
)

// Layout contains the names, paths and addresses of a cluster.
type Layout struct {
	// Name is the cluster's name: at most 8 lower-case letters and digits, because it is a part of interface names.
	Name string
	// State is the directory for users: kubeconfig, audit log, logs.
	State string
	// Tools is the directory of the programs that the cluster runs.
	Tools string
	// subnet is the second part of the cluster's addresses, 10.SUBNET.0.0/24.
	subnet int
}

var validName = regexp.MustCompile(`^[a-z][a-z0-9]{0,7}$`)

func newLayout(name, state, tools string) (*Layout, error) {
	if !validName.MatchString(name) {
		return nil, fmt.Errorf("--name %q: use at most 8 lower-case letters and digits", name)
	}
	if state == "" {
		return nil, errors.New("--state: a directory is required")
	}
	state, err := filepath.Abs(state)
	if err != nil {
		return nil, err
	}
	if tools != "" {
		if tools, err = filepath.Abs(tools); err != nil {
			return nil, err
		}
	}
	return &Layout{Name: name, State: state, Tools: tools, subnet: subnetOf(name)}, nil
}

// subnetOf returns a fixed subnet for the two standard clusters, and one of 50 others for any other name.
func subnetOf(name string) int {
	switch name {
	case "up":
		return 201
	case "test":
		return 202
	}
	hash := fnv.New32a()
	hash.Write([]byte(name))
	return 203 + int(hash.Sum32()%50)
}

// Host is the address of the control plane, on the bridge that connects all nodes.
func (l *Layout) Host() string { return fmt.Sprintf("10.%d.0.1", l.subnet) }

// Outside is the address of this machine on that bridge.
func (l *Layout) Outside() string { return fmt.Sprintf("10.%d.0.254", l.subnet) }

// AuditLog is the audit log of the API server.
func (l *Layout) AuditLog() string { return filepath.Join(l.State, "audit.log") }

// Run is the cluster's directory for sockets.
func (l *Layout) Run() string { return filepath.Join(runRoot, l.Name) }

// Data is the cluster's directory for images, volumes and etcd.
func (l *Layout) Data() string { return filepath.Join(dataRoot, l.Name) }

// PKI is the directory for certificates, keys and the components' kubeconfigs.
func (l *Layout) PKI() string { return filepath.Join(l.Data(), "pki") }

// Logs is the directory for the components' logs.
func (l *Layout) Logs() string { return filepath.Join(l.State, "logs") }

// Kubeconfig is the kubeconfig for users and tests, with administrator permissions.
func (l *Layout) Kubeconfig() string { return filepath.Join(l.State, "kubeconfig") }

// Server is the API server's address.
func (l *Layout) Server() string { return "https://" + l.Host() + ":6443" }

// Tool is the path of a program.
func (l *Layout) Tool(name string) string { return filepath.Join(l.Tools, name) }

// Netns is the name of the control plane's network namespace.
func (l *Layout) Netns() string { return "kvs-" + l.Name }

// Nodes returns the cluster's nodes.
func (l *Layout) Nodes() []Node {
	nodes := make([]Node, 0, nodeCount)
	for number := 1; number <= nodeCount; number++ {
		nodes = append(nodes, Node{Layout: l, Number: number})
	}
	return nodes
}

// Node is a node of a cluster.
type Node struct {
	*Layout
	// Number starts at 1.
	Number int
}

// NodeName is the name of the Node object.
func (n Node) NodeName() string { return fmt.Sprintf("node%d", n.Number) }

// Address is the node's address.
func (n Node) Address() string { return fmt.Sprintf("10.%d.0.%d", n.subnet, 10+n.Number) }

// PodCIDR contains the addresses of the node's pods.
func (n Node) PodCIDR() string { return fmt.Sprintf("10.244.%d.0/24", n.Number) }

// NodeNetns is the name of the node's network namespace.
func (n Node) NodeNetns() string { return n.Netns() + "-" + n.NodeName() }

// NodeRun is the node's directory for sockets.
func (n Node) NodeRun() string { return filepath.Join(n.Run(), n.NodeName()) }

// NodeData is the node's directory for images, pods and volumes.
func (n Node) NodeData() string { return filepath.Join(n.Data(), n.NodeName()) }

// Socket is the socket of the node's containerd.
func (n Node) Socket() string { return filepath.Join(n.NodeRun(), "containerd.sock") }

// Cgroup is the path of the cgroup for the node's pods, relative to the root of each hierarchy.
func (n Node) Cgroup() string { return "/" + n.NodeNetns() }

func makeDirectories(l *Layout) error {
	directories := []string{l.State, l.Logs(), l.Run(), l.PKI(), filepath.Join(l.Data(), "images")}
	for _, node := range l.Nodes() {
		directories = append(directories, node.NodeRun(),
			filepath.Join(node.NodeData(), "volumes"), filepath.Join(node.NodeData(), "cni"), filepath.Join(node.NodeData(), "loaded"))
	}
	for _, directory := range directories {
		if err := os.MkdirAll(directory, 0o755); err != nil {
			return err
		}
	}
	return os.Chmod(l.PKI(), 0o700)
}
