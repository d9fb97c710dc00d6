//go:build linux

// Package bench compares the performance of RaftKV with Redis, RedisRaft, Valkey, Kvrocks and etcd. The systems run as
// real processes on loopback and are measured in interleaved rounds, so each ratio compares
// back-to-back measurements.
//
// This package defines the loads and the goals. Package peers runs the servers, load generates the
// load, and report formats the results.
package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// Options configures a run.
type Options struct {
	Out    io.Writer // receives progress lines
	RaftKV string    // the binary under test
	// Baseline is another RaftKV binary that most parts measure too, or empty.
	Baseline string
	Slow     string   // RaftKV built with the slowdisk tag; required for the parts "groups" and "router"
	Self     string   // a binary that runs package echo when peers.EchoEnv is set
	Work     string   // an empty directory for data, on a real disk
	Flags    []string // extra flags for all RaftKV nodes
	Only     []string // names of parts; all if empty
	// JSONModule and BloomModule are the paths of valkey-json and RedisBloom for the part "documents", or empty.
	JSONModule, BloomModule string
	SeriesModule            string // the same for RedisTimeSeries and the part "timeseries"
	RaftModule              string // the same for RedisRaft and the part "redisraft"
	// Without names systems to leave out.
	Without []string
	Rounds  int // 0 selects each part's default
	Scale   Scale
	// Save, if set, receives the results so far at points where no measurement is running. It must
	// not keep them.
	Save func(*Results)
}

// part is a group of measurements that can run alone. It starts and stops its own servers.
type part struct {
	name, what string
	run        func(*runner, context.Context) error
}

// parts lists the parts in execution order.
var parts = []part{
	{"throughput", "requests per second, compared with Redis, Redis with replicas and etcd", (*runner).throughput},
	{"redisraft", "throughput, latency and CPU time, compared with RedisRaft", (*runner).redisRaft},
	{"requests", "CPU per request, compared with Redis and a bare redcon server", (*runner).requests},
	{"serial", "the leader's work that cannot run in parallel, compared with Redis 8.8's main thread", (*runner).serial},
	{"deployed", "CPU per request without io_uring, also with TLS and at a follower, compared with Redis 8.8", (*runner).deployed},
	{"connections", "resident memory per idle and per blocked client", (*runner).connections},
	{"bulk", "load, restart, memory and disk use of a large data set", (*runner).bulk},
	{"stalls", "how long KEYS and an audit of that data set delay a writer", (*runner).stalls},
	{"import", "import of that data set from a file, and a restart right afterwards", (*runner).imports},
	{"density", "resident memory of small hashes, sets, lists, counters and stream entries, compared with Redis 8.8", (*runner).density},
	{"documents", "JSON documents and Bloom filters on one node, compared with valkey-json and RedisBloom", (*runner).documents},
	{"timeseries", "time series on one node, compared with RedisTimeSeries", (*runner).timeSeries},
	{"search", "vector search compared with hnswlib and Redis 8.8's vector sets, and selective queries", (*runner).search},
	{"tiering", "more data than memory on one node, compared with Kvrocks", (*runner).tiering},
	{"collections", "single members of cold hashes and sorted sets, compared with Kvrocks and a node without tiering", (*runner).collections},
	{"cold", "time to the first write after a full restart", (*runner).cold},
	{"snapshot", "latency of writes while a snapshot is written", (*runner).snapshot},
	{"overwrites", "resident memory under steady overwrites, and after a restart", (*runner).overwrites},
	{"kill", "time to the next write after kill -9 of the leader", (*runner).kill},
	{"distance", "latency and throughput with 1, 4 and 20 ms between the nodes", (*runner).distance},
	{"multiplexed", "one connection with 200 requests in flight, with and without 2 ms between the nodes", (*runner).multiplexed},
	{"groups", "writes to slow disks with 1, 2 and 4 groups", (*runner).groups},
	{"router", "the cost of routing a plain client among groups, compared with twemproxy in front of Redis", (*runner).router},
}

// PartNames returns the name and description of each part.
func PartNames() (names [][2]string) {
	for _, p := range parts {
		names = append(names, [2]string{p.name, p.what})
	}
	return names
}

// runner holds the state of a run.
type runner struct {
	Options
	res     *Results
	started time.Time
	ticks   ticks        // at the start
	turns   int          // rounds of the parts that run one system at a time
	dirs    int          // number of directories created by dir
	certs   *peers.Certs // for servers with TLS
}

// Default numbers of rounds.
const (
	defaultRounds = 3
	defaultTurns  = 7 // for the parts "throughput", "redisraft", "requests", "serial", "deployed", "bulk", "stalls", "import", "distance", "multiplexed" and "search"
)

// Run runs the selected parts. A failed part is recorded in the results and does not stop the
// others, and an interrupted run returns the results so far. Run returns an error only if the run is
// impossible.
func Run(ctx context.Context, opts Options) (*Results, error) {
	chosen, err := choose(opts.Only)
	if err = errors.Join(err, opts.check()); err != nil {
		return nil, err
	}
	r := &runner{Options: opts, res: &Results{}, started: time.Now()}
	if r.turns = r.Rounds; r.Rounds == 0 {
		r.Rounds, r.turns = defaultRounds, defaultTurns
	}
	if err := r.recordConditions(); err != nil {
		return nil, err
	}
	for _, p := range chosen {
		r.res.Conditions.Parts = append(r.res.Conditions.Parts, p.name)
		r.logf("%s: %s", p.name, p.what)
		if err := p.run(r, ctx); err != nil {
			if ctx.Err() != nil {
				r.res.Failed = append(r.res.Failed, p.name+": interrupted")
				break
			}
			r.noteFailed(ctx, p.name, err)
		}
		r.save()
	}
	return r.res, r.finishConditions()
}

// check rejects unknown systems, shapes and loads, and a run without RaftKV.
func (o *Options) check() error {
	others := Systems[2:]
	for _, name := range o.Without {
		if !slices.Contains(others, name) {
			return fmt.Errorf("%q cannot be left out, only some of %s", name, strings.Join(others, ","))
		}
	}
	_, _, err := o.Scale.Collections.selected()
	return err
}

func choose(only []string) (chosen []part, err error) {
	for _, p := range parts {
		if len(only) == 0 || slices.Contains(only, p.name) {
			chosen = append(chosen, p)
		}
	}
	for _, name := range only {
		if !slices.ContainsFunc(parts, func(p part) bool { return p.name == name }) {
			var known []string
			for _, p := range parts {
				known = append(known, p.name)
			}
			return nil, fmt.Errorf("there is no part %q, only %s", name, strings.Join(known, ","))
		}
	}
	return chosen, nil
}

// logf writes a line of progress.
func (r *runner) logf(format string, args ...any) {
	took := time.Since(r.started).Round(time.Second)
	fmt.Fprintf(r.Out, "%6s  %s\n", took, fmt.Sprintf(format, args...))
}

// noteSkipped records something that cannot run on this machine.
func (r *runner) noteSkipped(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	if !slices.Contains(r.res.LeftOut, line) {
		r.res.LeftOut = append(r.res.LeftOut, line)
		r.logf("LEFT OUT: %s", line)
	}
}

// noteFailed records a failed measurement, unless the run was interrupted.
func (r *runner) noteFailed(ctx context.Context, what string, err error) {
	if ctx.Err() == nil {
		r.res.Failed = append(r.res.Failed, what+": "+err.Error())
		r.logf("%s FAILED: %v", what, err)
	}
}

func (r *runner) save() {
	if r.Save != nil {
		r.Save(r.res)
	}
}

// dir makes a new empty directory for a system's data.
func (r *runner) dir() (string, error) {
	r.dirs++
	dir := filepath.Join(r.Work, fmt.Sprint(r.dirs))
	return dir, os.Mkdir(dir, 0o700)
}

// startOptions overrides a system's defaults.
type startOptions struct {
	tls            bool
	nodes, clients int
	diskRate       int
	roundTrip      time.Duration // between RaftKV's nodes; 0 for no relays
	flags          []string
	module         string
	memory         int64 // the limit that wrapper enforces
	wrapper        []string
}

// start starts a system in its own directory, which discard removes. If the system is left out or
// not installed, start records that and returns nil.
func (r *runner) start(ctx context.Context, name string, more startOptions) (peers.Server, error) {
	if slices.Contains(r.Without, name) {
		r.noteSkipped("%s: as asked", name)
		return nil, nil
	}
	dir, err := r.dir()
	if err != nil {
		return nil, err
	}
	opts := peers.Options{Dir: dir, DiskRate: more.diskRate, Nodes: more.nodes, Clients: more.clients, Module: more.module}
	opts.Memory, opts.Wrapper = more.memory, more.wrapper
	if more.tls {
		opts.Certs = r.certs
	}
	switch name {
	case peers.RaftKV, Baseline, Untiered:
		opts.Flags = slices.Concat(r.Flags, more.flags)
		opts.Relayed, opts.RoundTrip = more.roundTrip > 0, more.roundTrip
		if opts.Binary = r.binary(name); more.diskRate > 0 {
			opts.Binary = r.Slow
		}
		return asServer(peers.StartRaftKV(ctx, opts))
	case peers.Echo:
		opts.Binary = r.Self
		return asServer(peers.StartEcho(ctx, opts))
	case peers.Kvrocks:
		if opts.Binary, err = peers.Find(name); err != nil {
			r.noteSkipped("%s: %v", name, err)
			return nil, nil
		}
		return asServer(peers.StartKvrocks(ctx, opts))
	case peers.Etcd:
		if opts.Binary, err = peers.Find("etcd"); err != nil {
			r.noteSkipped("etcd: %v", err)
			return nil, nil
		}
		return asServer(peers.StartEtcd(ctx, opts))
	}
	if _, err := peers.Find(peers.Program(name)); err != nil {
		r.noteSkipped("%s: %v", name, err)
		return nil, nil
	}
	if name == peers.RedisRaft {
		return asServer(peers.StartRedisRaft(ctx, opts))
	}
	return asServer(peers.StartRedis(ctx, name, opts))
}

// binary returns the path of RaftKV or of the Baseline.
func (r *runner) binary(name string) string {
	if name == Baseline {
		return r.Baseline
	}
	return r.RaftKV
}

// asServer converts s to a peers.Server, which is nil on error.
func asServer[S peers.Server](s S, err error) (peers.Server, error) {
	if err != nil {
		return nil, err
	}
	return s, nil
}

// discard stops servers and removes their data.
func (r *runner) discard(servers ...peers.Server) error {
	var errs []error
	for _, s := range servers {
		s.Close()
		errs = append(errs, os.RemoveAll(s.Dir()))
	}
	return errors.Join(errs...)
}

// withEach starts the systems one after the other, and calls measure with each that is available.
func (r *runner) withEach(ctx context.Context, systems []string, opts startOptions, measure func(system string, s peers.Server) error) error {
	for _, system := range systems {
		s, err := r.start(ctx, system, opts)
		if err == nil && s != nil {
			err = errors.Join(measure(system, s), r.discard(s))
		}
		if err != nil {
			return fmt.Errorf("%s: %w", system, err)
		}
	}
	return nil
}

// record stores a value in the results and logs it.
func (r *runner) record(row Comparison, system string, round int, value float64) {
	r.res.record(row, system, round, value)
	r.logf("  round %d, %s, %s: %.2f", round+1, system, row.What, value)
}

// awaitIdle waits until the servers are nearly idle, so background work from the last load does not
// disturb the next measurement. It logs and gives up after idleTimeout.
func (r *runner) awaitIdle(ctx context.Context, servers ...peers.Server) error {
	const enough = 0.1
	look := min(r.Scale.Long, 500*time.Millisecond)
	var pids []int
	for _, s := range servers {
		pids = append(pids, s.PIDs()...)
	}
	for end := time.Now().Add(idleTimeout); ; {
		busy, err := cpuShare(ctx, pids, look)
		if err != nil || busy < enough {
			return err
		}
		if time.Now().After(end) {
			r.logf("the servers are still busy after %s: %.0f %% of a core", idleTimeout, 100*busy)
			return nil
		}
	}
}

const idleTimeout = 20 * time.Second

// cpuShare measures the fraction of one core that the processes use over an interval.
func cpuShare(ctx context.Context, pids []int, over time.Duration) (float64, error) {
	before, err := peers.UsageOf(pids)
	if err = errors.Join(err, pause(ctx, over)); err != nil {
		return 0, err
	}
	after, err := peers.UsageOf(pids)
	return after.Since(before).CPU.Seconds() / over.Seconds(), err
}
