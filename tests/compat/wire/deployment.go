package wire

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// Targets lists the ways in which RaftKV is deployed.
var Targets = []string{"node", "leader", "follower", "router", "tls"}

// reference is the target that runs Redis.
const reference = "redis"

// deployment is the servers of one run.
type deployment struct {
	binary, dir string
	flags       []string    // of every server
	tls         *tls.Config // of the clients; nil without TLS
	servers     []*server   // in the order of their start
	// nodes are the servers that a scenario uses. Clients connect to the first, and subscribers to all.
	nodes []*server
}

type server struct {
	proc.Process
	addr, raft string
	follower   bool
	startupLog int64 // the size of the log when the deployment was ready
}

// deploy starts the servers of a target for a scenario. The caller must call stop.
func deploy(target, binary string, s *scenario) (*deployment, error) {
	dir, err := os.MkdirTemp("", "raftkv-wire-")
	if err != nil {
		return nil, err
	}
	d := &deployment{binary: binary, dir: dir}
	if len(s.subscribers) > 0 {
		d.flags = []string{"--notify-keyspace-events", "K$"}
	}
	if err := d.start(target); err != nil {
		err = fmt.Errorf("starting %s: %w\n%s", target, err, d.logs())
		d.stop()
		return nil, err
	}
	for _, s := range d.servers {
		s.startupLog = proc.LogSize(s.LogPath)
	}
	return d, nil
}

func (d *deployment) start(target string) (err error) {
	switch target {
	case reference:
		err = d.startRedis()
		d.nodes = d.servers
	case "node":
		d.nodes, err = d.startGroup(1)
	case "leader":
		d.nodes, err = d.startGroup(3)
	case "follower":
		d.nodes, err = d.startGroup(3)
		slices.Reverse(d.nodes)
	case "router":
		err = d.startRouter()
	case "tls":
		err = d.startTLS()
	}
	if err == nil { // a new node starts Raft at its first write, which a scenario must not have to wait for
		err = d.await(d.node(0), "DEL", "missing")
	}
	for _, n := range d.nodes {
		if err == nil {
			err = d.await(n, "DBSIZE")
		}
	}
	return err
}

func (d *deployment) startRedis() error {
	s, err := d.newServer()
	if err != nil {
		return err
	}
	host, port, _ := net.SplitHostPort(s.addr)
	cmd, err := realredis.Redis8.Command(append([]string{"--bind", host, "--port", port, "--save", "", "--dir", d.dir}, d.flags...)...)
	if err != nil {
		return err
	}
	return s.Launch(cmd)
}

// startGroup starts a Raft group, and waits until all its nodes vote. The first node is the leader.
func (d *deployment) startGroup(size int, flags ...string) (group []*server, err error) {
	for i := range size {
		s, err := d.startNode(flags)
		if err != nil {
			return nil, err
		}
		if s.follower = i > 0; !s.follower {
			flags = append(slices.Clip(flags), "--join", s.raft)
		}
		group = append(group, s)
	}
	return group, d.poll(group[0], func(reply any) error {
		status, err := proc.ParseStatus(reply)
		if err == nil && (status.Voters() != size || status.Role != "leader") {
			err = fmt.Errorf("the first node is a %s with %d voters", status.Role, status.Voters())
		}
		return err
	}, "RAFT.STATUS")
}

func (d *deployment) startNode(flags []string) (*server, error) {
	s, err := d.newServer()
	if err != nil {
		return nil, err
	}
	http, err := ports.Find()
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(d.binary, "--node-id", s.Name, "--data-dir", filepath.Join(d.dir, s.Name), "--follower-mode", "forward",
		"--network", "wan", "--resp-addr", s.addr, "--raft-addr", s.raft, "--http-addr", http)
	cmd.Args, cmd.Env = slices.Concat(cmd.Args, proc.StoreFlags(), d.flags, flags), proc.Environ()
	if err := s.Launch(cmd); err != nil {
		return nil, err
	}
	return s, d.await(s, "PING")
}

// startRouter starts a home group of one node, which routes to a group of three.
func (d *deployment) startRouter() error {
	home, err := d.startGroup(1)
	if err != nil {
		return err
	}
	other, err := d.startGroup(3, "--group", "g2")
	if err != nil {
		return err
	}
	d.nodes = []*server{home[0], other[1], other[2]}
	if err := d.await(home[0], "CONFIG", "SET", "cross-slot", "refuse"); err != nil {
		return err
	}
	if err := d.await(home[0], "RAFT.GROUP", "ADD", "g2", other[0].raft); err != nil {
		return err
	}
	return d.poll(home[0], func(reply any) error {
		groups, err := proc.ParseGroups(reply)
		return errors.Join(err, proc.Balanced(groups))
	}, "RAFT.GROUP", "LIST")
}

func (d *deployment) startTLS() error {
	path := func(name string) string { return filepath.Join(d.dir, "certs", name) }
	cmd := exec.Command(d.binary, "certs", "--dir", path(""), "--node-id", "server1")
	cmd.Env = proc.Environ()
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w: %s", cmd, err, out)
	}
	ca, err := os.ReadFile(path("ca.crt"))
	if err != nil {
		return err
	}
	d.tls = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "localhost"}
	d.tls.RootCAs.AppendCertsFromPEM(ca)
	d.nodes, err = d.startGroup(1, "--tls-cert-file", path("server1.crt"), "--tls-key-file", path("server1.key"),
		"--tls-ca-cert-file", path("ca.crt"), "--tls-auth-clients", "no")
	return err
}

func (d *deployment) newServer() (s *server, err error) {
	name := fmt.Sprint("server", len(d.servers)+1)
	s = &server{Process: proc.Process{Name: name, LogPath: filepath.Join(d.dir, name+".log")}}
	d.servers = append(d.servers, s)
	if s.addr, err = ports.Find(); err != nil {
		return nil, err
	}
	s.raft, err = ports.Find()
	return s, err
}

// await repeats a command until it succeeds.
func (d *deployment) await(s *server, args ...any) error {
	return d.poll(s, func(any) error { return nil }, args...)
}

// poll repeats a command until check accepts its reply.
func (d *deployment) poll(s *server, check func(reply any) error, args ...any) error {
	return s.Await(2*proc.Timeout, func() error {
		c, err := dial(s.addr, d.tls, new(atomic.Int64)) // go-redis would log each refused connection
		if err != nil {
			return err
		}
		c.Close()
		client := redis.NewClient(&redis.Options{Addr: s.addr, TLSConfig: d.tls, Protocol: 2, ReadTimeout: proc.Timeout, MaxRetries: -1})
		defer client.Close()
		reply, err := client.Do(context.Background(), args...).Result()
		if err != nil {
			return err
		}
		return check(reply)
	})
}

// node returns the node with this index, modulo the number of nodes.
func (d *deployment) node(index int) *server { return d.nodes[index%len(d.nodes)] }

// follower returns the first follower from the given index on, or nil if there is none.
func (d *deployment) follower(index int) *server {
	for i := range d.nodes {
		if n := d.node(index + i); n.follower {
			return n
		}
	}
	return nil
}

// checkProcesses returns a failure if a server has exited or logged a panic.
func (d *deployment) checkProcesses() error {
	for _, s := range d.servers {
		if err := errors.Join(s.Exited(), s.CheckLog()); err != nil {
			return failf(crash, "%v", err)
		}
	}
	return nil
}

// logs returns the last lines that each server has logged since the deployment was ready.
func (d *deployment) logs() string {
	const maxLines = 8
	var b strings.Builder
	for _, s := range d.servers {
		name := s.Name
		if i := slices.Index(d.nodes, s); i >= 0 {
			name += fmt.Sprintf(" (node %d)", i)
		}
		text, _ := os.ReadFile(s.LogPath) // a server that never started has no log
		lines := slices.Collect(strings.Lines(string(text[min(int(s.startupLog), len(text)):])))
		for _, line := range lines[max(0, len(lines)-maxLines):] {
			fmt.Fprintf(&b, "    %s: %.300s\n", name, strings.TrimSpace(line))
		}
	}
	return b.String()
}

func (d *deployment) stop() {
	for _, s := range d.servers {
		s.KillProcess()
	}
	os.RemoveAll(d.dir)
}
