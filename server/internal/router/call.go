package router

import (
	"iter"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/tunnel"
)

// A Call is one command or transaction of a client. It is sent as one request, or as one per slot if it is split.
type Call struct {
	// ShortReply may be set if the reply holds no stored data. If such a call is small, it is sent without
	// waiting in conn.BufferMemory.AwaitExchange.
	ShortReply bool

	caller   Caller
	writes   bool
	rejected bool
	requests []request
	one      [1]request // backs requests unless the call is split
	// order holds, for each key of a split call, the index of its request.
	order []int32
}

// A request is what one routed session answers with one reply.
type request struct {
	call  *Call
	slot  int    // -1 if the request is for a particular group
	group string // where it was sent last, or where it must go next; "" for the slot's owner
	args  [][]byte
	txn   *Transaction
	// until, if set, replaces the timeout of a blocking command.
	until time.Time

	stream *stream // set while the reply is awaited
	done   bool
	reply  []byte
	err    error // the final refusal, if done; otherwise the last

	// These describe the refusals so far.
	retry    retry
	link     *tunnel.Link // of the last refusal
	deadline time.Time    // after which it is not sent again
}

// NewCall returns the call of a command whose keys are in one slot. args must stay valid until Client.End.
func NewCall(caller Caller, slot int, args [][]byte, writes bool) *Call {
	c := &Call{caller: caller, writes: writes}
	c.one[0] = request{call: c, slot: slot, args: args}
	c.requests = c.one[:]
	return c
}

// NewTransaction is like NewCall, for a transaction.
func NewTransaction(caller Caller, slot int, t *Transaction, writes bool) *Call {
	c := NewCall(caller, slot, nil, writes)
	c.one[0].txn = t
	return c
}

// groupCall returns a call that goes to a particular group.
func groupCall(caller Caller, group string, args [][]byte, writes bool) *Call {
	c := NewCall(caller, -1, args, writes)
	c.one[0].group = group
	return c
}

// Slots iterates over the slots of the call.
func (c *Call) Slots() iter.Seq[int] {
	return func(yield func(int) bool) {
		for i := range c.requests {
			if !yield(c.requests[i].slot) {
				return
			}
		}
	}
}

// MustBlock reports whether the call has ended with ErrMustBlock.
func (c *Call) MustBlock() bool { return c.requests[0].done && c.requests[0].err == ErrMustBlock }

// Rejected reports whether the call's reply is a refusal such as OOM, rather than an error of a command that has run.
func (c *Call) Rejected() bool { return c.rejected }

// refused reports whether any request has ended without a reply.
func (c *Call) refused() bool {
	for i := range c.requests {
		if c.requests[i].err != nil {
			return true
		}
	}
	return false
}

// forgetReplies drops the call's references to its replies, so that they can be freed before the rest of the batch is
// answered.
func (c *Call) forgetReplies() {
	for i := range c.requests {
		c.requests[i].reply = nil
	}
}

// argumentBytes returns the total size of the arguments of the request's command, or of all commands of its transaction.
func (r *request) argumentBytes() (n int) {
	if r.txn == nil {
		return totalLength(r.args)
	}
	for _, q := range r.txn.Commands {
		n += totalLength(q.Args)
	}
	return n
}

func totalLength(args [][]byte) (n int) {
	for _, arg := range args {
		n += len(arg)
	}
	return n
}

func (r *request) encode(w *resp.Writer) {
	if !r.until.IsZero() {
		writeOp(w, OpFor, number(max(time.Until(r.until).Milliseconds()+1, 1)))
	}
	if r.txn != nil {
		r.txn.encode(w, r.call.caller.DB)
	} else {
		writeCommand(w, r.args)
	}
}

// finish gives the request its outcome.
func (r *request) finish(reply []byte, err error) { r.done, r.reply, r.err = true, reply, err }
