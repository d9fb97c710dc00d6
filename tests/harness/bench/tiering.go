//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
	"github.com/raftkv/raftkv/tests/internal/cgroup"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// TieringScale sets the sizes of the part "tiering".
type TieringScale struct {
	Memory     int64 // the limit of each server
	Keys, Size int
	Turn       time.Duration // duration of one load
}

// The goals of the part "tiering".
const (
	maxColdKeyBytes       = 100
	maxWriteAmplification = 5
	maxFileRatio          = 2
)

// negligible stands for a count of 0, which in a Comparison would mean that the measurement failed.
const negligible = 1e-9

// tieredRun is the part "tiering".
type tieredRun struct {
	*runner
	TieringScale
	noise  load.Noise
	skewed []int32
}

type tieredServer struct {
	peers.Server
	system, addr string
}

// A tieredLoad is GETs or SETs from 50 clients.
type tieredLoad struct{ reads, skewed bool }

func (l tieredLoad) String() string {
	return map[bool]string{true: "GET", false: "SET"}[l.reads] + map[bool]string{true: ", skewed", false: ", uniform"}[l.skewed]
}

// tiering compares a lone node with Kvrocks. Each runs in a cgroup of its own, with more data than memory.
func (r *runner) tiering(ctx context.Context) error {
	t := &tieredRun{runner: r, TieringScale: r.Scale.Tiering, noise: load.NewNoise(), skewed: load.Zipf(r.Scale.Tiering.Keys)}
	return r.withLimited(ctx, append(r.builds(), peers.Kvrocks), t.Memory, func(servers []tieredServer) error { return t.measure(ctx, servers) })
}

// withLimited calls measure with one server of each available system, each in its own memory cgroup.
func (r *runner) withLimited(ctx context.Context, systems []string, memory int64, measure func([]tieredServer) error) (err error) {
	var servers []tieredServer
	for _, system := range systems {
		group, failure := cgroup.New(memory)
		if failure != nil {
			r.noteSkipped("data tiering: it needs root, to create a memory cgroup: %v", failure)
			return nil
		}
		defer func() { err = errors.Join(err, proc.Poll(proc.Timeout, group.Remove)) }()
		opts := startOptions{nodes: 1, memory: memory, wrapper: group.Wrapper()}
		if system != Untiered {
			opts.flags = []string{"--data-tiering", "yes"}
		}
		s, failure := r.start(ctx, system, opts)
		if failure != nil || s == nil {
			err = errors.Join(err, failure)
			continue
		}
		defer func() { err = errors.Join(err, r.discard(s)) }()
		addr, failure := s.Addr(ctx)
		servers, err = append(servers, tieredServer{s, system, addr}), errors.Join(err, failure)
	}
	if err != nil {
		return err
	}
	return measure(servers)
}

func (t *tieredRun) measure(ctx context.Context, servers []tieredServer) error {
	// The loads follow the overwrites, so that they meet files as fragmented as those of a server in long use.
	for _, step := range []func(context.Context, tieredServer) error{t.fill, t.overwrite} {
		if err := t.each(ctx, servers, 0, step); err != nil {
			return err
		}
	}
	for _, l := range []tieredLoad{{true, true}, {true, false}, {false, true}, {false, false}} {
		for round := range t.Rounds {
			if err := t.each(ctx, servers, round, func(ctx context.Context, s tieredServer) error { return t.compare(ctx, s, l, round) }); err != nil {
				return err
			}
		}
	}
	return t.coldKeys(ctx)
}

// each calls step for one server after the other, and lets each finish its background work.
func (r *runner) each(ctx context.Context, servers []tieredServer, round int, step func(context.Context, tieredServer) error) error {
	for _, s := range inTurn(servers, round) {
		if err := errors.Join(step(ctx, s), r.awaitIdle(ctx, s)); err != nil {
			return fmt.Errorf("%s: %w", s.system, err)
		}
	}
	return nil
}

func (t *tieredRun) table(what string) string {
	return fmt.Sprintf("Data tiering, %d values of %d B in %d MiB: %s", t.Keys, t.Size, t.Memory>>20, what)
}

func (t *tieredRun) fill(ctx context.Context, s tieredServer) error {
	start := time.Now()
	if err := t.store(ctx, s.addr, load.Keyspace{Keys: t.Keys, Size: t.Size}); err != nil {
		return err
	}
	rate := float64(t.Keys*t.Size) / 1e6 / time.Since(start).Seconds()
	t.record(Comparison{Table: t.table("throughput"), What: "first load with MSET, MB/s", Higher: true}, s.system, 0, rate)
	return nil
}

// store writes each key once. It uses MSET, because Kvrocks syncs after each command of a pipeline.
func (t *tieredRun) store(ctx context.Context, addr string, over load.Keyspace) error {
	const bytesPerCommand = 256 << 10
	return load.Feed(ctx, addr, 0, func(yield func([]string) bool) {
		for key := 0; key < over.Keys; {
			command := []string{"MSET"}
			for ; key < over.Keys && len(command)/2*over.Size < bytesPerCommand; key++ {
				command = append(command, string(load.AppendKey(nil, key)), string(t.noise.Value(over.Size)))
			}
			if !yield(command) {
				return
			}
		}
	})
}

func (t *tieredRun) connect(ctx context.Context, s tieredServer, l tieredLoad) (*load.Loop, error) {
	closed := load.Closed{Addr: s.addr, Conns: 50, Pipeline: 1, Over: load.Keyspace{Keys: t.Keys, Size: t.Size}, Noise: t.noise}
	if l.reads {
		closed.Reads = 1
	}
	if l.skewed {
		closed.Over.Keys, closed.Numbers = len(t.skewed), t.skewed
	}
	return closed.Connect(ctx)
}

// diskUse is what a server has done with its disk.
type diskUse struct {
	peers.DiskIO
	coldReads float64 // values that RaftKV has read for commands
}

// diskUseOf returns the disk use of a server during fn.
func diskUseOf(ctx context.Context, s tieredServer, fn func() error) (diskUse, error) {
	read := func() (u diskUse, err error) {
		if u.DiskIO, err = peers.DiskIOOf(s); err == nil && s.system != peers.Kvrocks && s.system != Untiered {
			u.coldReads, err = infoNumber(ctx, s.addr, "memory", "cold_disk_reads")
		}
		return u, err
	}
	before, err := read()
	if err == nil {
		err = fn()
	}
	if err != nil {
		return before, err
	}
	after, err := read()
	return diskUse{after.Since(before.DiskIO), after.coldReads - before.coldReads}, err
}

// overwrite sets twice as many random keys as there are. The first half fills the files with garbage, and the second
// shows what it costs to keep removing it. Kvrocks compacts from its first load on, so its halves are also limited in time.
func (t *tieredRun) overwrite(ctx context.Context, s tieredServer) error {
	loop, err := t.connect(ctx, s, tieredLoad{})
	if err != nil {
		return err
	}
	defer loop.Close()
	var sets, files, directory float64
	var elapsed time.Duration
	pass := func() error {
		for sets, elapsed = 0, 0; sets < float64(t.Keys) && (s.system != peers.Kvrocks || elapsed < 5*t.Turn); {
			out, err := loop.Run(ctx, t.Turn/10)
			if err != nil {
				return err
			}
			cold, all, err := t.fileRatios(ctx, s)
			if err != nil {
				return err
			}
			sets, elapsed, files, directory = sets+float64(out.Requests), elapsed+out.Elapsed, max(files, cold), max(directory, all)
		}
		return nil
	}
	if err := pass(); err != nil {
		return err
	}
	used, err := diskUseOf(ctx, s, pass)
	if err != nil {
		return err
	}
	t.record(Comparison{Table: t.table("throughput"), What: "SET, uniform, sustained", Higher: true, Goal: 1, Versus: peers.Kvrocks}, s.system, 0, sets/elapsed.Seconds())
	t.recordDisk(s, "bytes written per byte overwritten", maxWriteAmplification, float64(used.WrittenBytes)/sets/float64(t.Size))
	t.recordDisk(s, "bytes read per byte overwritten, by compaction", 0, float64(used.ReadBytes)/sets/float64(t.Size))
	t.recordDisk(s, "peak size of the data directory, relative to the values", 0, directory)
	if s.system != peers.Kvrocks {
		t.recordDisk(s, "peak size of the cold files, relative to the values", maxFileRatio, files)
		t.recordDisk(s, "cold values read per overwrite", 0.001, used.coldReads/sets)
	}
	return nil
}

// fileRatios returns the sizes of the cold files and of the data directory, relative to that of the values.
func (t *tieredRun) fileRatios(ctx context.Context, s tieredServer) (cold, all float64, err error) {
	bytes, err := s.Server.(interface{ DiskUse(int) (int64, error) }).DiskUse(0)
	if err == nil && s.system != peers.Kvrocks {
		cold, err = infoNumber(ctx, s.addr, "memory", "cold_files")
	}
	values := float64(t.Keys * t.Size)
	return cold / values, float64(bytes) / values, err
}

func (t *tieredRun) recordDisk(s tieredServer, what string, goal, value float64) {
	t.record(Comparison{Table: t.table("disk use"), What: what, Goal: goal, Absolute: true}, s.system, 0, max(value, negligible))
}

// compare measures one round of a load.
func (t *tieredRun) compare(ctx context.Context, s tieredServer, l tieredLoad, round int) error {
	loop, err := t.connect(ctx, s, l)
	if err != nil {
		return err
	}
	defer loop.Close()
	warmUp := t.Turn / 10
	if l.reads && round == 0 { // fills the caches
		warmUp = t.Turn
	}
	out, err := loop.Run(ctx, warmUp)
	if err != nil {
		return err
	}
	used, err := diskUseOf(ctx, s, func() (err error) {
		out, err = loop.Run(ctx, t.Turn)
		return err
	})
	if err != nil {
		return err
	}
	requests := float64(out.Requests)
	t.record(Comparison{Table: t.table("throughput"), What: l.String(), Higher: true, Goal: 1, Versus: peers.Kvrocks}, s.system, round, requests/out.Elapsed.Seconds())
	t.record(Comparison{Table: t.table("latency in ms"), What: l.String() + ", p99", Goal: 1, Versus: peers.Kvrocks}, s.system, round, load.Milliseconds(out.Latency.Quantile(0.99)))
	if l != (tieredLoad{reads: true}) || round > 0 {
		return nil
	}
	t.recordDisk(s, "bytes read per byte of uniform GETs", 0, float64(used.ReadBytes)/requests/float64(t.Size))
	t.recordDisk(s, "device reads per uniform GET", 0, float64(used.Reads)/requests)
	if used.coldReads > 0 {
		t.recordDisk(s, "device reads per GET of a cold value that is not cached", 1, float64(used.Reads)/used.coldReads)
	}
	return nil
}

// coldKeys measures how the resident memory of a new node grows with keys of 16 bytes whose values are all cold. It leaves
// out the first half of the keys, during which the node's buffers reach their sizes.
func (t *tieredRun) coldKeys(ctx context.Context) error {
	const size = 256
	opts := startOptions{nodes: 1, flags: []string{"--data-tiering", "yes", "--data-tiering-memory", "16mb"}}
	return t.withEach(ctx, t.builds(), opts, func(system string, s peers.Server) error {
		addr, err := s.Addr(ctx)
		var resident [2]int64
		for i := 0; i < len(resident) && err == nil; i++ {
			if err = t.store(ctx, addr, load.Keyspace{Keys: (i + 1) * t.Scale.Million, Size: size}); err == nil {
				err = t.settle(ctx, s)
			}
			if err == nil {
				resident[i], err = t.purgedMemory(ctx, s, addr)
			}
		}
		if err == nil {
			row := Comparison{Table: "Data tiering: resident memory", What: "bytes per cold key of 16 B", Goal: maxColdKeyBytes, Absolute: true}
			t.record(row, system, 0, float64(max(resident[1]-resident[0], 1))/float64(t.Scale.Million))
		}
		return err
	})
}
