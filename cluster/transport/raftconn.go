package transport

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// maxIdleConns limits idle connections per peer: one each for heartbeats, entries and votes.
const maxIdleConns = 3

// errMoved closes a pipeline whose peer has a new address or data directory.
var errMoved = errors.New("peer address or data directory changed")

// raftConn is an outbound Raft stream. It is not safe for concurrent use, except that a pipeline
// sends on one goroutine and receives on another.
type raftConn struct {
	r       *raftTransport
	id      string
	link    *link
	in      raftReader
	out     raftWriter
	renewAt time.Time // when to renew the deadline (in a pipeline, only the write deadline)

	describedTerm uint64 // the term of the last summary sent, if this node sent it as the leader
}

func (r *raftTransport) dial(id string) (*raftConn, error) {
	if r.closed() {
		return nil, ErrClosed
	}
	addr, ok := r.t.cfg.Resolve(id)
	if !ok {
		return nil, ErrUnknownPeer
	}
	ctx, cancel := context.WithTimeout(r.dialCtx, r.t.limits.rpc)
	defer cancel()
	l, err := r.t.dial(ctx, dialRequest{addr: addr, stream: streamRaft, receiver: id})
	if err != nil {
		return nil, err
	}
	if r.closed() { // Close may have run before l was registered
		l.Close()
		return nil, ErrClosed
	}
	c := &raftConn{r: r, id: id, link: l}
	c.in.r = bufio.NewReaderSize(l, responseBufferSize)
	c.out.conn = l.Conn
	return c, nil
}

// getConn returns an idle connection or dials a new one. It discards idle connections that no
// longer lead to the peer's current process, address and identity, so that no request is lost on
// them.
func (r *raftTransport) getConn(id string) (*raftConn, error) {
	if r.closed() {
		return nil, ErrClosed
	}
	for {
		c := r.pool.get(id)
		if c == nil {
			return r.dial(id)
		}
		if c.usable() && c.in.r.Buffered() == 0 && isIdle(c.link.Conn) {
			return c, nil
		}
		c.link.Close()
	}
}

// usable reports whether c is open and still leads to the peer.
func (c *raftConn) usable() bool {
	t := c.r.t
	addr, ok := t.cfg.Resolve(c.id)
	return ok && addr == c.link.dialed && !c.link.dead.Load() && t.cfg.ownsDir(c.id, c.link.dir)
}

// roundTrip sends req and decodes the response into resp.
func (r *raftTransport) roundTrip(id string, req, resp any) error {
	c, err := r.getConn(id)
	if err != nil {
		return err
	}
	if now := time.Now(); now.After(c.renewAt) { // setting a deadline costs a lock and a timer update
		c.link.SetDeadline(now.Add(r.t.limits.rpc))
		c.renewAt = now.Add(r.t.limits.rpc / 4)
	}
	remote, err := c.exchange(req, resp)
	if err != nil {
		c.link.Close()
		return err
	}
	if remote == nil {
		c.link.noteAccepted()
	}
	if !r.pool.put(c) {
		c.link.Close()
	}
	return remote
}

// exchange sends req and reads the response. remote is the error sent by the peer.
func (c *raftConn) exchange(req, resp any) (remote, err error) {
	if a, ok := req.(*raft.AppendEntriesRequest); ok {
		defer c.followIntake(entriesSize(a.Entries)).stop()
	}
	if err := c.send(req); err != nil {
		return nil, err
	}
	return c.receive(resp)
}

func (c *raftConn) send(req any) error {
	if err := c.sendSummary(req); err != nil {
		return err
	}
	m := c.out.begin()
	kind := m.request(req)
	if kind == 0 {
		return fmt.Errorf("%T is not a Raft request", req)
	}
	return c.out.send(kind)
}

// receive reads the next response. remote is the error sent by the peer.
func (c *raftConn) receive(resp any) (remote, err error) {
	kind, err := c.in.next(responseBufferSize - raftHeaderSize)
	if err != nil {
		return nil, err
	}
	remote, err = c.in.dec.response(kind, resp)
	c.in.release()
	return remote, err
}

// raftPool holds idle connections by node ID.
type raftPool struct {
	mu     sync.Mutex // guards the fields below
	idle   map[string][]*raftConn
	closed bool
}

// get removes and returns the most recently used connection, or nil.
func (p *raftPool) get(id string) *raftConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	cs := p.idle[id]
	if len(cs) == 0 {
		return nil
	}
	last := len(cs) - 1
	c := cs[last]
	p.idle[id] = slices.Delete(cs, last, last+1)
	return c
}

// put adds an idle connection. It returns false if the pool is full or closed.
func (p *raftPool) put(c *raftConn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || len(p.idle[c.id]) >= maxIdleConns {
		return false
	}
	if p.idle == nil {
		p.idle = map[string][]*raftConn{}
	}
	p.idle[c.id] = append(p.idle[c.id], c)
	return true
}

// close empties the pool. The Transport closes the connections.
func (p *raftPool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed, p.idle = true, nil
}
