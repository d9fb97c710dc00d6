package stream

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/raftkv/raftkv/resp/bigcopy"
)

// Patch validates and applies an edit from Diff. It adds offset to the times of consumers and pending entries.
func (s *Stream) Patch(edit []byte, offset int64) error {
	if len(edit) == 0 || !s.Patchable() {
		return errors.New("unexpected stream edit")
	}
	p := patcher{reader{b: edit[1:]}, s, offset}
	if !p.apply(edit[0]) {
		return fmt.Errorf("invalid stream edit of kind %d", edit[0])
	}
	return nil
}

// patcher applies one edit. Its methods report whether the edit is valid, and leave a valid stream either way.
type patcher struct {
	reader
	s      *Stream
	offset int64
}

func (p *patcher) apply(kind byte) bool {
	switch s := p.s; kind {
	case editStream:
		last, maxDeleted, added := p.id(), p.id(), p.uint()
		if last.Less(s.Top()) {
			return false
		}
		s.last, s.maxDeleted, s.added = last, maxDeleted, added
	case editNode:
		return p.putNode()
	case editEntry:
		id := p.id()
		if s.tail.live >= s.tail.total || id.Less(s.tail.first) || !s.Top().Less(id) || s.last.Less(id) || !decodable(p.b, s.tail.n) {
			return false
		}
		s.putEntry(id, p.b)
	case editDropEntry:
		return p.dropEntry()
	case editDropNode:
		return p.dropNode()
	case editGroup:
		return p.putGroup()
	case editDropGroup:
		s.Destroy(p.name())
	case editConsumer, editDropConsumer, editPending, editDropPending:
		e, ok := s.Edit(p.name())
		return ok && p.editGroup(kind, e)
	case editIdempotency:
		if m := readIdempotency(&p.reader); !p.bad {
			e := s.EditIdempotency()
			e.SetRetention(m.Retention)
			e.Added, e.Duplicates = m.Added, m.Duplicates
		}
	case editProducer, editDropProducer, editIID, editDropIID:
		p.editProducer(kind, p.name())
	default:
		return false
	}
	return !p.bad
}

func (p *patcher) name() (name []byte) {
	n := p.uint()
	if p.bad = p.bad || n > uint64(len(p.b)); !p.bad {
		name, p.b = p.b[:n], p.b[n:]
	}
	return name
}

func (p *patcher) putNode() bool {
	s, n := p.s, p.node()
	n.names = bigcopy.Clone(p.b)
	switch old, exists := s.findNode(n.first); {
	case p.bad || n.n == 0:
		return false
	case exists && old.live <= n.total && bytes.Equal(old.names, n.names):
		n.live, n.cost = old.live, old.cost
		s.replaceNode(n)
	case s.tail.n == 0 || s.tail.first.Less(n.first) && s.Top().Less(n.first):
		s.beginNode(n)
	default:
		return false
	}
	return true
}

func (s *Stream) replaceNode(n node) {
	if n.first == s.tail.first {
		s.tail = n
	} else {
		s.storeNode(n)
	}
}

func (p *patcher) dropEntry() bool {
	id := p.id()
	cost, ok := p.s.removeEntry(id)
	if ok {
		n, _ := p.s.nodeOf(id)
		n.live, n.cost = n.live-1, n.cost-cost
		p.s.replaceNode(n)
	}
	return ok
}

func (p *patcher) dropNode() bool {
	switch n, exists := p.s.findNode(p.id()); {
	case p.bad || n.live > 0:
		return false
	case !exists:
	case n.first == p.s.tail.first:
		p.s.dropTail()
	default:
		p.s.dropNode(n)
	}
	return true
}

func (p *patcher) putGroup() bool {
	name, last, read := p.name(), p.id(), p.int()
	p.s.Create(name, last, read)
	e, _ := p.s.Edit(name)
	if e.SetLast(last, read); len(p.b) > 0 {
		e.CreateQueue()
		e.queue.lastTicket = p.uint()
	}
	return !p.bad
}

func (p *patcher) editGroup(kind byte, e Editor) bool {
	switch kind {
	case editConsumer:
		seen, active := shift(p.int(), p.offset), shift(p.int(), p.offset)
		c, exists := e.Consumer(p.b)
		if !exists {
			c = e.Create(p.b, seen)
		}
		c = e.Own(c)
		c.Seen, c.Active = seen, active
	case editDropConsumer:
		if c, exists := e.Consumer(p.b); exists {
			e.Remove(c)
		}
	case editPending:
		return p.putPending(e)
	case editDropPending:
		e.Ack(p.id())
	}
	return !p.bad
}

func (p *patcher) putPending(e Editor) bool {
	pending := Pending{ID: p.id(), Count: p.int(), ticket: p.uint()}
	switch released := len(p.b) == 0; {
	case p.bad, e.queue == nil && (released || pending.ticket != 0):
		return false
	case released:
		e.transfer(pending, nil)
		return true
	}
	pending.Time = shift(p.int(), p.offset)
	c, exists := e.Consumer(p.b)
	if exists {
		e.transfer(pending, e.Own(c))
	}
	return exists && !p.bad
}

func (p *patcher) editProducer(kind byte, name []byte) {
	e := p.s.EditIdempotency()
	switch owner, exists := e.producer(name); {
	case kind == editProducer:
		e.touch(name, p.uint())
	case !exists:
		p.bad = true
	case kind == editIID:
		id := p.id()
		e.Record(name, p.b, id)
	case kind == editDropIID:
		e.forgetIID(owner, p.b)
	default:
		for e.count(owner) > 0 {
			e.forgetOldest(owner)
		}
		e.dropProducer(name, owner)
	}
}
