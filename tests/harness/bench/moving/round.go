//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
)

// The figures.
const (
	redisFetch = "Redis: `redis-cli --rdb`, s"
	backup     = "`raftkv backup`, s"
	fetch      = "`redis-cli --rdb`, s"
	redisLoad  = "Redis: starts from the file, s"
	restore    = "`raftkv restore --data-dir`, s"
	start      = "the node starts from that, s"
	importFile = "`raftkv import FILE`, s"
	importLive = "`raftkv import --cut-over redis://`, s"
	redisQuiet = "Redis: p99 of SET, ms"
	redisBusy  = "Redis: the same during `redis-cli --rdb`, ms"
	quiet      = "p99 of SET, ms"
	busy       = "the same during `raftkv backup`, ms"
	cutOver    = "the cut-over stops writes, ms"
)

// rate is the writes per second during a backup or cutover.
const rate = 5000

type measurement struct {
	ctx               context.Context
	keys, size, nodes int
	dir               string
	fileSize          int64
	figures           map[string][]float64 // one for each round
	peaks             map[string]int64     // peak memory of each command
}

func (m *measurement) path(name string) string { return filepath.Join(m.dir, name) }

func (m *measurement) record(figure string, value float64) {
	m.figures[figure] = append(m.figures[figure], value)
	fmt.Printf("%-50s %.3f\n", figure, value)
}

// timed runs a command and records its duration unless figure is empty.
func (m *measurement) timed(figure string, args ...string) (output []byte, err error) {
	cmd := exec.Command(args[0], args[1:]...)
	began := time.Now()
	if output, err = cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%v: %w: %s", args, err, output)
	}
	if figure != "" {
		m.record(figure, time.Since(began).Seconds())
		m.peaks[figure] = max(m.peaks[figure], cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss<<10)
	}
	return output, nil
}

// copying times a command that writes copy.rdb, then removes the file.
func (m *measurement) copying(figure string, args ...string) error {
	_, err := m.timed(figure, append(args, m.path("copy.rdb"))...)
	return errors.Join(err, os.RemoveAll(m.path("copy.rdb")))
}

func redisCLI(s *servers) []string { return []string{"redis-cli", "-u", "redis://" + s.addr, "--rdb"} }

// round runs one round, with at most one Redis and one cluster in memory at a time.
func (m *measurement) round() error {
	for _, part := range []func() error{m.measureRedis, m.measureNewCluster, m.measureRunningCluster} {
		syscall.Sync() // keep the previous step's writeback from slowing this step
		if err := part(); err != nil {
			return err
		}
	}
	return nil
}

func (m *measurement) measureRedis() error {
	began := time.Now()
	redis, err := m.startRedis()
	defer redis.stop()
	if err != nil {
		return err
	}
	m.record(redisLoad, time.Since(began).Seconds())
	if err := m.copying(redisFetch, redisCLI(redis)...); err != nil {
		return err
	}
	cluster, err := m.startCluster(m.nodes)
	defer cluster.stop()
	if err != nil {
		return err
	}
	if err := m.live(redis, cluster); err != nil {
		return err
	}
	cluster.stop()
	return m.latency(redis, [2]string{redisQuiet, redisBusy}, redisCLI(redis))
}

var stopped = regexp.MustCompile(`were blocked for (\S+s)\.`)

// live migrates all data while the source takes writes.
func (m *measurement) live(redis, cluster *servers) error {
	ctx, stop := context.WithCancel(m.ctx)
	defer stop()
	go func() { _, _ = m.writes(redis).Run(ctx) }() // stops when the source rejects writes
	output, err := m.timed(importLive, m.path("raftkv"), "import", "--node", cluster.addr, "--cut-over", "redis://"+redis.addr)
	if err != nil {
		return err
	}
	found := stopped.FindSubmatch(output)
	if found == nil {
		return fmt.Errorf("cannot find the write pause in the import's output: %s", output)
	}
	pause, err := time.ParseDuration(string(found[1]))
	m.record(cutOver, load.Milliseconds(pause))
	return errors.Join(err, cluster.has(m.keys), redis.client.ConfigSet(m.ctx, "min-replicas-to-write", "0").Err())
}

func (m *measurement) measureNewCluster() error {
	defer os.RemoveAll(m.path("node1"))
	if _, err := m.timed(restore, m.path("raftkv"), "restore", "--node-id", "node1", "--data-dir", m.path("node1"), m.path("dump.rdb")); err != nil {
		return err
	}
	began := time.Now()
	node, err := m.startCluster(1)
	defer node.stop()
	if err != nil {
		return err
	}
	m.record(start, time.Since(began).Seconds())
	return node.has(m.keys)
}

func (m *measurement) measureRunningCluster() error {
	cluster, err := m.startCluster(m.nodes)
	defer cluster.stop()
	if err != nil {
		return err
	}
	if _, err := m.timed(importFile, m.path("raftkv"), "import", "--node", cluster.addr, m.path("dump.rdb")); err != nil {
		return err
	}
	ours := []string{m.path("raftkv"), "backup", "--node", cluster.addr}
	return errors.Join(cluster.has(m.keys), cluster.settle(), m.copying(backup, ours...), m.copying(fetch, redisCLI(cluster)...),
		m.latency(cluster, [2]string{quiet, busy}, ours))
}

func (m *measurement) writes(s *servers) load.Open {
	return load.Open{Addr: s.addr, Conns: 50, Rate: rate, Over: load.Keyspace{Keys: m.keys, Size: min(m.size, 100)}}
}

// latency measures write latency for a few seconds without a backup, then at least as long during
// one.
func (m *measurement) latency(s *servers, figures [2]string, copier []string) error {
	const window = 3 * time.Second
	for i, figure := range figures {
		ctx, stop := context.WithCancel(m.ctx)
		copied := make(chan error, 1)
		go func() {
			defer stop()
			var err error
			for began := time.Now(); i == 1 && err == nil && time.Since(began) < window; {
				err = m.copying("", copier...)
			}
			if i == 0 {
				time.Sleep(window)
			}
			copied <- err
		}()
		samples, err := m.writes(s).Run(ctx)
		if err := errors.Join(err, <-copied); err != nil {
			return err
		}
		var all load.Latencies
		for _, sample := range samples {
			all = append(all, sample.Latency)
		}
		m.record(figure, load.Milliseconds(all.Quantile(0.99)))
	}
	return nil
}
