//go:build linux

package storm

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/internal/cgroup"
)

const (
	// An overlay's loads end by wall time, because faults reset the nodes' CPU times.
	overlayFillTime, overlaySweepTime = 30 * time.Second, 3 * time.Second
	sweepsPerRound                    = 4
	// requestTimeout bounds an overlay's own requests, whose node a fault may hit.
	requestTimeout = 5 * time.Second
)

// An Overlay runs the storm's loads on a cluster that has other clients and faults. It changes only its own keys and
// indexes. Only Warm may be called during Run.
type Overlay struct {
	seed   uint64
	limit  int
	nodes  []*node
	groups []*fleet.Fleet
	logf   func(format string, args ...any)

	warm atomic.Bool

	loads, requests, refused int
	peak                     int64 // the largest resident size of any node
}

// NewOverlay draws a memory limit, which applies to each server from its next start. The caller must close the Overlay,
// even after an error.
func NewOverlay(seed uint64, servers []*fleet.Node, groups []*fleet.Fleet, logf func(string, ...any)) (*Overlay, error) {
	o := &Overlay{seed: seed, limit: drawLimit(rand.New(rand.NewPCG(seed, 0))), groups: groups, logf: logf}
	enforced := cgroup.FallbackWarning() == ""
	for _, server := range servers {
		n, err := newNode(server, nodeSettings{limit: o.limit}, enforced)
		if err != nil {
			return o, err
		}
		o.nodes = append(o.nodes, n)
	}
	return o, nil
}

// Run repeats rounds until ctx is done, and then deletes its keys and indexes. It returns an error if the cluster does
// not allow that in time.
func (o *Overlay) Run(ctx context.Context) error {
	defer o.warm.Store(true)
	for round := uint64(1); ctx.Err() == nil; round++ {
		phases, err := o.drawRound(round)
		if err != nil {
			return err
		}
		o.runRound(ctx, phases)
		o.warm.Store(true)
		if err := await(context.WithoutCancel(ctx), func() error { return o.remove(phases[0].data) }); err != nil {
			return fmt.Errorf("the deletion of the keys: %w", err)
		}
	}
	return nil
}

// Warm reports whether Run has finished the loads of its first round, or has returned.
func (o *Overlay) Warm() bool { return o.warm.Load() }

// drawRound returns a phase that writes a data set, and phases that sweep over it. All keys of a round are in one slot,
// so that one leader accepts them even without routers.
func (o *Overlay) drawRound(round uint64) ([]phase, error) {
	r, settings := rand.New(rand.NewPCG(o.seed, round)), nodeSettings{limit: o.limit}
	s := &Scenario{groups: 1, voters: len(o.groups[0].Nodes), settings: settings, last: settings}
	d := s.drawDatasets(r)[0]
	percent := oneOf(r, 40, 150)
	if round == 1 { // large strings and hashes fill the memory quickly even on a busy machine
		d.shape, d.size, d.elements, percent = oneOf(r, shapes[:2]...), 900_000, 8, 150
	}
	d.tag, d.keys = oneOf(r, tags[:]...), o.limit*percent/100/d.size/len(tags)*len(tags)
	phases := []phase{s.fillPhase(d)}
	indexed := d.shape.schema != "" && r.IntN(3) > 0
	phases[0].index = indexed
	for range sweepsPerRound {
		p := s.drawSweep(r, d)
		p.state, p.shared = steady, true
		if err := p.drawCalls(rand.New(rand.NewPCG(r.Uint64(), 0)), indexed, true); err != nil {
			return nil, err
		}
		phases = append(phases, p)
	}
	return phases, nil
}

// runRound runs phases on one data set. After each phase it deletes keys while the cluster is full, so that the other
// clients' writes are refused only for seconds.
func (o *Overlay) runRound(ctx context.Context, phases []phase) {
	d := phases[0].data
	keys := d.keys
	for _, p := range phases {
		var group *fleet.Fleet
		var leader *fleet.Node
		if await(ctx, func() (err error) { group, leader, err = o.owner(d); return err }) != nil {
			return // the other clients report an outage
		}
		if p.index {
			_, _ = ask(leader, d.indexCreation()...) // a fault may prevent it
		}
		target, addr := o.endpoint(&p, group, leader)
		l := &load{phase: &p, keys: keys, outcomes: map[string]int{}}
		o.runLoad(ctx, l, target, addr)
		if p.fills {
			keys = l.writtenKeys()
		}
		for kept := 0; keys > 0 && isFull(leader, d); keys = kept {
			kept = keys * 3 / 4 / len(tags) * len(tags)
			call := []string{"DEL"}
			for i := kept; i < keys; i++ {
				call = append(call, d.key(i))
			}
			_, _ = ask(leader, call...) // remove deletes what is left
		}
		if keys == 0 {
			return
		}
	}
}

// runLoad runs a load at an address of target.
func (o *Overlay) runLoad(ctx context.Context, l *load, target *fleet.Node, addr string) {
	l.password = target.Password()
	l.requests = l.templates()
	l.dial = func(ctx context.Context) (net.Conn, error) { return target.Dial(ctx, addr) }
	timeout := overlaySweepTime
	if l.fills {
		timeout = overlayFillTime
	} else if l.hot {
		l.keys = len(tags)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	o.logf("storm at %s: %s", target.Name, l.phase)
	l.run(ctx)
	o.logf("storm at %s: %s", target.Name, l.summary())
	o.loads++
	for outcome, times := range l.outcomes {
		if o.requests += times; strings.HasPrefix(outcome, `"OOM`) {
			o.refused += times
		}
	}
	for _, n := range o.nodes {
		peak, _ := n.PeakMemory() // 0 if it is down
		o.peak = max(o.peak, peak)
	}
}

// endpoint returns the node and the address for a phase's route. Without forwarding ports, toFollower is the leader.
func (o *Overlay) endpoint(p *phase, group *fleet.Fleet, leader *fleet.Node) (*fleet.Node, string) {
	member := group.Nodes[p.pick%len(group.Nodes)]
	switch {
	case p.route == toReplica:
		return member, member.RESPAddr()
	case p.route == toHTTP:
		return member, member.HTTPAddr()
	case p.route == toFollower && leader.Forwards():
		n := o.groups[p.pick%len(o.groups)].Nodes[p.pick%len(group.Nodes)]
		return n, n.ForwardAddr()
	}
	return leader, leader.RESPAddr()
}

// owner returns the group that serves a data set, and its leader.
func (o *Overlay) owner(d dataset) (*fleet.Fleet, *fleet.Node, error) {
	err := errors.New("no leader")
	for _, g := range o.groups {
		if leader, _ := g.Leader(); leader != nil {
			if _, err = ask(leader, "EXISTS", d.key(0)); err == nil {
				return g, leader, nil
			}
		}
	}
	return nil, nil, err
}

// isFull reports whether a leader refuses 1 MiB for lack of memory.
func isFull(leader *fleet.Node, d dataset) bool {
	_, err := ask(leader, "SETRANGE", d.key(d.keys), fmt.Sprint(mib), "x")
	_, _ = ask(leader, "DEL", d.key(d.keys)) // remove deletes what is left
	return redis.HasErrorPrefix(err, "OOM")
}

// ownKey matches the keys of data sets, and what an amplification makes of keyPlaceholder.
var ownKey = regexp.MustCompile(`d\d:\{[ab]\}|THE|NEXT|KEY0`)

// remove deletes the index of a data set and the overlay's keys. It returns nil once it finds none of them.
func (o *Overlay) remove(d dataset) error {
	var errs []error
	for _, g := range o.groups {
		leader, _ := g.Leader()
		if leader == nil {
			return errors.New("no leader")
		}
		errs = append(errs, removeKeys(leader))
		if indexes, err := ask(leader, "FT._LIST"); err != nil || strings.Contains(fmt.Sprint(indexes), d.indexName()) {
			_, err = ask(leader, "FT.DROPINDEX", d.indexName())
			errs = append(errs, errors.Join(fmt.Errorf("%s may still have the index", leader.Name), err))
		}
	}
	return errors.Join(errs...)
}

// removeKeys deletes the overlay's keys in a leader's group, and returns an error if there were any.
func removeKeys(leader *fleet.Node) (found error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*requestTimeout)
	defer cancel()
	client := leader.Client()
	defer client.Close()
	for cursor := uint64(0); ; {
		keys, next, err := client.Scan(ctx, cursor, "", 1000).Result()
		if err != nil {
			return fmt.Errorf("SCAN at %s: %w", leader.Name, err)
		}
		deletions := client.Pipeline()
		for _, key := range slices.DeleteFunc(keys, func(key string) bool { return !ownKey.MatchString(key) }) {
			deletions.Del(ctx, key)
			found = fmt.Errorf("%s still had %.40q", leader.Name, key)
		}
		if _, err := deletions.Exec(ctx); err != nil {
			return fmt.Errorf("DEL at %s: %w", leader.Name, err)
		}
		if cursor = next; cursor == 0 {
			return found
		}
	}
}

func ask(n *fleet.Node, words ...string) (any, error) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	return n.Do(ctx, arguments(words)...)
}

// Check returns an error if a node has exceeded its memory limit, or if the loads have sent nothing.
func (o *Overlay) Check() (err error) {
	for _, n := range o.nodes {
		err = errors.Join(err, n.checkLimit())
	}
	if o.requests == 0 {
		err = errors.Join(err, errors.New("no request was sent"))
	}
	return err
}

// String summarizes the loads so far.
func (o *Overlay) String() string {
	return fmt.Sprintf("%d loads sent %d requests, of which %d got OOM; peak RSS %d of %d MiB%s", o.loads, o.requests, o.refused,
		o.peak/mib, o.limit/mib, when(o.nodes[0].cgroup == nil, ", only GOMEMLIMIT"))
}

// Close kills the servers and removes their cgroups.
func (o *Overlay) Close() (err error) {
	for _, n := range o.nodes {
		err = errors.Join(err, n.close())
	}
	return err
}
