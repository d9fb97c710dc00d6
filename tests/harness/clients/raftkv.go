//go:build linux

package clients

import (
	"context"
	"errors"
	"strings"
	"syscall"

	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/harness/chaos/network"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// The ports of a node for Redis clients.
const (
	respPort    = 6379
	forwardPort = 6380
	httpPort    = 8080
)

// RaftKV is three nodes with a --forward-addr each, and otherwise default settings.
var RaftKV = &System{Name: "RaftKV", Modes: []Mode{Single, Cluster, Sentinel, Universal, Redirect, HTTP}, make: newNodes}

type nodes struct{ *fleet.Fleet }

func newNodes(nw *network.Network, p Paths) (servers, error) {
	f, err := fleet.New(nw, fleet.Options{Binary: p.Binary, Dir: p.Dir, Flags: p.flags})
	if err != nil {
		return nil, err
	}
	f.Nodes = f.Nodes[:hosts] // the last side is for the drivers
	return nodes{f}, nil
}

func (n nodes) flags(host int) []string {
	return []string{"--forward-addr", address(n.Net, host, forwardPort)}
}

func (n nodes) start() error {
	for host, node := range n.Nodes {
		flags := n.flags(host)
		if host > 0 {
			flags = append(flags, "--join", n.Nodes[0].RaftAddr())
		}
		if err := node.Start(flags...); err != nil {
			return err
		}
		if err := proc.Poll(proc.Timeout, node.Ready); err != nil {
			return err
		}
	}
	return proc.Poll(proc.Timeout, n.CheckVoters)
}

func (n nodes) leader() (host int, addr string, err error) {
	node := n.AwaitLeader(proc.Timeout)
	if node == nil {
		return 0, "", errors.New("no leader")
	}
	return node.Index, node.RESPAddr(), nil
}

func (n nodes) addrs(mode Mode, leader int) []string {
	switch mode {
	case Single:
		return []string{address(n.Net, leader+1, forwardPort)}
	case HTTP:
		return []string{address(n.Net, leader+1, httpPort)}
	case Redirect:
		return []string{address(n.Net, leader+1, respPort)}
	}
	return addresses(n.Net, leader, respPort)
}

func (n nodes) stop(host int, signal syscall.Signal) error {
	if signal == syscall.SIGTERM {
		return n.Nodes[host].Term()
	}
	n.Nodes[host].Kill()
	return nil
}

func (n nodes) restart(host int) error { return n.Nodes[host].Start(n.flags(host)...) }

func (n nodes) transfer(host int) error {
	_, err := n.Nodes[host].Do(context.Background(), "RAFT.TRANSFER")
	return err
}

func (n nodes) settled() error {
	var err error
	for _, node := range n.Nodes {
		err = errors.Join(err, node.Ready())
	}
	return errors.Join(err, n.AwaitCaughtUp(proc.Timeout))
}

func (n nodes) close() error {
	n.Close()
	faults := n.Faults()
	if len(faults) == 0 {
		return nil
	}
	return errors.New(strings.Join(faults, "\n"))
}
