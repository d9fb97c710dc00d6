//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// timeout bounds every wait for a server.
const timeout = 10 * time.Minute

// servers is a single Redis or the nodes of a cluster.
type servers struct {
	addr      string // of the first node, which is the leader
	client    *redis.Client
	processes []*proc.Process
	dirs      []string
}

func (s *servers) launch(cmd *exec.Cmd, log, addr string) error {
	p := &proc.Process{Name: addr, LogPath: log}
	s.processes = append(s.processes, p)
	if s.client == nil {
		s.addr, s.client = addr, redis.NewClient(&redis.Options{Addr: addr, MaxRetries: -1, ReadTimeout: timeout})
	}
	if err := p.Launch(cmd); err != nil {
		return err
	}
	for began := time.Now(); p.Running() && time.Since(began) < timeout; time.Sleep(2 * time.Millisecond) {
		if c, err := net.Dial("tcp", s.addr); err == nil {
			if c.Close(); s.client.DBSize(context.Background()).Err() == nil {
				return nil
			}
		}
	}
	return fmt.Errorf("%s is not serving: %s", addr, p.LogTail(3))
}

func (s *servers) stop() {
	for _, p := range s.processes {
		p.KillProcess()
	}
	for _, dir := range s.dirs {
		os.RemoveAll(dir)
	}
}

func (s *servers) has(keys int) error {
	if got, err := s.client.DBSize(context.Background()).Result(); got != int64(keys) {
		return errors.Join(fmt.Errorf("got %d keys, want %d", got, keys), err)
	}
	return nil
}

// settle waits until no server keeps a core busy: a snapshot follows a large import.
func (s *servers) settle() error {
	var pids []int
	for _, p := range s.processes {
		pids = append(pids, p.PID())
	}
	return proc.Poll(timeout, func() error {
		before, _ := peers.UsageOf(pids)
		time.Sleep(time.Second)
		if after, err := peers.UsageOf(pids); err != nil || after.Since(before).CPU > 700*time.Millisecond {
			return errors.Join(errors.New("the servers are busy"), err)
		}
		return nil
	})
}

// startRedis starts Redis and waits until it has loaded dump.rdb. Full syncs to replicas start
// without delay.
func (m *measurement) startRedis() (*servers, error) {
	s := &servers{}
	addr, err := ports.Find()
	if err != nil {
		return s, err
	}
	host, port, _ := net.SplitHostPort(addr)
	cmd, err := realredis.Former.Command("--bind", host, "--port", port, "--dir", m.dir, "--save", "", "--repl-diskless-sync-delay", "0")
	if err != nil {
		return s, err
	}
	return s, s.launch(cmd, m.path("redis.log"), addr)
}

// startCluster starts a cluster and waits until all nodes are voters.
func (m *measurement) startCluster(nodes int) (*servers, error) {
	s, seed := &servers{}, ""
	for i := 1; i <= nodes; i++ {
		name := fmt.Sprint("node", i)
		s.dirs = append(s.dirs, m.path(name))
		cmd := exec.Command(m.path("raftkv"), "--node-id", name, "--data-dir", m.path(name))
		for _, flag := range []string{"--raft-addr", "--http-addr", "--resp-addr"} {
			addr, err := ports.Find()
			if err != nil {
				return s, err
			}
			cmd.Args = append(cmd.Args, flag, addr)
		}
		raft, resp := cmd.Args[6], cmd.Args[10]
		if i == 1 {
			seed = raft
		} else {
			cmd.Args = append(cmd.Args, "--join", seed)
		}
		if err := s.launch(cmd, m.path(name+".log"), resp); err != nil {
			return s, err
		}
	}
	return s, proc.Poll(timeout, func() error {
		status, err := s.client.Do(m.ctx, "RAFT.STATUS").Result()
		if strings.Count(fmt.Sprint(status), "voter:yes") < nodes && nodes > 1 {
			return errors.Join(errors.New("not all nodes are voters"), err)
		}
		return nil
	})
}

// makeFile uses Redis to generate dump.rdb with incompressible values.
func (m *measurement) makeFile() error {
	s, err := m.startRedis()
	defer s.stop()
	if err != nil {
		return err
	}
	noise := make([]byte, 1<<20+m.size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise) // never fails
	err = load.Feed(m.ctx, s.addr, 0, func(yield func([]string) bool) {
		for i := 0; i < m.keys && yield([]string{"SET", string(load.AppendKey(nil, i)), string(noise[i%(1<<20):][:m.size])}); i++ {
		}
	})
	if err = errors.Join(err, s.client.Save(m.ctx).Err()); err != nil {
		return err
	}
	file, err := os.Stat(m.path("dump.rdb"))
	if err == nil {
		m.fileSize = file.Size()
	}
	return err
}
