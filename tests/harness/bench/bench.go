//go:build linux

// Package bench compares the speed of RaftKV with that of systems that people might use
// instead. They run as real processes and are reached over the loopback interface. The systems
// take turns in rounds, so that each ratio compares measurements made right after each other.
// This package defines the loads and the goals; package peers runs the servers, package load
// makes the load, and package report shows the results.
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

// Options say what to run.
type Options struct {
	Out    io.Writer // progress, a line each
	RaftKV string    // the binary under test
	Slow   string    // the same, built with the tag slowdisk; only needed for Delays above 0
	Self   string    // a program that serves package echo where peers.EchoEnv is set
	Work   string    // an empty directory for data, on a real disk
	Only   []string  // names of parts; all if empty
	// Without names systems to leave out.
	Without []string
	// Delays are the times that the part "disks" adds to each wait for the disk, one after the
	// other. Without any, it measures the disk as it is.
	Delays []time.Duration
	Rounds int // 0 for each part's usual number
	Scale  Scale
}

// stand says which servers a part needs.
type stand int

const (
	alone stand = iota // starts its own
	field              // one of each system, with Scale.Keys keys
	laden              // RaftKV and Redis, with Scale.Million keys
)

// part is a group of measurements that can run alone.
type part struct {
	name, what string
	stand      stand
	run        func(*runner, context.Context) error
}

// parts are all parts, in the order in which they run. The cold start comes before the
// snapshots, because they change what is on the disks.
var parts = []part{
	{"set", "SET of 64 B", field, throughput("set")},
	{"get", "GET of 64 B", field, throughput("get")},
	{"mix", "90 % GET, 10 % SET", field, throughput("mix")},
	{"types", "the main commands of each type", field, (*runner).types},
	{"scripts", "scripts beside single commands", field, (*runner).scripts},
	{"waiting", "clients that wait for elements, messages and changes", field, (*runner).waiting},
	{"large", "SET of 4 KB and 1 MB", field, throughput("large")},
	{"costs", "CPU, bytes written and disk waits per write", field, (*runner).costs},
	{"disks", "the main loads beside all peers, and what a request costs, for each delay of the disk", alone, (*runner).disks},
	{"idle", "what servers use at rest", alone, (*runner).rest},
	{"memory", "resident memory per key", laden, (*runner).memory},
	{"cold", "time to the first write after a restart of all", laden, (*runner).cold},
	{"snapshot", "latency of writes while a snapshot is written", laden, (*runner).snapshot},
	{"overwrites", "resident memory under steady overwrites, and after a restart", alone, (*runner).overwrites},
	{"blocked", "clients that wait while nothing happens", alone, (*runner).blocked},
	{"kill", "kill -9 of the leader", alone, (*runner).kill},
	{"term", "SIGTERM of the leader", alone, (*runner).term},
	{"growth", "ten times the keys, connections and members, and five nodes", alone, (*runner).growth},
	{"followers", "SET and GET at a follower, and reads on all nodes", alone, (*runner).followers},
	{"tls", "throughput with TLS and ACLs beside without", alone, (*runner).tls},
}

// PartNames are the parts' names and what they measure.
func PartNames() (names [][2]string) {
	for _, p := range parts {
		names = append(names, [2]string{p.name, p.what})
	}
	return names
}

// runner is one run.
type runner struct {
	Options
	res     *Results
	started time.Time
	ticks   ticks // at the start
	turns   int   // rounds of the part "disks"
	dirs    int   // how many directories dir has made

	field  []peers.Server // nil while it is not up
	laden  *ladenServers
	rates  map[string]float64  // last throughput, by shape and system
	filled map[string]*filling // what the types last stored, by system
	noPerf bool                // system calls cannot be counted here
	certs  *peers.Certs        // nil before the part that needs them
}

// The rounds of a run that asks for no number.
const (
	usualRounds = 3
	usualTurns  = 7 // of the part "disks"
)

// Run measures. If a part fails, the results say so and the other parts go on. Run returns an
// error only if the run is impossible.
func Run(ctx context.Context, opts Options) (*Results, error) {
	chosen, err := choose(opts.Only)
	if err = errors.Join(err, opts.check()); err != nil {
		return nil, err
	}
	r := &runner{Options: opts, res: &Results{}, started: time.Now(), rates: map[string]float64{}}
	if r.turns = r.Rounds; r.Rounds == 0 {
		r.Rounds, r.turns = usualRounds, usualTurns
	}
	if err := r.look(); err != nil {
		return nil, err
	}
	defer r.closeStands()
	for _, p := range chosen {
		r.res.Conditions.Parts = append(r.res.Conditions.Parts, p.name)
		r.say("%s: %s", p.name, p.what)
		if err := r.one(ctx, p); err != nil {
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
			r.res.Failed = append(r.res.Failed, p.name+": "+err.Error())
			r.say("%s FAILED: %v", p.name, err)
			r.closeStands()
		}
	}
	r.closeStands()
	return r.res, r.lookAgain()
}

// one runs a part on the servers that it needs, after ending those that it does not need.
func (r *runner) one(ctx context.Context, p part) (err error) {
	if p.stand != field {
		r.closeField()
	}
	if p.stand != laden {
		r.closeLaden()
	}
	switch {
	case p.stand == field && r.field == nil:
		err = r.startField(ctx)
	case p.stand == laden && r.laden == nil:
		err = r.startLaden(ctx)
	}
	if err != nil {
		return err
	}
	return p.run(r, ctx)
}

// check refuses unknown systems, a run without RaftKV, and delays that would not be added.
func (o *Options) check() error {
	others := append(slices.Clone(systems[1:]), peers.RedisWait, peers.Valkey)
	for _, name := range o.Without {
		if !slices.Contains(others, name) {
			return fmt.Errorf("%q cannot be left out, only some of %s", name, strings.Join(others, ","))
		}
	}
	for i, delay := range o.Delays {
		switch {
		case delay < 0 || delay > maxDelay:
			return fmt.Errorf("a delay must be from 0 to %s, not %s", maxDelay, delay)
		case slices.Contains(o.Delays[:i], delay):
			return fmt.Errorf("the delay %s is there twice", delay)
		case delay > 0 && len(o.Only) > 0 && !slices.Contains(o.Only, "disks"):
			return errors.New("only the part disks adds delays, and it is not among those to run")
		case delay > 0 && o.Slow == "":
			return errors.New("a delay needs a RaftKV that was built with the tag slowdisk")
		}
	}
	return nil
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

// say writes a line of progress.
func (r *runner) say(format string, args ...any) {
	took := time.Since(r.started).Round(time.Second)
	fmt.Fprintf(r.Out, "%6s  %s\n", took, fmt.Sprintf(format, args...))
}

// leaveOut notes what cannot run here.
func (r *runner) leaveOut(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	if !slices.Contains(r.res.LeftOut, line) {
		r.res.LeftOut = append(r.res.LeftOut, line)
		r.say("LEFT OUT: %s", line)
	}
}

// dir makes a new empty directory for a system's data.
func (r *runner) dir() (string, error) {
	r.dirs++
	dir := filepath.Join(r.Work, fmt.Sprint(r.dirs))
	return dir, os.Mkdir(dir, 0o700)
}

// start starts a system with a directory of its own, which discard removes. If the system's
// program is not installed, start notes this and returns nil.
func (r *runner) start(ctx context.Context, name string, trace bool) (peers.Server, error) {
	return r.startWith(ctx, name, with{trace: trace})
}

// with is what a system is started with besides its defaults.
type with struct {
	trace, tls     bool
	delay          time.Duration
	nodes, clients int
}

func (r *runner) startWith(ctx context.Context, name string, more with) (peers.Server, error) {
	if slices.Contains(r.Without, name) {
		r.leaveOut("%s: as asked", name)
		return nil, nil
	}
	dir, err := r.dir()
	if err != nil {
		return nil, err
	}
	opts := peers.Options{Dir: dir, Trace: more.trace, Delay: more.delay, Nodes: more.nodes, Clients: more.clients}
	if more.tls {
		opts.Certs = r.certs
	}
	switch name {
	case peers.RaftKV:
		if opts.Binary = r.RaftKV; more.delay > 0 {
			opts.Binary = r.Slow
		}
		return some(peers.StartRaftKV(ctx, opts))
	case peers.Echo:
		opts.Binary = r.Self
		return some(peers.StartEcho(ctx, opts))
	case peers.Etcd:
		if opts.Binary, err = peers.Find("etcd"); err != nil {
			r.leaveOut("etcd: %v", err)
			return nil, nil
		}
		return some(peers.StartEtcd(ctx, opts))
	}
	program := "redis-server"
	if name == peers.Valkey {
		program = "valkey-server"
	}
	if _, err := peers.Find(program); err != nil {
		r.leaveOut("%s: %v", name, err)
		return nil, nil
	}
	return some(peers.StartRedis(ctx, name, opts))
}

// some returns a server as an interface, which is nil if there is an error.
func some[S peers.Server](s S, err error) (peers.Server, error) {
	if err != nil {
		return nil, err
	}
	return s, nil
}

// discard ends systems and removes their data.
func (r *runner) discard(servers ...peers.Server) error {
	var errs []error
	for _, s := range servers {
		s.Close()
		errs = append(errs, os.RemoveAll(s.Dir()))
	}
	return errors.Join(errs...)
}

// closeStands ends what still runs.
func (r *runner) closeStands() {
	r.closeField()
	r.closeLaden()
}

// quiet waits until the servers are nearly idle, so that work left from the last load does not
// disturb the next measurement. After quietLimit it gives up and says so.
func (r *runner) quiet(ctx context.Context, servers ...peers.Server) error {
	const enough = 0.1
	look := min(r.Scale.Long, 500*time.Millisecond)
	var pids []int
	for _, s := range servers {
		pids = append(pids, s.PIDs()...)
	}
	for end := time.Now().Add(quietLimit); ; {
		busy, err := share(ctx, pids, look)
		if err != nil || busy < enough {
			return err
		}
		if time.Now().After(end) {
			r.say("the servers are still busy after %s: %.0f %% of a core", quietLimit, 100*busy)
			return nil
		}
	}
}

const quietLimit = 20 * time.Second

// share is how much of one core processes use over a time.
func share(ctx context.Context, pids []int, over time.Duration) (float64, error) {
	before, err := peers.UsageOf(pids)
	if err = errors.Join(err, pause(ctx, over)); err != nil {
		return 0, err
	}
	after, err := peers.UsageOf(pids)
	return after.Since(before).CPU.Seconds() / over.Seconds(), err
}
