//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"syscall"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/ann"
	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// The goals of the "search" part.
const (
	minVersusVectorSets = 1.0
	minVersusHnswlib    = 0.7
	maxVersusRawVectors = 1.3
	maxRestartWithIndex = 2.0
	maxSelectiveGrowth  = 2.0
)

// The engines of the "search" part, besides the servers.
const (
	hnswlib   = "hnswlib"
	inProcess = "in process"
)

// selectiveMatches is the number of documents that a selective query finds.
const selectiveMatches = 10

// search measures vector search and selective queries on a lone node.
func (r *runner) search(ctx context.Context) error {
	for _, shape := range [][2]int{{r.Scale.Million / 5, 128}, {r.Scale.Million / 10, 768}} {
		v := &vectorRun{runner: r, data: ann.Clustered(shape[0], min(shape[0]/10, 1000), shape[1])}
		if err := v.run(ctx); err != nil {
			return fmt.Errorf("%d dimensions: %w", shape[1], err)
		}
	}
	return r.selectiveQueries(ctx)
}

// vectorRun compares the engines on one data set.
type vectorRun struct {
	*runner
	data    *ann.Dataset
	engines []*namedEngine
}

type namedEngine struct {
	ann.Engine
	name string
	ef   int // that reaches the recall
}

func (v *vectorRun) run(ctx context.Context) (err error) {
	dir, err := v.dir()
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	reference, err := ann.StartHnswlib(ctx, dir, v.data)
	if err != nil {
		return err
	}
	defer reference.Close()
	exact, err := reference.Exact()
	if err != nil {
		return err
	}
	library := &ann.Library{Data: v.data}
	v.engines = []*namedEngine{{Engine: reference, name: hnswlib}, {Engine: library, name: inProcess}}
	var raftkv *ann.Server
	for _, system := range []string{peers.RaftKV, peers.Redis8} {
		s, startErr := v.start(ctx, system, startOptions{nodes: 1})
		if startErr != nil {
			return startErr
		} else if s == nil {
			continue
		}
		defer func() { err = errors.Join(err, v.discard(s)) }()
		server := &ann.Server{Server: s, Data: v.data, AwaitIdle: v.awaitIndexed}
		if v.engines = append(v.engines, &namedEngine{Engine: server, name: system}); system == peers.RaftKV {
			raftkv = server
		}
	}
	if err := v.build(ctx, exact); err != nil {
		return err
	}
	v.record(Comparison{What: "bytes per vector of the index alone"}, inProcess, 0, float64(library.Bytes())/float64(len(v.data.Vectors)))
	if err := v.queries(ctx); err != nil {
		return err
	}
	return v.restarts(ctx, raftkv)
}

// record stores an engine's figure. The table has columns only for servers, so the other engines get rows.
func (v *vectorRun) record(row Comparison, engine string, round int, value float64) {
	row.Table = fmt.Sprintf("%d vectors of %d dimensions, at a recall@%d of %g", len(v.data.Vectors), v.data.Dim, ann.K, ann.MinRecall)
	if engine == hnswlib || engine == inProcess {
		row.What, engine = row.What+", "+engine, peers.RaftKV
	}
	row.Absolute = true
	v.res.record(row, engine, round, value)
}

// build fills each engine once, and finds its EF.
func (v *vectorRun) build(ctx context.Context, exact []int) error {
	rates := map[string]float64{}
	for _, e := range v.engines {
		cpu, err := v.buildOne(ctx, e)
		var recall float64
		if err == nil {
			e.ef, recall, err = ann.Calibrate(ctx, e, exact)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", e.name, err)
		}
		rates[e.name] = float64(len(v.data.Vectors)) / cpu.Seconds()
		v.logf("  %d dimensions, %s: %.0f vectors per CPU second, EF %d", v.data.Dim, e.name, rates[e.name], e.ef)
		v.record(Comparison{What: "EF"}, e.name, 0, float64(e.ef))
		v.record(Comparison{What: "recall at that EF, %", Higher: true}, e.name, 0, 100*recall)
		v.record(Comparison{What: "vectors added per CPU second", Higher: true}, e.name, 0, rates[e.name])
	}
	row := Comparison{What: "build rate of the server relative to hnswlib", Higher: true, Goal: minVersusHnswlib}
	v.record(row, peers.RaftKV, 0, rates[peers.RaftKV]/rates[hnswlib])
	return nil
}

// buildOne also records the memory of a server.
func (v *vectorRun) buildOne(ctx context.Context, e *namedEngine) (time.Duration, error) {
	s, isServer := e.Engine.(*ann.Server)
	if !isServer {
		return e.Build(ctx)
	}
	addr, err := s.Addr(ctx)
	if err != nil {
		return 0, err
	}
	empty, err := v.purgedMemory(ctx, s.Server, addr)
	if err != nil {
		return 0, err
	}
	cpu, err := e.Build(ctx)
	for i := 0; i < 2 && err == nil; i++ { // memory is released only after the files are written
		err = v.settle(ctx, s)
	}
	if err != nil {
		return 0, err
	}
	return cpu, v.recordMemory(ctx, s, addr, empty)
}

// recordMemory records what a server at rest takes beyond the empty one. The goal is relative to the vectors and
// their links at level 0.
func (v *vectorRun) recordMemory(ctx context.Context, s *ann.Server, addr string, empty int64) error {
	full, err := largest(s)
	if err != nil {
		return err
	}
	n := float64(len(v.data.Vectors))
	each, raw := float64(max(full-empty, 1))/n, float64(4*(v.data.Dim+2*ann.M))
	v.record(Comparison{What: "resident memory relative to vectors and links", Goal: maxVersusRawVectors}, s.Name(), 0, each/raw)
	v.record(Comparison{What: "resident bytes per vector"}, s.Name(), 0, each)
	if s.Name() != peers.RaftKV {
		return nil
	}
	bytes, err := infoNumber(ctx, addr, "search", "search_used_memory_indexes")
	v.record(Comparison{What: "bytes per vector that the index reports"}, s.Name(), 0, bytes/n)
	return err
}

func (v *vectorRun) queries(ctx context.Context) error {
	for round := range v.turns {
		rates := map[string]float64{}
		for _, e := range inTurn(v.engines, round) {
			_, cpu, err := e.Search(ctx, e.ef)
			if err != nil {
				return fmt.Errorf("%s: %w", e.name, err)
			}
			rates[e.name] = float64(len(v.data.Queries)) / cpu.Seconds()
			v.record(Comparison{What: "queries per CPU second", Higher: true}, e.name, round, rates[e.name])
		}
		row := Comparison{What: "query rate relative to hnswlib", Higher: true, Goal: minVersusHnswlib}
		v.record(row, inProcess, round, rates[inProcess]/rates[hnswlib])
		if rates[peers.Redis8] > 0 {
			row.What, row.Goal = "query rate relative to Redis 8.8", minVersusVectorSets
			v.record(row, peers.RaftKV, round, rates[peers.RaftKV]/rates[peers.Redis8])
		}
	}
	return nil
}

// restarts compares restarts from a snapshot, first with the index and then without it.
func (v *vectorRun) restarts(ctx context.Context, s *ann.Server) error {
	node := s.Server.(*peers.Raft)
	var withIndex []float64
	for _, probe := range [][]any{s.Query(0, ann.K), {"HGET", "0", "v"}} {
		what := "restart with the index"
		if len(withIndex) > 0 {
			what = "restart without an index"
			if _, err := peers.Do(ctx, node.Addrs()[0], "FT.DROPINDEX", ann.IndexName); err != nil {
				return err
			}
		}
		if err := node.Snapshot(ctx); err != nil {
			return err
		}
		for round := range v.Rounds {
			seconds, cpu, err := v.restart(ctx, node, probe)
			if err != nil {
				return fmt.Errorf("%s: %w", what, err)
			}
			v.record(Comparison{What: what + ", seconds until the first reply"}, peers.RaftKV, round, seconds)
			v.record(Comparison{What: what + ", CPU seconds until idle"}, peers.RaftKV, round, cpu.Seconds())
			if len(withIndex) < v.Rounds {
				withIndex = append(withIndex, seconds)
			} else {
				v.record(Comparison{What: "restart relative to that without an index", Goal: maxRestartWithIndex}, peers.RaftKV, round, withIndex[round]/seconds)
			}
		}
	}
	return nil
}

// restart stops a lone node gracefully and starts it. It returns the time from the start until the probe
// succeeds, and the CPU time until the node is idle, which would reveal a rebuilt graph.
func (r *runner) restart(ctx context.Context, node *peers.Raft, probe []any) (seconds float64, cpu time.Duration, err error) {
	exited := node.Signal(0, syscall.SIGTERM)
	if exited == nil {
		return 0, 0, node.Exited()
	}
	select {
	case <-exited:
	case <-ctx.Done():
		return 0, 0, ctx.Err()
	}
	start := time.Now()
	if err := node.Launch(0); err != nil {
		return 0, 0, err
	}
	err = proc.Poll(coldStartTimeout, func() error {
		if ctx.Err() != nil {
			return nil
		}
		_, err := peers.Do(ctx, node.Addrs()[0], probe...)
		return err
	})
	seconds = time.Since(start).Seconds()
	if err = errors.Join(err, r.awaitIndexed(ctx, node)); err != nil {
		return 0, 0, err
	}
	used, err := peers.UsageOf(node.PIDs())
	return seconds, used.CPU, err
}

// awaitIndexed is like awaitIdle without its timeout, because linking a graph takes minutes.
func (r *runner) awaitIndexed(ctx context.Context, s peers.Server) error {
	for {
		if busy, err := cpuShare(ctx, s.PIDs(), min(r.Scale.Long, 500*time.Millisecond)); err != nil || busy < 0.05 {
			return err
		}
	}
}

// selectiveQueries compares the cost of the same queries on two nodes, of which one has ten times the documents.
func (r *runner) selectiveQueries(ctx context.Context) (err error) {
	sizes := []int{r.Scale.Million / 10, r.Scale.Million}
	var nodes []peers.Server
	defer func() { err = errors.Join(err, r.discard(nodes...)) }()
	for _, size := range sizes {
		s, err := r.start(ctx, peers.RaftKV, startOptions{nodes: 1})
		if err != nil {
			return err
		}
		nodes = append(nodes, s)
		if err := errors.Join(loadDocuments(ctx, s, size), r.awaitIndexed(ctx, s)); err != nil {
			return err
		}
	}
	for round := range r.turns {
		for _, kind := range []string{"tag", "range"} {
			row := Comparison{Table: fmt.Sprintf("Queries that match %d documents", selectiveMatches), Absolute: true}
			var costs [2]float64
			for _, i := range inTurn([]int{0, 1}, round) {
				if costs[i], err = selectiveCost(ctx, nodes[i], kind, sizes[i]/selectiveMatches); err != nil {
					return err
				}
				row.What = fmt.Sprintf("%s, CPU µs with %d documents", kind, sizes[i])
				r.res.record(row, peers.RaftKV, round, costs[i])
			}
			row.What, row.Goal = kind+", growth", maxSelectiveGrowth
			r.res.record(row, peers.RaftKV, round, costs[1]/costs[0])
		}
	}
	return nil
}

// loadDocuments stores documents in groups of selectiveMatches, whose members are far apart in the order
// of insertion, and share a tag and the integer part of a number.
func loadDocuments(ctx context.Context, s peers.Server, n int) error {
	addr, err := s.Addr(ctx)
	if err != nil {
		return err
	}
	groups := n / selectiveMatches
	return load.Feed(ctx, addr, 0, func(yield func([]string) bool) {
		more := yield([]string{"FT.CREATE", "documents", "SCHEMA", "tag", "TAG", "number", "NUMERIC"})
		for i := 0; i < n && more; i++ {
			more = yield([]string{"HSET", "doc:" + strconv.Itoa(i), "tag", fmt.Sprint("t", i%groups), "number", fmt.Sprintf("%d.%d", i%groups, i/groups)})
		}
	})
}

// selectiveCost returns the CPU microseconds of a query for a group.
func selectiveCost(ctx context.Context, s peers.Server, kind string, groups int) (float64, error) {
	queries := make([][]any, 2000)
	for i := range queries {
		group := i * 7919 % groups
		text := fmt.Sprintf("@number:[%d (%d]", group, group+1)
		if kind == "tag" {
			text = fmt.Sprintf("@tag:{t%d}", group)
		}
		queries[i] = []any{"FT.SEARCH", "documents", text}
	}
	replies, cpu, err := ann.Pipeline(ctx, s, queries)
	for i, reply := range replies {
		if reply[0] != int64(selectiveMatches) {
			return 0, fmt.Errorf("%s matches %v documents, want %d", queries[i][2], reply[0], selectiveMatches)
		}
	}
	return cpu.Seconds() * 1e6 / float64(len(queries)), err
}
