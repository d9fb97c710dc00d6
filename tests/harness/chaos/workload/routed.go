//go:build linux

package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// This file has the work that needs a routing port, and cross-slot split.

const (
	// maxPipeline is the number of requests in the longest pipeline.
	maxPipeline = 12
	// pipelineSlots is the number of slots that a connection uses. With few, a pipeline has several requests for each.
	pipelineSlots = 3
	// censusDB holds censusKeys keys, and no others.
	censusDB, censusKeys = 1, 3 * Slots
)

// split reads or writes registers in several slots with one command. The history has an operation for each key.
func (w *worker) split(ctx context.Context, dice int, keys []string) {
	slices.Sort(keys)
	r, call := w.splitRequest(dice < 50, slices.Compact(keys)), w.rec.History.Now()
	a := w.caller.call(ctx, false, list(r.commands[0]))
	w.finishAll(r, w.workload, call, &a)
}

// A compound is a request with an operation for each result in its last reply.
type compound struct {
	commands [][]string
	ops      []check.Op
}

func (s *Session) splitRequest(reads bool, keys []string) (r compound) {
	get, set := []string{"MGET"}, []string{"MSET"}
	for _, key := range keys {
		op := check.Op{Kind: check.Get, Key: key}
		if !reads {
			op.Kind, op.Arg = check.Set, s.Token()
		}
		get, set, r.ops = append(get, key), append(set, key, op.Arg), append(r.ops, op)
	}
	if r.commands = [][]string{set}; reads {
		r.commands[0] = get
	}
	return r
}

// finishAll records the operations of r.
func (s *Session) finishAll(r compound, w check.Workload, call int64, a *answer) {
	for i, op := range r.ops {
		op.Workload, op.Call = w, call
		s.finish(op, a, func() check.Value {
			if results, several := a.last().([]any); several {
				return value(results[i])
			}
			return value(a.last())
		})
	}
}

// A routedClient is one connection to a routing port.
type routedClient struct {
	*Session
	wire *wire
	rnd  *rand.Rand
	pace time.Duration
}

// startRouted starts a client of check.Pipelines or check.Census at each routing port.
func (c *Pool) startRouted(ctx context.Context, w check.Workload) {
	for side, p := range c.opts.Places {
		if !p.Sharded || p.Forward == "" {
			continue
		}
		r := &routedClient{rnd: rand.New(rand.NewPCG(c.opts.Seed, ^uint64(side))), pace: c.opts.Pace}
		work := r.sendPipelines
		if w == check.Census {
			work = r.takeCensus
		}
		c.working.Go(func() {
			for ; ctx.Err() == nil; pause(ctx, pingInterval) {
				var err error
				if r.wire, err = openWire(ctx, p, Forwarded); err == nil {
					r.Session = NewSession(c.rec, p, Forwarded)
					work(ctx)
					r.wire.close()
				}
			}
		})
	}
}

// sendPipelines uses new keys until ctx is done or a write has an unknown outcome.
func (r *routedClient) sendPipelines(ctx context.Context) {
	var keys []string
	for _, slot := range r.rnd.Perm(Slots)[:pipelineSlots] {
		keys = append(keys, fmt.Sprint(check.Pipelines, ":", Tag(slot), r.id))
	}
	for ctx.Err() == nil && r.pipeline(context.WithoutCancel(ctx), keys) {
		pause(ctx, time.Duration(r.rnd.Int64N(int64(2*r.pace))))
	}
}

// pipeline sends random requests, and reports whether all their outcomes are known. It splits its bytes anywhere, so the
// node may get the rest while it runs the first part.
func (r *routedClient) pipeline(ctx context.Context, keys []string) (known bool) {
	requests, text := make([]compound, 1+r.rnd.IntN(maxPipeline)), ""
	for i := range requests {
		requests[i] = r.randomRequest(keys)
		for _, args := range requests[i].commands {
			text += respclient.Encode(args...)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	call, cut := r.rec.History.Now(), r.rnd.IntN(len(text))
	_, _ = r.wire.conn.Send(text[:cut]), r.wire.conn.Send(text[cut:]) // the replies fail too
	known = true
	for _, request := range requests {
		var a answer
		for range request.commands { // the last decides, because an error makes EXEC fail
			reply, err := r.wire.next(ctx)
			if a = (answer{replies: []any{reply}, outcome: check.OK, err: err}); err != nil {
				a.outcome = r.caller.place.outcome(err, true)
			}
			if err != nil && reply == nil { // later replies would be out of step
				r.wire.close()
			}
		}
		a.node, known = r.node(), known && a.outcome != check.Unknown
		r.finishAll(request, check.Pipelines, call, &a)
	}
	return known
}

func (r *routedClient) node() string { return r.caller.place.Names[r.caller.place.Own] }

func (r *routedClient) randomRequest(keys []string) compound {
	r.rnd.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
	several, key, token := slices.Clone(keys[:2+r.rnd.IntN(len(keys)-1)]), keys[0], r.Token()
	appends := []check.Op{{Kind: check.Append, Key: key, Arg: token}}
	switch dice := r.rnd.IntN(100); {
	case dice < 45:
		return compound{[][]string{{"APPEND", key, token}}, appends}
	case dice < 55:
		return compound{[][]string{{"MULTI"}, {"APPEND", key, token}, {"EXEC"}}, appends}
	case dice < 65:
		return compound{[][]string{{"EVAL", transaction, "1", key, token}}, appends}
	case dice < 88:
		return compound{[][]string{{"GET", key}}, []check.Op{{Kind: check.Get, Key: key}}}
	case dice < 96:
		return r.splitRequest(dice < 92, several)
	}
	op := check.Op{Kind: []check.Kind{check.Del, check.Exists}[r.rnd.IntN(2)], Keys: several}
	return compound{[][]string{append([]string{string(op.Kind)}, several...)}, []check.Op{op}}
}

// takeCensus creates the keys of censusDB, and then lists and counts them until ctx is done or a command fails.
func (r *routedClient) takeCensus(ctx context.Context) {
	const slowdown = 8 // KEYS and DBSIZE may delay moves
	keys, fill := make([]string, censusKeys), []string{"MSET"}
	for i := range keys {
		keys[i] = fmt.Sprint(check.Census, ":", Tag(i), i)
		fill = append(fill, keys[i], "")
	}
	a, _ := r.wire.exchange(ctx, [][]string{{"SELECT", strconv.Itoa(censusDB)}})
	if a.err == nil {
		a, _ = r.wire.exchange(ctx, [][]string{fill})
	}
	for r.note(a.err); a.err == nil && ctx.Err() == nil; pause(ctx, time.Duration(r.rnd.Int64N(int64(2*slowdown*r.pace)))) {
		kind := []check.Kind{check.Scan, check.AllKeys, check.DBSize}[r.rnd.IntN(3)]
		op := check.Op{Workload: check.Census, Kind: kind, Keys: keys, Call: r.rec.History.Now()}
		var found []string
		switch kind {
		case check.Scan:
			a, found = r.scan(ctx)
		case check.AllKeys:
			a, _ = r.wire.exchange(ctx, [][]string{{"KEYS", "*"}})
			found = texts(a.replies)
		default:
			a, _ = r.wire.exchange(ctx, [][]string{{"DBSIZE"}})
		}
		a.node = r.node()
		r.finish(op, &a, func() check.Value { return check.Value{Int: value(a.last()).Int, List: found} })
	}
}

// scan iterates in small pages, slowly enough for slots to move in between.
func (r *routedClient) scan(ctx context.Context) (a answer, found []string) {
	for cursor := "0"; ; pause(ctx, r.pace/4) {
		if a, _ = r.wire.exchange(ctx, [][]string{{"SCAN", cursor, "COUNT", strconv.Itoa(1 + r.rnd.IntN(8))}}); a.err != nil {
			return a, nil
		}
		page := texts(a.last())
		if cursor, found = page[0], append(found, page[1:]...); cursor == "0" {
			return a, found
		}
	}
}
