package router

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// Split returns the call of a command whose reach is spec.ManySlots, with one request for each of its slots.
func Split(caller Caller, decl *spec.Command, args [][]byte) (*Call, error) {
	step := max(decl.Keys[0].Step, 1)
	keys, ok := spec.Keys(nil, decl, args)
	if !ok || (len(args)-1)%step != 0 {
		return nil, resp.WrongArity(decl.FullName())
	}
	c := &Call{caller: caller, writes: decl.Kind == spec.Write, order: make([]int32, len(keys))}
	bySlot := make(map[int]int32, min(len(keys), resp.Slots))
	for k, key := range keys {
		slot := resp.Slot(args[key.Pos])
		i, seen := bySlot[slot]
		if !seen {
			i = int32(len(bySlot))
			bySlot[slot] = i
		}
		c.order[k] = i
	}
	c.requests = make([]request, len(bySlot))
	for slot, i := range bySlot {
		c.requests[i] = request{call: c, slot: slot, args: args[:1:1]}
	}
	for k, key := range keys {
		r := &c.requests[c.order[k]]
		r.args = append(r.args, args[key.Pos:][:step]...)
	}
	rest := args[keys[len(keys)-1].Pos+step:] // such as the path of JSON.MGET
	for i := range c.requests {
		c.requests[i].args = append(c.requests[i].args, rest...)
	}
	return c, nil
}

// A split call takes about 400 bytes for each request, and 64 for each argument. The budget for large commands allows
// for four copies of what it counts.
const (
	requestCharge  = 100
	argumentCharge = 16
)

// SplitCharge returns what the call that Split would return counts against the budget for large commands. It assumes
// that the keys are in as many slots as possible.
func SplitCharge(decl *spec.Command, args [][]byte) int64 {
	requests := min(len(args)/max(decl.Keys[0].Step, 1), resp.Slots)
	return int64(requests*requestCharge + len(args)*argumentCharge)
}

// result returns the outcome of a call whose requests are all done.
func (c *Call) result() ([]byte, error) {
	first := &c.requests[0]
	if c.order == nil {
		return first.reply, first.err
	}
	if failed, applied := c.failure(); failed != nil && applied && c.writes {
		return nil, partlyApplied(failed.failure())
	} else if failed != nil {
		return failed.reply, failed.err
	}
	w := resp.NewWriter(2, nil)
	switch first.reply[0] {
	case ':':
		w.Int(c.sum())
	case '*':
		c.interleave(w)
	default:
		return first.reply, nil
	}
	return w.Bytes(), nil
}

// failure returns the first request that has failed, if any, and reports whether any request may have taken effect.
func (c *Call) failure() (failed *request, applied bool) {
	for i := range c.requests {
		r := &c.requests[i]
		err := r.failure()
		if applied = applied || err == nil || errors.Is(err, api.ErrUnknownOutcome); failed == nil && err != nil {
			failed = r
		}
	}
	return failed, applied
}

// failure returns the refusal or the error reply of a request that is done.
func (r *request) failure() error {
	if r.err == nil && r.reply[0] == '-' {
		return resp.Error(bytes.TrimSpace(r.reply[1:]))
	}
	return r.err
}

// partlyApplied returns the error for a write that has failed in some groups or slots, but not in all.
func partlyApplied(cause error) error {
	if errors.Is(cause, api.ErrUnknownOutcome) {
		return cause
	}
	return &api.UnavailableError{Err: api.ErrUnknownOutcome, Cause: fmt.Sprintf("it has failed for some of its keys (%v)", cause)}
}

func (c *Call) sum() (total int64) {
	for i := range c.requests {
		n, _ := strconv.ParseInt(string(bytes.TrimSpace(c.requests[i].reply[1:])), 10, 64)
		total += n
	}
	return total
}

// interleave writes the elements of the replies in the order of the command's keys.
func (c *Call) interleave(w *resp.Writer) {
	elements, size := make([][]byte, len(c.requests)), 0
	for i := range c.requests {
		_, elements[i], _ = resp.ArrayHeader(c.requests[i].reply)
		size += len(c.requests[i].reply)
	}
	if size > maxSharedBuffer {
		w.Grow(size)
	}
	w.Array(len(c.order))
	for _, i := range c.order {
		n := resp.Len(elements[i])
		w.Raw(elements[i][:n])
		elements[i] = elements[i][n:]
	}
}
