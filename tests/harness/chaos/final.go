//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/harness/chaos/workload"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// maxFinalReads is how many times the nodes are read while they differ. TCP may still deliver a
// long-abandoned command between the reads of two nodes. Real divergence persists across reads.
const maxFinalReads = 3

// readAll reads every key from every node. The reads are part of the history, so the checkers catch
// lost writes and stale reads on any node. The last set of reads becomes the final states, which
// are compared with each other.
func (r *run) readAll() error {
	keys := r.rec.Keys()
	h := r.rec.History
	err := r.readNodes(keys)
	for i := 1; err == nil && i < maxFinalReads && check.Differ(h, h.Finals()); i++ {
		err = r.readNodes(keys)
	}
	return errors.Join(err, r.eachGroup(func(g *fleet.Fleet) error {
		return errors.Join(proc.Poll(r.settle, func() error { return r.compareKeys(g) }), r.compareDigests(g))
	}))
}

// readNodes reads keys from all nodes at once.
func (r *run) readNodes(keys map[string]check.Workload) error {
	errs := make([]error, len(r.groups[0].Members()))
	var reading sync.WaitGroup
	for i := range errs {
		reading.Go(func() { errs[i] = r.readReplica(i, keys) })
	}
	reading.Wait()
	return errors.Join(errs...)
}

// readReplica reads one copy of the keyspace, from the ith node of each group. Exactly one of these nodes
// must serve each key.
func (r *run) readReplica(i int, keys map[string]check.Workload) error {
	final := check.Final{}
	var names []string
	for _, g := range r.groups {
		n := g.Members()[i]
		names = append(names, n.Name)
		s := workload.NewSession(r.rec, r.places[n.Index], workload.Follower)
		defer s.Close()
		for _, key := range slices.Sorted(maps.Keys(keys)) {
			op := s.Do(context.Background(), check.Op{Workload: keys[key], Kind: workload.Reading(keys[key]), Key: key})
			switch _, served := final[key]; {
			case op.Outcome != check.OK:
				return fmt.Errorf("%s %s on %s: %s", op.Kind, key, n.Name, op.Error)
			case op.Node != n.Name: // redirected
			case served:
				return fmt.Errorf("two of %v serve %s", names, key)
			default:
				final[key] = op.Result
			}
		}
	}
	if len(final) < len(keys) {
		return fmt.Errorf("%v served only %d of %d keys", names, len(final), len(keys))
	}
	r.rec.History.SetFinal(strings.Join(names, "+"), final)
	return nil
}

// compareDigests makes the nodes compare their whole states at one log index, including times
// to live and versions, which no client sees.
func (r *run) compareDigests(group *fleet.Fleet) error {
	return proc.Poll(r.settle, func() error {
		leader, _ := group.Leader()
		if leader == nil {
			return errors.New("no leader")
		}
		ctx, cancel := context.WithTimeout(context.Background(), r.settle)
		defer cancel()
		reply, err := leader.Do(ctx, "RAFT.AUDIT")
		if err != nil {
			return fmt.Errorf("RAFT.AUDIT: %w", err)
		}
		top := pairs(reply)
		nodes, _ := top["nodes"].([]any)
		if len(nodes) != len(group.Members()) {
			return fmt.Errorf("RAFT.AUDIT: %d nodes: %v", len(nodes), reply)
		}
		for _, n := range nodes {
			if node := pairs(n); node["digest"] == nil || node["digest"] != top["digest"] {
				return fmt.Errorf("RAFT.AUDIT: %v at index %v: digest %v, not %v", node["id"], top["index"], node["digest"], top["digest"])
			}
		}
		return nil
	})
}

// pairs converts a RESP2 flat array to a map.
func pairs(reply any) map[string]any {
	list, _ := reply.([]any)
	out := map[string]any{}
	for i := 0; i+1 < len(list); i += 2 {
		if name, ok := list[i].(string); ok {
			out[name] = list[i+1]
		}
	}
	return out
}

// compareKeys compares the nodes' lists of keys, because a node may have a key that no client
// ever named. Keys that expire may disappear from one node a little earlier.
func (r *run) compareKeys(group *fleet.Fleet) error {
	var first []string
	for i, n := range group.Members() {
		keys, err := allKeys(n, r.settle)
		if err != nil {
			return fmt.Errorf("KEYS on %s: %w", n.Name, err)
		}
		if i == 0 {
			first = keys
		} else if !slices.Equal(first, keys) {
			return fmt.Errorf("%s and %s hold different keys: %d and %d, for example %s",
				group.Nodes[0].Name, n.Name, len(first), len(keys), difference(first, keys))
		}
	}
	return nil
}

func allKeys(n *fleet.Node, limit time.Duration) (keys []string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	reply, err := n.Do(ctx, "KEYS", "*")
	if err != nil {
		return nil, err
	}
	list, _ := reply.([]any)
	for _, k := range list {
		if key, ok := k.(string); ok && !expires(key) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys, nil
}

// expires reports whether a key belongs to a workload whose keys expire.
func expires(key string) bool {
	return slices.ContainsFunc([]check.Workload{check.TTL, check.Locks, check.Limits}, func(w check.Workload) bool {
		return strings.HasPrefix(key, string(w)+":")
	})
}

// difference returns a key that is in only one of two sorted lists.
func difference(a, b []string) string {
	for _, pair := range [][2][]string{{a, b}, {b, a}} {
		for _, key := range pair[0] {
			if _, found := slices.BinarySearch(pair[1], key); !found {
				return key
			}
		}
	}
	return ""
}

// The limits of checking.
const (
	perKeyTime = 20 * time.Second
	checkTime  = 10 * time.Minute
	// maxUndecided is the fraction of keys allowed to remain without a verdict.
	maxUndecided = 0.05
)

// evaluate checks the history and writes the reports.
func (r *run) evaluate() (*Result, error) {
	h := r.rec.History
	ctx, cancel := context.WithTimeout(context.Background(), checkTime)
	defer cancel()
	report := check.Check(ctx, h, perKeyTime)
	audit := check.Audit(h, h.Finals())
	if !report.OK() {
		r.violate("the history is not linearizable; see below")
	}
	if share := report.UndecidedShare(); share > maxUndecided {
		r.violate("%.1f %% of the keys got no verdict", 100*share)
	}
	if !audit.OK() {
		r.violate("the audit failed; see below")
	}
	for text, times := range r.rec.Unexplained() {
		r.violate("%d unexplained error replies: %s", times, text)
	}
	aborts, backups, moves := r.checkAborts(), r.checkBackups(), r.checkMoves()
	res := &Result{Violations: r.violations, Unknown: report.Unknown, Outages: r.outages, Places: r.usedPlaces()}
	res.Summary = check.TimelineText(h, h.Faults()) + "\n" + report.Summary() + "\n" + audit.String() + "\n" + r.faultSummary() + r.intruderSummary() + aborts + backups + moves + r.tieringSummary() + r.outages.String()
	var errs []error
	keep := func(file string, err error) {
		res.Files = append(res.Files, file)
		errs = append(errs, err)
	}
	keep(r.file(r.base()+".history"), h.WriteFile(r.file(r.base()+".history")))
	keep(r.write(r.base()+".svg", func(w io.Writer) error { return check.Timeline(h, h.Faults(), w) }))
	keep(r.write(r.base()+".log", func(w io.Writer) error {
		_, err := fmt.Fprintf(w, "%s\n%s\n%s", r.log.String(), res.Summary, strings.Join(res.Violations, "\n"))
		return err
	}))
	pictures, err := report.Save(r.file(r.base()))
	res.Files = append(res.Files, pictures...)
	return res, errors.Join(append(errs, err)...)
}

// checkAborts checks that each limit was hit, and returns a line for the summary.
func (r *run) checkAborts() string {
	if !r.lowLimits.Load() {
		return ""
	}
	summary, err := check.Aborts(r.rec.History.Ops(), workload.LimitNames())
	if err != nil {
		r.violate("%v", err)
	}
	return summary
}

// faultSummary describes the injected faults and the recovery times.
func (r *run) faultSummary() string {
	var b strings.Builder
	kinds := make([]string, 0, len(r.faults))
	total := 0
	for kind, times := range r.faults {
		kinds = append(kinds, fmt.Sprintf("%s %d", kind, times))
		total += times
	}
	slices.Sort(kinds)
	fmt.Fprintf(&b, "faults: %d injected, %d skipped: %s\n", total, r.skipped, strings.Join(kinds, ", "))
	slices.SortFunc(r.recoveries, func(a, b unavailability) int { return int(b.took - a.took) })
	if len(r.recoveries) > 0 {
		fmt.Fprintf(&b, "service recovered after each of %d heals; longest %s, after %s; median %s\n", len(r.recoveries),
			r.recoveries[0].took.Round(time.Millisecond), r.recoveries[0].step, r.recoveries[len(r.recoveries)/2].took.Round(time.Millisecond))
	}
	return b.String()
}
