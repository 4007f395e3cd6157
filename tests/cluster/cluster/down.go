package main

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// down deletes everything that belongs to the cluster, in any state. The order matters: a process that starts others
// must be stopped before them, and a file system can be unmounted only when no process uses it.
func down(l *Layout) error {
	all := func() []int {
		var pids []int
		for _, ns := range slices.Backward(namespaces(l)) {
			pids = append(pids, processesIn(ns)...)
		}
		return append(pids, processesInCgroups(l)...)
	}
	sockets := shimSockets(l)
	if err := endProcesses(all); err != nil {
		return err
	}
	for _, socket := range sockets {
		_ = os.Remove(socket)
	}
	steps := []func(*Layout) error{unmountAll, removeNetwork, removeCgroups, removeNetworkCache, removeDirectories}
	for _, step := range steps {
		// The kernel releases the resources of a process shortly after its end.
		if err := waitFor("deleting the cluster", 10*time.Second, func() error { return step(l) }); err != nil {
			return err
		}
	}
	return nil
}

// shimSockets returns the sockets of the cluster's container shims, which containerd keeps in a single directory for
// the whole machine. The kernel lists a socket in the network namespace of its process, so this finds only the sockets
// of this cluster.
func shimSockets(l *Layout) []string {
	var found []string
	for _, node := range l.Nodes() {
		pids := processesIn(node.NodeNetns())
		if len(pids) == 0 {
			continue
		}
		content, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/unix", pids[0]))
		if err != nil {
			continue
		}
		for line := range strings.Lines(string(content)) {
			words := strings.Fields(line)
			if path := words[len(words)-1]; strings.HasPrefix(path, "/run/containerd/s/") {
				found = append(found, path)
			}
		}
	}
	return found
}

// unmountAll unmounts everything below the cluster's directories, the last mount first. Unmounting also releases the
// loop devices.
func unmountAll(l *Layout) error {
	for {
		mounts, err := mountsBelow(l.Run(), l.Data())
		if err != nil || len(mounts) == 0 {
			return err
		}
		for _, mount := range slices.Backward(mounts) {
			if err := syscall.Unmount(mount, 0); err != nil && err != syscall.EINVAL && err != syscall.ENOENT {
				return fmt.Errorf("unmounting %s: %w", mount, err)
			}
		}
	}
}

func mountsBelow(directories ...string) ([]string, error) {
	content, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return nil, err
	}
	var found []string
	lines := bufio.NewScanner(bytes.NewReader(content))
	for lines.Scan() {
		words := strings.Fields(lines.Text())
		path := strings.ReplaceAll(words[4], `\040`, " ")
		for _, directory := range directories {
			if path == directory || strings.HasPrefix(path, directory+"/") {
				found = append(found, path)
			}
		}
	}
	return found, lines.Err()
}

// removeNetworkCache removes the state that the container network plugins keep outside of the cluster's directories.
func removeNetworkCache(l *Layout) error {
	const cache = "/var/lib/cni/results"
	entries, err := os.ReadDir(cache)
	if err != nil {
		return nil // There is no cache.
	}
	for _, entry := range entries {
		path := filepath.Join(cache, entry.Name())
		content, err := os.ReadFile(path)
		if err == nil && bytes.Contains(content, []byte(l.Run()+"/")) {
			if err := os.Remove(path); err != nil {
				return err
			}
		}
	}
	return nil
}

func removeDirectories(l *Layout) error {
	for _, path := range []string{l.Run(), l.Data(), l.Kubeconfig()} {
		if err := os.RemoveAll(path); err != nil {
			return err
		}
	}
	// This succeeds only if no other cluster exists.
	_ = os.Remove(dataRoot)
	return nil
}
