//go:build linux

package peers

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
)

// Redis is a redis-server or valkey-server with AOF enabled, and any replicas.
type Redis struct {
	processes
	addr  string
	addrs []string // of the server and its replicas
}

// Replicas is how many replicas the system RedisWait has.
const Replicas = 2

// StartRedis starts the system RedisAlways, RedisEverysec, RedisWait, Redis8 or Valkey9,
// with appendonly yes. RDB files are off, because the append-only file has everything. All other
// settings that bear on speed are the defaults.
func StartRedis(ctx context.Context, system string, opts Options) (*Redis, error) {
	r := &Redis{processes: processes{name: system, opts: opts}}
	return started(r, r.start(ctx))
}

func (r *Redis) start(ctx context.Context) error {
	if err := r.encrypt(); err != nil {
		return err
	}
	fsync, count := "always", 1
	switch r.name {
	case RedisEverysec:
		fsync = "everysec"
	case RedisWait:
		count += Replicas
	}
	binary, err := serverNamed(Program(r.name), r.opts.Dir)
	if err != nil {
		return err
	}
	for i := range count {
		n, err := r.prepare(fmt.Sprintf("%s%d", filepath.Base(binary), i+1), binary, fsync)
		if err != nil {
			return err
		}
		if err := r.launch(n); err != nil {
			return err
		}
		if err := r.await(ctx, startTimeout, func() error { return r.do(ctx, r.addrs[i], "PING").Err() }); err != nil {
			return err
		}
	}
	if count == 1 {
		return nil
	}
	return r.await(ctx, startTimeout, func() error {
		info, err := r.do(ctx, r.addr, "INFO", "replication").Text()
		if online := strings.Count(info, "state=online"); err == nil && online < Replicas {
			err = fmt.Errorf("%d replicas are online", online)
		}
		return err
	})
}

// prepare configures a server. All but the first replicate from the first.
func (r *Redis) prepare(name, binary, fsync string) (*node, error) {
	addr, err := ports.Find()
	if err != nil {
		return nil, err
	}
	n, data, err := r.add(name)
	if err != nil {
		return nil, err
	}
	host, port, _ := strings.Cut(addr, ":")
	n.args = []string{
		binary, "--bind", host, "--dir", data, "--save", "", "--appendonly", "yes", "--appendfsync", fsync,
		"--repl-diskless-sync-delay", "0", "--repl-timeout", "3600", // the server is paused while others are measured
	}
	if r.opts.Module != "" {
		n.args = append(n.args, "--loadmodule", r.opts.Module)
	}
	if r.opts.Certs == nil {
		n.args = append(n.args, "--port", port)
	} else {
		n.args = append(append(n.args, "--port", "0", "--tls-port", port), r.opts.Certs.flags("node1")...)
	}
	if r.addrs = append(r.addrs, addr); r.addr == "" {
		r.addr = addr
	} else {
		n.args = append(append(n.args, "--replicaof"), strings.Split(r.addr, ":")...)
	}
	return n, nil
}

// serverNamed returns the path of redis-server or valkey-server. The binary's behavior depends on
// its name, so one installed under another name is symlinked into dir.
func serverNamed(name, dir string) (string, error) {
	path, err := Find(name)
	if err != nil || strings.HasSuffix(path, "-server") {
		return path, err
	}
	link := filepath.Join(dir, name)
	return link, os.Symlink(path, link)
}

// Addr returns the server's address.
func (r *Redis) Addr(context.Context) (string, error) { return r.addr, nil }

// Addrs returns the addresses of the server and its replicas.
func (r *Redis) Addrs() []string { return r.addrs }

// AwaitKey waits until a server has loaded its data and returns a value for a key.
func (r *Redis) AwaitKey(ctx context.Context, node int, key string) error {
	return r.awaitKey(ctx, r.addrs[node], key)
}

// Save writes an RDB file, which must be on the file system of the server's directory.
func (r *Redis) Save(ctx context.Context, file string) error {
	if err := r.do(ctx, r.addr, "SAVE").Err(); err != nil {
		return err
	}
	return os.Rename(r.rdb(), file)
}

// RestartFrom restarts the server from such a file and without an AOF. It does not wait.
func (r *Redis) RestartFrom(file string) error {
	r.KillAll()
	if err := os.Link(file, r.rdb()); err != nil {
		return err
	}
	r.nodes[0].args = append(r.nodes[0].args, "--appendonly", "no")
	return r.Launch(0)
}

func (r *Redis) rdb() string { return filepath.Join(r.opts.Dir, r.NodeName(0), "dump.rdb") }

// Snapshot runs an AOF rewrite, Redis's equivalent of a snapshot, and waits for it to finish.
func (r *Redis) Snapshot(ctx context.Context) error {
	if err := r.do(ctx, r.addr, "BGREWRITEAOF").Err(); err != nil {
		return err
	}
	return r.Settled(ctx)
}

// Snapshots returns a value that changes whenever an AOF rewrite starts or finishes.
func (r *Redis) Snapshots(ctx context.Context) (string, error) {
	info, err := r.do(ctx, r.addr, "INFO", "persistence").Text()
	if err != nil {
		return "", err
	}
	var all []string
	for line := range strings.Lines(info) {
		if strings.HasPrefix(line, "aof_rewrite") { // in progress, scheduled, how many
			all = append(all, strings.TrimSpace(line))
		}
	}
	return strings.Join(all, " "), nil
}

// Settled waits until no rewrite of an append-only file is in progress.
func (r *Redis) Settled(ctx context.Context) error { return r.awaitPersisted(ctx, r.addrs) }

// EchoEnv is the environment variable that makes the binary run the echo server on the given
// address.
const EchoEnv = "RAFTKV_BENCH_ECHO"

// EchoServer is a bare redcon server.
type EchoServer struct {
	processes
	addr string
}

// StartEcho starts opts.Binary, which must serve package echo if EchoEnv is set.
func StartEcho(ctx context.Context, opts Options) (*EchoServer, error) {
	e := &EchoServer{processes: processes{name: Echo, opts: opts}}
	return started(e, e.start(ctx))
}

func (e *EchoServer) start(ctx context.Context) (err error) {
	if e.addr, err = ports.Find(); err != nil {
		return err
	}
	n, _, err := e.add(Echo)
	if err != nil {
		return err
	}
	n.args = []string{e.opts.Binary}
	n.env = append(proc.Environ(), EchoEnv+"="+e.addr)
	if err := e.launch(n); err != nil {
		return err
	}
	return e.await(ctx, startTimeout, func() error { return ping(ctx, e.addr) })
}

// ping sends PING without the handshake of a client library, which not every server knows.
func ping(ctx context.Context, addr string) error {
	c, err := load.Dial(ctx, addr)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.Deadline(time.Now().Add(time.Second)); err != nil {
		return err
	}
	return c.Do([]byte("PING"))
}

// Addr returns the server's address.
func (e *EchoServer) Addr(context.Context) (string, error) { return e.addr, nil }
