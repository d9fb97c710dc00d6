package check

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/anishathalye/porcupine"
)

// model is the sequential specification of one key of a workload.
type model struct {
	kinds []Kind
	init  any
	// step returns the state after the operation, and false if the operation could not have had
	// its result. It does not change its arguments.
	step  func(state any, e *event) (any, bool)
	equal func(a, b any) bool // nil: ==
	show  func(state any) string
}

// modelOf returns the model of a workload that is checked per key.
func modelOf(w Workload, bounds TTLBounds) (model, bool) {
	switch w {
	case Register, Search, HTTP:
		return registerModel(), true
	case Counter, Once:
		return counterModel(), true
	case Appends, JSON, Ledger:
		return appendModel(), true
	case TTL:
		return ttlModel(bounds), true
	}
	return model{}, false
}

// chained is a model's state plus the number of applied operations in each interchangeable group,
// two bytes per group.
type chained struct {
	state any
	done  string
	// latest is the last call time among the applied writes.
	latest int64
}

// porcupine converts m to a porcupine.Model.
func (m model) porcupine(groups int) porcupine.Model {
	equal := m.equal
	if equal == nil {
		equal = func(a, b any) bool { return a == b }
	}
	return porcupine.Model{
		Init: func() any { return chained{state: m.init, done: strings.Repeat("\x00\x00", groups)} },
		Step: func(state, input, _ any) (bool, any) {
			s, e := state.(chained), input.(*event)
			done, ok := s.advance(e)
			if !ok {
				return false, state
			}
			if s.done = done; s.latest >= e.fence {
				return true, s // a write that e must precede has been applied, so e never takes effect
			}
			if e.op.writes() {
				s.latest = max(s.latest, e.op.Call)
			}
			s.state, ok = m.step(s.state, e)
			return ok, s
		},
		// done and latest are implied by the set of linearized operations, which porcupine compares itself.
		Equal:                     func(a, b any) bool { return equal(a.(chained).state, b.(chained).state) },
		DescribeOperation:         func(input, _ any) string { return input.(*event).String() },
		DescribeState:             func(state any) string { return m.show(state.(chained).state) },
		DescribeOperationMetadata: func(meta any) string { return meta.(string) },
	}
}

// advance counts e as applied if it is next in its group.
func (s chained) advance(e *event) (string, bool) {
	if e.group < 0 {
		return s.done, true
	}
	at := 2 * e.group
	if int(binary.BigEndian.Uint16([]byte(s.done[at:at+2]))) != e.rank {
		return "", false
	}
	done := []byte(s.done)
	binary.BigEndian.PutUint16(done[at:], uint16(e.rank+1))
	return string(done), true
}

// operations converts events to porcupine operations. A pending operation gets its own row in the
// visualization, because its client moved on.
func operations(list []*event) (ops []porcupine.Operation, groups int) {
	clients := make(map[int]int)
	for _, e := range list {
		if _, ok := clients[e.op.Client]; !ok {
			clients[e.op.Client] = len(clients)
		}
	}
	extra := len(clients)
	for _, e := range list {
		row := clients[e.op.Client]
		if e.pending {
			row, extra = extra, extra+1
		}
		groups = max(groups, e.group+1)
		ops = append(ops, porcupine.Operation{
			ClientId: row, Input: e, Call: e.call, Return: e.end,
			Metadata: fmt.Sprintf("operation %d of client %d, %s, called at %s", e.op.ID, e.op.Client, e.op.Outcome, seconds(e.op.Call)),
		})
	}
	return ops, groups
}

func (e *event) String() string {
	if e.pending {
		return e.op.request() + " → ?"
	}
	return e.op.request() + " → " + e.op.reply()
}

// String returns the operation as one line: client, times, request and reply.
func (o Op) String() string {
	reply := o.reply()
	if o.Outcome != OK {
		reply = string(o.Outcome)
		if o.Error != "" {
			reply += " (" + o.Error + ")"
		}
	}
	return fmt.Sprintf("#%d client %d [%s, %s] %s → %s", o.ID, o.Client, seconds(o.Call), seconds(o.Return), o.request(), reply)
}

func (o *Op) request() string {
	if o.Kind == Txn {
		steps := make([]string, len(o.Steps))
		for i, s := range o.Steps {
			steps[i] = strings.TrimSpace(fmt.Sprintf("%s %s %s", s.Kind, s.Key, s.Arg))
		}
		return "MULTI{" + strings.Join(steps, "; ") + "}"
	}
	text := string(o.Kind) + " " + o.Key + strings.Join(o.Keys, " ")
	if o.Kind == CAS {
		text += " " + o.Expect.String() + " →"
	}
	if o.Arg != "" {
		text += " " + o.Arg
	}
	if o.Kind == Bounded {
		text += " within " + o.TTL.String()
	} else if o.TTL > 0 {
		text += fmt.Sprintf(" PX %d", o.TTL.Milliseconds())
	}
	return text
}

func (o *Op) reply() string {
	switch o.Kind {
	case Set, Sample:
		return "OK"
	case SetNX, CAS:
		if o.Result.Nil {
			return "nil"
		}
		return "OK"
	case Get, GetSet, Pop, Move, Add, Deliver, Tail, Claim, Listen, Recall:
		return clip(o.Result.String())
	case Bounded, Local:
		return fmt.Sprintf("%s, %d bytes, age %v", clip(o.Result.String()), len(o.Result.Text), o.Age)
	case Find:
		return fmt.Sprint(o.Result.Int, o.Result.List)
	case LRange, Scan, AllKeys:
		return fmt.Sprint(o.Result.List)
	case Txn:
		replies := make([]string, len(o.Steps))
		for i, s := range o.Steps {
			replies[i] = (&Op{Kind: s.Kind, Result: s.Result}).reply()
		}
		return "{" + strings.Join(replies, "; ") + "}"
	}
	return fmt.Sprint(o.Result.Int)
}

// String formats the value, quoting text.
func (v Value) String() string {
	switch {
	case v.Nil:
		return "nil"
	case v.List != nil:
		return fmt.Sprint(v.List)
	case v.Int != 0:
		return fmt.Sprint(v.Int)
	}
	return fmt.Sprintf("%q", v.Text)
}

// seconds formats a history timestamp.
func seconds(ns int64) string {
	if ns == forever {
		return "∞"
	}
	return fmt.Sprintf("%.6fs", float64(ns)/1e9)
}
