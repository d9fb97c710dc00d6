package router

import (
	"bytes"
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/raftkv/raftkv/resp"
)

// This file has the calls for one slot that need more than a reply.

// Watch returns the versions of keys in one slot. Versions are the same on all nodes of the owner, and differ after a
// move, so no session has to remember them.
func (c *Client) Watch(ctx context.Context, caller Caller, keys [][]byte) ([]uint64, error) {
	reply, err := c.parse(c.Do(ctx, NewCall(caller, resp.Slot(keys[0]), op(OpWatch, keys...), false)))
	if err != nil {
		return nil, err
	}
	if len(reply.Elems) != len(keys) {
		return nil, errMalformed
	}
	versions := make([]uint64, len(keys))
	for i, e := range reply.Elems {
		if versions[i], err = strconv.ParseUint(e.Text(), 10, 64); err != nil {
			return nil, errMalformed
		}
	}
	return versions, nil
}

// parse returns the outcome of a call as a value that does not refer to the reply. An error reply becomes the error.
func (c *Client) parse(reply []byte, err error) (resp.Value, error) {
	if err != nil {
		return resp.Value{}, err
	}
	const bytesPerLine = 100 // an element has two lines, and takes a resp.Value in a slice that grows
	if !c.memory.writes && !c.reserveCopy(2*len(reply)+bytesPerLine*bytes.Count(reply, []byte("\n"))) {
		reply = replyNoMemory
	}
	v, err := resp.ParseInPlace(bytes.Clone(reply))
	if err != nil {
		return v, err
	}
	return v, v.Err()
}

// Block is like Do, for a blocking command that times out at until, or never if that is zero. Canceling ctx cancels
// the command. Block then returns the reply if the command was served first, and otherwise the context's error.
func (c *Client) Block(ctx context.Context, call *Call, until time.Time) ([]byte, error) {
	r := &call.requests[0]
	if err := c.resolve(ctx, r); err != nil {
		return nil, err
	}
	r.until = until
	c.Send(ctx, call)
	for !r.done {
		if r.stream == nil {
			c.resend(ctx)
			continue
		}
		c.memory.endExchange() // end the turn, so that a blocked command does not hold up other clients
		s, sent := r.stream, time.Now()
		stop := context.AfterFunc(ctx, s.conn.Hangup)
		c.receive(s)
		if s.spoiled = !stop() || s.spoiled; time.Since(sent) > time.Second && r.retry != anotherNode {
			r.deadline = time.Time{} // it has waited for data, and not for a node
		}
	}
	return c.Reply(ctx, call)
}

// TimeOut resends a call that Block has canceled, with no time left to block. It thus returns the reply that the
// command itself gives on a timeout. A "$" or "+" keeps the position to which Block has resolved it.
func (c *Client) TimeOut(ctx context.Context, canceled *Call) ([]byte, error) {
	r := &canceled.requests[0]
	call := NewCall(canceled.caller, r.slot, r.args, canceled.writes)
	return c.Block(ctx, call, time.Now())
}

// resolve replaces the "$" or "+" of a blocking read by a position, so that the command misses nothing if it has
// to be sent again.
func (c *Client) resolve(ctx context.Context, r *request) error {
	if r.call.writes || !slices.ContainsFunc(r.args, func(a []byte) bool { return string(a) == "$" || string(a) == "+" }) {
		return nil
	}
	reply, err := c.parse(c.Do(ctx, NewCall(r.call.caller, r.slot, op(OpResolve, r.args...), false)))
	if err != nil {
		return err
	}
	r.args = nil
	for _, e := range reply.Elems {
		r.args = append(r.args, e.Str)
	}
	return nil
}

// scriptTimeout is how long FindScript waits for a group to be reachable.
const scriptTimeout = 500 * time.Millisecond

// FindScript returns the source of a script that any group has cached. EVAL caches it only in the group that runs it.
func (c *Client) FindScript(ctx context.Context, caller Caller, name []byte) (text []byte, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, scriptTimeout)
	defer cancel()
	for _, a := range c.gather(ctx, caller, allGroups(c.router.state()), op(OpScript, name)) {
		if a.err == nil && !a.IsNull() {
			return a.Str, true
		}
	}
	return nil, false
}

// Publish runs an SPUBLISH, and returns the number of receivers in the channel's group.
func (c *Client) Publish(ctx context.Context, caller Caller, args [][]byte) (int, error) {
	reply, err := c.parse(c.Do(ctx, NewCall(caller, resp.Slot(args[1]), args, true)))
	return int(reply.Int), err
}
