package session

import (
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// SetLevel sets the level of the session's reads.
func (s *Session) SetLevel(l api.Level) { s.segment.level = l }

// Level returns the level of the session's reads.
func (s *Session) Level() api.Level { return s.segment.level }

// LastReading returns how the session's last read was done.
func (s *Session) LastReading() api.Reading { return s.segment.reading }

// errNoRead refuses to give a level to a command that has none.
const errNoRead resp.Error = "ERR only a command that reads keys has a level of reading"

// ReadAt runs one command that reads keys, at another level than the session's. The segment writes
// the reply.
func (s *Session) ReadAt(l api.Level, args [][]byte) error {
	if decl := s.called(args); decl != nil && decl.Kind != spec.Read && !readsOnly(decl) {
		return errNoRead
	}
	defer s.SetLevel(s.Level())
	s.SetLevel(l)
	if s.handle(args); s.segment.parked == nil { // one that waits has run already
		s.segment.flush()
	}
	return nil
}

// readsHere says whether a follower answers the session's reads, instead of naming the leader.
func (s *Session) readsHere() bool {
	return s.readonly || s.Forwards() || s.segment.level.Kind != api.Linearizable
}

// localRenewal is how often a node makes sure of its state while clients read locally, so that it
// can tell them how old that is.
const localRenewal = 100 * time.Millisecond

// awaitLevel waits until the state here is new enough for the session's reads, and returns the time
// to read at. anywhere says that this node need not lead.
func (g *segment) awaitLevel(anywhere bool) (now int64, err error) {
	if g.level.Kind != api.Linearizable {
		renew := localRenewal
		if g.level.Kind == api.Bounded {
			renew = g.level.Bound / 2 // so steady readers never wait
		}
		f, err := g.s.Replicator.Freshness(renew)
		switch {
		case err != nil:
			return 0, err
		case g.level.Kind == api.Unbounded:
			g.reading = api.Reading{Kind: api.Unbounded, Age: f.Age}
			if due, ok := g.s.Machine.NextDue(); ok { // only the leader can let a key expire
				return min(f.Now, due-1), nil
			}
			return f.Now, nil
		case f.Age >= 0 && f.Age <= g.level.Bound:
			g.reading = api.Reading{Kind: api.Bounded, Age: f.Age}
			return f.Then, nil
		}
	}
	g.reading = api.Reading{}
	return g.s.barrier(anywhere)
}

// readAtLevel reads at the time that awaitLevel gave. If a key has expired by then and the log does
// not say so, a local read goes by the log's time.
func (g *segment) readAtLevel(p *api.Content, now int64, w *resp.Writer) error {
	if g.level.Kind != api.Unbounded {
		return g.s.readAt(p, now, w)
	}
	if g.s.Machine.Read(p, now, w) == nil {
		return nil
	}
	return g.s.Machine.Read(p, 0, w)
}

// barrier waits until all is applied here that was acknowledged before.
func (s *Session) barrier(anywhere bool) (now int64, err error) {
	if anywhere {
		return s.Replicator.FollowerBarrier(s.ctx)
	}
	return s.Replicator.ReadBarrier(s.ctx)
}
