// Program cluster runs a real Kubernetes cluster on one machine: etcd, API server, controller manager, scheduler,
// CoreDNS, and three nodes with kubelet, containerd and kube-proxy. Each node has its own network namespace.
//
// Invariants: a cluster uses only its own namespaces, directories and cgroups. `up` does nothing if the cluster is
// healthy. `down` deletes everything, in any state. Clusters with different names do not affect each other.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

const usage = `cluster: runs a real Kubernetes cluster on one machine
  cluster up     --name NAME --state DIR --tools DIR           start the cluster and wait for three Ready nodes
  cluster down   --name NAME --state DIR                       delete the cluster and its data
  cluster status --name NAME --state DIR                       exit with 0 if the cluster is healthy
  cluster load   --name NAME --state DIR --tools DIR FILE...   import image archives into every node
  cluster cut    --name NAME --state DIR NODE                  disconnect a node from the network
  cluster heal   --name NAME --state DIR NODE                  reconnect a node
`

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "cluster:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) == 0 {
		fmt.Fprint(os.Stderr, usage)
		return errors.New("missing command")
	}
	flags := flag.NewFlagSet(args[0], flag.ContinueOnError)
	name := flags.String("name", "up", "name of the cluster")
	state := flags.String("state", "", "directory for kubeconfig, audit log and logs")
	tools := flags.String("tools", "", "directory of the programs that the cluster runs")
	if err := flags.Parse(args[1:]); err != nil {
		return err
	}
	layout, err := newLayout(*name, *state, *tools)
	if err != nil {
		return err
	}
	if os.Geteuid() != 0 {
		return errors.New("network namespaces, mounts and cgroups need root: run this with sudo")
	}
	switch args[0] {
	case "up":
		return locked(layout, func() error { return up(layout) })
	case "down":
		return locked(layout, func() error { return down(layout) })
	case "status":
		return healthy(layout)
	case "load":
		return locked(layout, func() error { return load(layout, flags.Args()) })
	case "cut", "heal":
		if flags.NArg() != 1 {
			return fmt.Errorf("%s: expected exactly one node name", args[0])
		}
		return setLink(layout, flags.Arg(0), args[0] == "heal")
	case "provision":
		return provision(layout)
	default:
		fmt.Fprint(os.Stderr, usage)
		return fmt.Errorf("unknown command %q", args[0])
	}
}

// up starts the cluster unless it is running and healthy. It first deletes the remains of an interrupted run.
func up(l *Layout) error {
	if err := healthy(l); err == nil {
		fmt.Println("the cluster is already running")
		return nil
	}
	if err := down(l); err != nil {
		return fmt.Errorf("deleting the remains of an earlier run: %w", err)
	}
	steps := []struct {
		title string
		run   func(*Layout) error
	}{
		{"directories", makeDirectories},
		{"certificates", writeCertificates},
		{"network", makeNetwork},
		{"cgroups", makeCgroups},
		{"control plane", startControlPlane},
		{"nodes", startNodes},
		{"add-ons", installAddons},
		{"nodes are ready", waitForNodes},
	}
	for _, step := range steps {
		fmt.Println(step.title)
		if err := step.run(l); err != nil {
			return fmt.Errorf("%s: %w (logs: %s)", step.title, err, l.Logs())
		}
	}
	return nil
}

// locked runs f while no other process can change the same cluster.
func locked(l *Layout, f func() error) error {
	if err := os.MkdirAll(runRoot, 0o755); err != nil {
		return err
	}
	file, err := os.OpenFile(filepath.Join(runRoot, l.Name+".lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}
	return f()
}
