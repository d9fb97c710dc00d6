//go:build linux

// Package workload implements the clients of a chaos run. Each client sits on one side of the
// network, runs one workload on shared keys, and records its requests and their outcomes. It never
// retries a command that may have been applied, except with RAFT.ONCE or an idempotency key. The package
// neither injects faults nor checks histories.
package workload

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
)

// Tally counts the outcomes of a workload.
type Tally struct{ OK, Failed, Unknown int }

// Recorder collects the operations of all clients.
type Recorder struct {
	History *check.History

	clients atomic.Int64
	samples atomic.Int64 // sent to all time series

	mu          sync.Mutex
	tallies     map[check.Workload]Tally  // guarded by mu
	unexplained map[string]int            // guarded by mu; error replies that no fault explains
	keys        map[string]check.Workload // guarded by mu
	used        map[string]int64          // guarded by mu; when each key's last operation returned
	items       map[string][]string       // guarded by mu; the tokens sent to each Bloom filter, in order
}

// NewRecorder returns a Recorder that writes to h.
func NewRecorder(h *check.History) *Recorder {
	return &Recorder{
		History: h, tallies: map[check.Workload]Tally{}, unexplained: map[string]int{}, keys: map[string]check.Workload{},
		used: map[string]int64{}, items: map[string][]string{},
	}
}

func (r *Recorder) record(op check.Op) {
	r.History.Record(op)
	r.mu.Lock()
	defer r.mu.Unlock()
	t := r.tallies[op.Workload]
	switch op.Outcome {
	case check.OK:
		t.OK++
	case check.Failed:
		t.Failed++
	default:
		t.Unknown++
	}
	r.tallies[op.Workload] = t
	for _, key := range op.Stored() {
		r.keys[key], r.used[key] = op.Workload, max(r.used[key], op.Return)
	}
}

// Tallies returns the outcomes so far, by workload.
func (r *Recorder) Tallies() map[check.Workload]Tally {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := make(map[check.Workload]Tally, len(r.tallies))
	for w, t := range r.tallies {
		out[w] = t
	}
	return out
}

// Keys returns the keys of all operations so far, with their workloads.
func (r *Recorder) Keys() map[string]check.Workload {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := make(map[string]check.Workload, len(r.keys))
	for k, w := range r.keys {
		out[k] = w
	}
	return out
}

// Unexplained returns the error replies that no fault explains, with their counts.
func (r *Recorder) Unexplained() map[string]int {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := make(map[string]int, len(r.unexplained))
	for text, times := range r.unexplained {
		out[text] = times
	}
	return out
}

// unexplained reports whether no fault can explain err. Every node in a run can forward, so a
// forwarded client must never be redirected, and neither must a command over HTTP.
func unexplained(err error, mode Mode) bool {
	_, moved := movedTo(err)
	return moved && (mode == Forwarded || mode == commandsOverHTTP) || unexpected(err)
}

// note records err if it is unexplained.
func (r *Recorder) note(err error, p Place, mode Mode) {
	if !unexplained(err, mode) || p.ExpectsOOM(err) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unexplained[err.Error()+", to a "+string(mode)+" client next to "+p.Names[p.Own]]++
}

// Session is one client. It runs one operation at a time.
type Session struct {
	rec    *Recorder
	id     int
	caller *caller
	tokens int
	loaded map[string]bool // scripts
}

// NewSession returns a client at a place.
func NewSession(rec *Recorder, p Place, mode Mode) *Session {
	return &Session{rec: rec, id: int(rec.clients.Add(1)), caller: newCaller(p, mode), loaded: map[string]bool{}}
}

// NewWaitingSession returns a client of the forwarding port or the HTTP port at p. Its timeouts are longer than the
// server's, so it gets the server's answer where other clients would give up.
func NewWaitingSession(rec *Recorder, p Place, overHTTP bool) *Session {
	s := NewSession(rec, p, Forwarded)
	s.caller.extra, s.caller.overHTTP = extraWait, overHTTP
	return s
}

// Close closes the client's connections.
func (s *Session) Close() { s.caller.close() }

func (s *Session) note(err error) { s.rec.note(err, s.caller.place, s.caller.currentMode()) }

// routed reports whether the client's node passes its commands to other groups.
func (s *Session) routed() bool { return s.caller.currentMode() == Forwarded && s.caller.place.Sharded }

// Token returns a unique value. All tokens have the same length.
func (s *Session) Token() string {
	s.tokens++
	return "c" + pad(s.id, 5) + "." + pad(s.tokens, 6) + ";"
}

func pad(n, width int) string {
	text := strconv.Itoa(n)
	for len(text) < width {
		text = "0" + text
	}
	return text
}

// anywhere lists the kinds that any node can serve. A READONLY client sends them to its own side's
// node.
var anywhere = []check.Kind{check.Get, check.Exists, check.PTTL, check.LRange, check.State, check.Tail, check.Publish, check.Find}

// Do runs an operation of one command, records it and returns it with its outcome.
func (s *Session) Do(ctx context.Context, op check.Op) check.Op {
	op.Call = s.rec.History.Now()
	r := s.request(&op)
	a := s.caller.call(ctx, slices.Contains(anywhere, op.Kind), r.commands...)
	if a.outcome == check.Unknown {
		op.Broken = broken(ctx, a.err)
	}
	return s.finish(op, &a, func() check.Value { return r.result(a.replies) })
}

// broken returns the reason that a call got no reply.
func broken(ctx context.Context, err error) check.Broken {
	limit, limited := ctx.Deadline()
	switch {
	case errors.Is(err, io.EOF):
		return check.Closed
	case limited && !time.Now().Before(limit):
		return check.Left
	}
	return ""
}

// finish records a finished operation. It calls result only on success.
func (s *Session) finish(op check.Op, a *answer, result func() check.Value) check.Op {
	op.Client, op.Node, op.Outcome = s.id, a.node, a.outcome
	op.Forwarded, op.Routed = s.caller.currentMode() == Forwarded, s.routed()
	op.HTTP = op.HTTP || s.caller.overHTTP
	if a.err != nil {
		op.Error = a.err.Error()
		s.note(a.err)
	}
	if op.Outcome == check.OK && result != nil {
		op.Result = result()
	}
	op.Return = s.rec.History.Now()
	s.rec.record(op)
	return op
}

// A request is an operation as the server sees it.
type request struct {
	commands [][]any
	result   func(replies []any) check.Value
}

// request translates an operation for the type of its workload's keys.
func (s *Session) request(op *check.Op) request {
	switch op.Workload {
	case check.Search:
		return searchRequest(op)
	case check.JSON:
		return jsonRequest(op)
	case check.Bloom:
		return s.bloomRequest(op)
	case check.Series:
		return seriesRequest(op)
	}
	return request{s.commands(op), func(replies []any) check.Value { return result(op, replies) }}
}

// commands returns the commands of an operation. The last reply is its result.
func (s *Session) commands(op *check.Op) [][]any {
	if args := s.delivery(op); args != nil {
		return args
	}
	return [][]any{command(op)}
}

// command returns the command line of an operation.
func command(op *check.Op) []any {
	args := []any{string(op.Kind), op.Key}
	switch op.Kind {
	case check.Set, check.SetNX:
		args[0] = "SET"
		args = append(args, op.Arg)
		if op.TTL > 0 {
			args = append(args, "PX", op.TTL.Milliseconds())
		}
		if op.Kind == check.SetNX {
			args = append(args, "NX")
		}
	case check.PExpire:
		args = append(args, op.TTL.Milliseconds())
	case check.GetSet, check.IncrBy, check.Append, check.RPush:
		args = append(args, op.Arg)
	}
	return args
}

// value converts a reply for package check.
func value(reply any) check.Value {
	switch r := reply.(type) {
	case string:
		return check.TextValue(r)
	case int64:
		return check.IntValue(r)
	}
	return check.NilValue()
}

// CAS replaces the value of a key, unless it changes meanwhile, with WATCH, GET, MULTI, SET
// and EXEC. The GET is recorded as a separate operation.
func (s *Session) CAS(ctx context.Context, workload check.Workload, key, to string) {
	s.caller.overHTTP = false // WATCH needs a connection
	get := check.Op{Workload: workload, Kind: check.Get, Key: key, Call: s.rec.History.Now()}
	a, conn := s.caller.callAndKeep(ctx, false, []any{"WATCH", key}, []any{"GET", key})
	if conn != nil {
		defer conn.Close()
	}
	get = s.finish(get, &a, func() check.Value { return value(a.last()) })
	if get.Outcome != check.OK {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	op := check.Op{Workload: workload, Kind: check.CAS, Key: key, Expect: get.Result, Arg: to, Call: s.rec.History.Now()}
	b := s.caller.send(ctx, conn, [][]any{{"MULTI"}, {"SET", key, to}, {"EXEC"}})
	b.node = a.node
	s.finish(op, &b, func() check.Value {
		if _, done := b.last().([]any); done {
			return check.TextValue("OK")
		}
		return check.NilValue()
	})
}

// Txn runs steps as one transaction.
func (s *Session) Txn(ctx context.Context, workload check.Workload, steps []check.Step) {
	commands := [][]any{{"MULTI"}}
	for _, step := range steps {
		commands = append(commands, command(&check.Op{Kind: step.Kind, Key: step.Key, Arg: step.Arg}))
	}
	commands = append(commands, []any{"EXEC"})
	op := check.Op{Workload: workload, Kind: check.Txn, Steps: steps, Call: s.rec.History.Now()}
	a := s.caller.call(ctx, false, commands...)
	if a.outcome == check.OK {
		results, done := a.last().([]any)
		if !done || len(results) != len(steps) {
			a.outcome, a.err = check.Failed, redis.TxFailedErr
		}
		for i := range results {
			steps[i].Result = value(results[i])
		}
	}
	s.finish(op, &a, nil)
}

// Probe writes a value through the side's own node, and then reads it there. The history contains neither command.
func (s *Session) Probe(ctx context.Context, key, value string) error {
	s.caller.leader = ""
	if a := s.caller.call(ctx, false, []any{"SET", key, value}); a.err != nil {
		return fmt.Errorf("SET at %s: %w", a.node, a.err)
	}
	if a := s.caller.call(ctx, true, []any{"STRLEN", key}); a.err != nil {
		return fmt.Errorf("STRLEN at %s: %w", a.node, a.err)
	}
	return nil
}

// Works returns nil if a write succeeds. The write is not recorded in the history.
func (s *Session) Works(ctx context.Context, key string) error {
	a := s.caller.call(ctx, false, []any{"SET", key, time.Now().String()})
	return a.err
}
