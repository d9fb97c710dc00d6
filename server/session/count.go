package session

import (
	"bytes"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/latency"
	"github.com/raftkv/raftkv/server/slowlog"
)

// ran counts a session command that ran.
func (s *Session) ran(cmd *Command, args [][]byte, took time.Duration, failed bool) {
	u := s.Stats.Of(&cmd.Command)
	u.Ran(1, took)
	if failed {
		u.Failed()
	}
	s.observeLatency(&cmd.Command, took)
	s.observeSlow(args, took)
	if s.Monitors.some.Load() && (!cmd.Deferred || failed) { // the segment shows an EXEC
		s.Monitors.tell(s, s.db, &cmd.Command, args)
	}
}

// ran counts the data commands of a segment, which waited together for took. Each is charged
// the time that it ran alone, if that is known because it was long, and an equal part of the
// rest. So the slow one stands out.
func (g *segment) ran(took time.Duration) {
	if g.data == 0 {
		return
	}
	rest := took
	for i := range g.items {
		if it := &g.items[i]; !it.refused {
			for k := range it.sent {
				rest -= it.alone(k)
				if w := it.witness(k); w != nil {
					g.s.costs.learn(it.sent[k].Args[w.skip:], it.sent[k].Took)
					w.testify()
				}
			}
		}
	}
	share := max(0, rest) / time.Duration(g.data)
	for i := 0; i < len(g.items); {
		it, n := &g.items[i], 1
		switch {
		case it.refused:
		case it.txn != nil:
			k := 0
			for j := range it.txn.queue {
				if q := &it.txn.queue[j]; q.cmd == nil {
					g.s.ranData(q.decl, 1, it.alone(k)+share, took)
					g.s.observeSlow(q.args, it.alone(k)+share)
					k++
				}
			}
		case it.decl != nil:
			each := it.alone(0) + share
			for i+n < len(g.items) && it.like(&g.items[i+n]) {
				n++
			}
			g.s.ranData(it.decl, n, each, took)
			if g.s.Slowlog.Slow(each) {
				for _, one := range g.items[i : i+n] {
					g.s.observeSlow(one.args, each)
				}
			}
		}
		i += n
	}
}

// alone is how long the item's data command k ran, 0 if it was short.
func (it *item) alone(k int) time.Duration {
	if k >= len(it.sent) {
		return 0
	}
	return time.Duration(it.sent[k].Took) * time.Microsecond
}

// like says whether two data commands can be counted together.
func (it *item) like(next *item) bool {
	return next.decl == it.decl && !next.refused && next.alone(0) == it.alone(0)
}

// ranData counts n calls of a data command that took so long each. The client waited for all
// that it had sent together.
func (sh *Shared) ranData(decl *spec.Command, n int, each, waited time.Duration) {
	u := sh.Stats.Of(counted(decl))
	u.Ran(n, each)
	if u.Write && sh.Wrote != nil {
		for range n {
			sh.Wrote(waited)
		}
	}
	sh.observeLatency(decl, each)
}

// observeLatency tells LATENCY of a command that took long.
func (sh *Shared) observeLatency(decl *spec.Command, took time.Duration) {
	if decl.Flags&spec.Fast != 0 {
		sh.Latency.Observe(latency.FastCommand, took)
	} else {
		sh.Latency.Observe(latency.Command, took)
	}
}

// replied counts the errors in reply, which the Machine wrote for the item's proposal.
func (g *segment) replied(it *item, reply []byte) {
	it.undone = it.txn != nil && isNull(reply)
	if !mayHoldError(reply) {
		return
	}
	if it.txn != nil {
		n, rest, ok := resp.ArrayHeader(reply)
		if !ok || n != it.txn.data {
			g.oneReply(nil, nil, reply)
			return
		}
		k := 0
		for i := range it.txn.queue {
			if q := &it.txn.queue[i]; q.cmd == nil {
				rest = g.oneReply(q.decl, it.witness(k), rest)
				k++
			}
		}
		return
	}
	g.eachOf(it, func(one *item) { reply = g.oneReply(one.decl, one.witness(0), reply) })
}

// oneReply looks at the first reply of b and returns the rest. w is set for a script.
func (g *segment) oneReply(decl *spec.Command, w *witness, b []byte) (rest []byte) {
	if len(b) == 0 {
		return nil
	}
	n := resp.Len(b)
	if b[0] == '-' {
		line, _, _ := bytes.Cut(b[1:n], []byte("\r\n"))
		if !w.counted(string(line)) {
			g.s.Stats.Error(string(line))
		}
		if decl != nil {
			g.s.Stats.Of(counted(decl)).Failed()
		}
	}
	return b[n:]
}

// mayHoldError is a quick check. It is wrong only for values that look like an error.
func mayHoldError(reply []byte) bool {
	return len(reply) > 0 && reply[0] == '-' || bytes.Contains(reply, []byte("\r\n-"))
}

// rejected counts a command that never ran.
func (s *Session) rejected(decl *spec.Command) {
	if decl == nil {
		decl = s.called(s.current)
	}
	if decl != nil {
		s.Stats.Of(counted(decl)).Rejected()
	}
}

// observeSlow is called for every command that ran. It does not keep args.
func (s *Session) observeSlow(args [][]byte, took time.Duration) {
	if !s.Slowlog.Slow(took) {
		return
	}
	if c := s.called(args); c != nil && c.Flags&spec.SkipSlowlog != 0 {
		return
	}
	s.Slowlog.Add(slowlog.Entry{At: s.Now().Unix(), Took: took.Microseconds(), Addr: s.addr, Name: s.Name()}, args)
}
