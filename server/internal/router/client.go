package router

import (
	"context"
	"slices"
	"time"

	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/tunnel"
)

// A Client sends one client's calls. The requests for a slot run in the order of their calls, and each is applied at
// most once. One goroutine at a time may use a Client.
type Client struct {
	router  *Router
	killed  context.Context
	origin  tunnel.Origin
	charge  func(bytes int)
	streams []*stream // at most one per group
	visits  visits

	// The calls since the last End.
	requests []*request
	inbox    inbox
	memory   replyMemory
	unread   int // the number of replies in inbox that Reply has not returned
	rounds   int // the number of retry rounds so far
}

// NewClient returns a Client for a connection. It reports the size of the replies that it holds to charge. Once killed
// is done, it waits for no further replies.
func (r *Router) NewClient(killed context.Context, o tunnel.Origin, charge func(bytes int)) *Client {
	c := &Client{router: r, killed: killed, origin: o, charge: charge, visits: visits{initial: r.state().Owners}}
	c.inbox.reserve = c.reserveBuffer
	return c
}

// Send starts the calls in all their groups at once. It first completes any earlier calls, but does not wait for
// these. The caller must later call End.
func (c *Client) Send(ctx context.Context, calls ...*Call) {
	c.Settle(ctx)
	from := len(c.requests)
	for _, call := range calls {
		for i := range call.requests {
			c.requests = append(c.requests, &call.requests[i])
		}
		if call.order != nil {
			c.router.stats.split.Add(1)
		}
	}
	c.router.stats.routed.Add(int64(len(calls)))
	c.start(ctx, c.requests[from:])
}

// start sends requests. Those for one slot go to one group, which keeps them in order.
func (c *Client) start(ctx context.Context, requests []*request) {
	state := c.router.state()
	var hints map[int]string // the groups that earlier refusals have named
	var buf [4]destination
	destinations := buf[:0]
	for _, r := range requests {
		switch hint := hints[r.slot]; {
		case r.slot < 0:
		case hint != "":
			r.group = hint
		case r.group == "" || c.rounds%4 == 0 || !knows(state, r.group): // a hint can be out of date too
			r.group = state.Owners.At(r.slot).Group
		}
		if c.rounds > 0 && r.slot >= 0 {
			if hints == nil {
				hints = make(map[int]string)
			}
			hints[r.slot] = r.group
		}
		i := slices.IndexFunc(destinations, func(d destination) bool { return d.group == r.group })
		if i < 0 {
			i, destinations = len(destinations), append(destinations, destination{group: r.group, stream: c.open(r.group)})
		}
		if s := destinations[i].stream; s != nil {
			c.add(s, r)
		} else {
			destinations[i].waiting = append(destinations[i].waiting, r)
		}
	}
	for _, d := range destinations {
		if d.stream != nil {
			d.stream.send()
		}
	}
	var deadline time.Time
	for _, d := range destinations {
		if d.stream == nil {
			if deadline.IsZero() {
				deadline = time.Now().Add(c.router.Wait)
			}
			c.sendWhenReachable(ctx, d, deadline)
		}
	}
}

// add appends a request to the next exchange of s, once the node has memory for a copy of it and for the first replies.
// Unless the request is small, it takes a turn to exchange even if its reply is short. The turn tells the node that the
// copy will soon be freed, so that it delays the input of other clients instead of disconnecting them.
func (c *Client) add(s *stream, r *request) {
	size := c.memory.sent + r.argumentBytes()
	if size >= conn.LargeCopy { // first, so that small requests can have the turns to exchange meanwhile
		c.pause()
		c.router.Buffers.AwaitCopy(c.killed, &c.memory.requests, size)
	}
	if c.memory.exchange == nil && (!r.call.ShortReply || size >= conn.LargeBuffer) {
		c.pause()
		c.memory.exchange = c.router.Buffers.AwaitExchange(c.killed)
	}
	if err := c.killed.Err(); err != nil {
		r.finish(nil, err)
		return
	}
	if c.memory.sent += s.add(r); c.memory.sent >= maxInlineWrite {
		c.memory.charged = true
		c.charge(c.inbox.size() + c.memory.sent)
	}
}

// A destination is a group that some requests go to.
type destination struct {
	group   string
	stream  *stream    // nil if no node is chosen yet
	waiting []*request // set if stream is nil
}

// sendWhenReachable sends the waiting requests once their group has a chosen node, or refuses them at the deadline.
func (c *Client) sendWhenReachable(ctx context.Context, d destination, deadline time.Time) {
	first := d.waiting[0]
	if deadline = c.router.giveUpAt(d.group, earlier(deadline, first.deadline)); !first.until.IsZero() {
		deadline = earlier(deadline, first.until.Add(probeTimeout)) // the first probe may outlast a short timeout
	}
	var s *stream
	if c.router.awaitLink(ctx, d.group, deadline) != nil {
		s = c.open(d.group)
	}
	for _, r := range d.waiting {
		if s != nil {
			c.add(s, r)
			continue
		}
		r.retry, r.err, r.deadline = always, errUnreachable(d.group), deadline
	}
	if s != nil {
		s.send()
	}
}

// open returns an idle stream to the node that is chosen for a group, or nil if there is none.
func (c *Client) open(group string) *stream {
	link, _ := c.router.link(group)
	if i := slices.IndexFunc(c.streams, func(s *stream) bool { return s.group == group }); i >= 0 {
		s := c.streams[i]
		if s.link == link && !s.spoiled {
			s.visit = c.visits.at(c.router.state(), group, link)
			return s
		}
		s.close()
		c.streams = slices.Delete(c.streams, i, i+1)
	}
	if link == nil {
		return nil
	}
	conn, err := link.Open(c.origin)
	if err != nil {
		return nil
	}
	s := &stream{group: group, link: link, conn: conn, visit: c.visits.at(c.router.state(), group, link)}
	s.keep = context.AfterFunc(c.killed, conn.Interrupt)
	c.streams = append(c.streams, s)
	return s
}

// Reply waits for the outcome of a call that was sent. It must be called at most once per call. The reply is valid
// until the next call of a method. An error means that the call was refused or that its outcome is unknown, and the
// caller must then fail the pipeline's later commands for the call's slots.
//
// Replies are read only as they are needed, so a slow client leaves them in the other groups' buffers.
func (c *Client) Reply(ctx context.Context, call *Call) ([]byte, error) {
	if c.unread == 0 {
		c.inbox.reset(maxSharedBuffer)
	}
	size := 0
	for i := range call.requests {
		r := &call.requests[i]
		if c.await(ctx, r); r.err == nil {
			c.unread, size = c.unread-1, size+len(r.reply)
		}
	}
	defer call.forgetReplies()
	if call.order != nil {
		size *= 2 // the replies are merged before the caller copies them
	}
	if c.memory.writes = call.writes; !call.refused() && !c.reserveCopy(size) {
		return call.dropped()
	}
	return call.result()
}

func (c *Client) await(ctx context.Context, r *request) {
	for !r.done {
		if r.stream != nil {
			c.receive(r.stream)
			continue
		}
		for _, s := range c.streams {
			for s.busy() {
				c.receive(s)
			}
		}
		c.resend(ctx)
	}
}

func (c *Client) receive(s *stream) {
	r := s.pending[s.answered]
	c.memory.writes = r.call.writes
	s.receive(&c.inbox)
	switch {
	case r.done && r.err == nil:
		c.unread++
	case r.done && r.err != ErrMustBlock && r.err != ErrReplyDropped && c.killed.Err() == nil: // its outcome is unknown
		c.router.reportFailure(s.group, s.link)
	}
	if c.memory.received += len(r.reply); !slices.ContainsFunc(c.streams, (*stream).busy) {
		c.memory.endExchange()
	}
}

// Settle waits until all calls have their outcomes.
func (c *Client) Settle(ctx context.Context) {
	for _, r := range c.requests {
		c.await(ctx, r)
	}
}

// SettleWrites waits until the calls that write have their outcomes. The replies to later reads are left unread, so
// they wait in the other groups' buffers.
func (c *Client) SettleWrites(ctx context.Context) {
	for _, r := range c.requests {
		if r.call.writes {
			c.await(ctx, r)
		}
	}
}

// Do sends one call and waits for its outcome, as Reply does.
func (c *Client) Do(ctx context.Context, call *Call) ([]byte, error) {
	c.Send(ctx, call)
	return c.Reply(ctx, call)
}

// End forgets the calls and frees their replies. It abandons those that have no outcome yet.
func (c *Client) End() {
	const maxKeptRequests, maxKeptBytes = 16, 256 // so that an idle client holds little
	c.streams = slices.DeleteFunc(c.streams, func(s *stream) bool {
		unusable := s.busy() || s.spoiled
		if unusable {
			s.close()
		}
		return unusable
	})
	clear(c.requests)
	if c.requests = c.requests[:0]; cap(c.requests) > maxKeptRequests {
		c.requests = nil
	}
	if c.inbox.reset(maxKeptBytes); c.memory.charged {
		c.charge(0)
	}
	c.memory.endExchange()
	c.memory.receive.End()
	c.memory, c.unread, c.rounds = replyMemory{}, 0, 0
}

// Close ends the client's routed sessions. The Client can be used again.
func (c *Client) Close() {
	c.End()
	for _, s := range c.streams {
		s.close()
	}
	c.streams = nil
}

// knows reports whether this node can reach a group.
func knows(s *shard.State, group string) bool {
	_, listed := s.Peer(group)
	return listed || group == s.Self
}
