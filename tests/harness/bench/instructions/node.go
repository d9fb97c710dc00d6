//go:build linux

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// A node is a cluster of one that runs under callgrind.
type node struct {
	server *peers.Raft
	addr   string
	pid    int
	dumps  int       // profiles that callgrind has written
	dumped time.Time // when it wrote the last
}

func startNode(ctx context.Context, s subject) (*node, error) {
	valgrind, err := peers.Find("valgrind")
	if err != nil {
		return nil, err
	}
	binary, err := filepath.Abs(s.binary)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "raftkv-instructions-")
	if err != nil {
		return nil, err
	}
	// Valgrind makes ordinary commands slow enough for the slow log.
	flags := []string{"--io-uring", "no", "--audit-interval", "0", "--slowlog-log-slower-than", "60000000"}
	if s.tiering {
		flags = append(flags, "--data-tiering", "yes", "--data-tiering-memory", strconv.Itoa(tieringBudget))
	}
	server, err := peers.StartRaftKV(ctx, peers.Options{
		Binary: binary, Dir: dir, Nodes: 1, Flags: flags,
		Wrapper: []string{
			// Valgrind runs one thread at a time, so more would only spin, and it cannot follow Go's preemption
			// signals. A garbage collection would fall into some samples and not others.
			"env", "GOMAXPROCS=1", "GODEBUG=asyncpreemptoff=1", "GOGC=off",
			valgrind, "--tool=callgrind", "--callgrind-out-file=" + filepath.Join(dir, "profile"), "--vgdb-prefix=" + filepath.Join(dir, "vgdb"),
		},
	})
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	return &node{server: server, addr: server.Addrs()[0], pid: server.PIDs()[0]}, nil
}

func (n *node) close() error {
	n.server.Close()
	return os.RemoveAll(n.server.Dir())
}

// whilePaused waits until the node has nothing left to do, and stops it for the duration of f.
func (n *node) whilePaused(ctx context.Context, f func() error) error {
	if err := n.awaitThreads(ctx, sleeping); err != nil {
		return err
	}
	n.server.SignalAll(syscall.SIGSTOP)
	defer n.server.SignalAll(syscall.SIGCONT)
	if err := n.awaitThreads(ctx, stopped); err != nil {
		return err
	}
	return f()
}

// States of a thread in proc_pid_stat(5).
const sleeping, stopped = 'S', 'T'

// awaitThreads waits until all threads are in the given state.
func (n *node) awaitThreads(ctx context.Context, state byte) error {
	for deadline := time.Now().Add(stepTimeout); time.Now().Before(deadline); time.Sleep(200 * time.Microsecond) {
		files, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", n.pid))
		if err = errors.Join(err, ctx.Err(), n.server.Exited()); err != nil {
			return err
		}
		all := true
		for _, file := range files {
			stat, err := os.ReadFile(file) // fails if the thread has just exited
			all = all && err == nil && stat[bytes.LastIndexByte(stat, ')')+2] == state
		}
		if all {
			return nil
		}
	}
	return fmt.Errorf("the node's threads did not reach state %c in %s", state, stepTimeout)
}

// dump returns the profile of the time since the last dump.
func (n *node) dump(ctx context.Context) (*profile, error) {
	if err := n.awaitThreads(ctx, sleeping); err != nil {
		return nil, err
	}
	dir := n.server.Dir()
	vgdb := exec.CommandContext(ctx, "vgdb", "--vgdb-prefix="+filepath.Join(dir, "vgdb"), "--pid="+strconv.Itoa(n.pid), "dump")
	if out, err := vgdb.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("vgdb: %w: %s", err, out)
	}
	p := &profile{elapsed: time.Since(n.dumped)}
	n.dumps, n.dumped = n.dumps+1, time.Now()
	text, err := os.ReadFile(filepath.Join(dir, "profile."+strconv.Itoa(n.dumps)))
	if err != nil {
		return nil, err
	}
	p.text = string(text)
	p.instructions, err = countInstructions(p.text)
	return p, err
}
