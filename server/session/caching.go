package session

import (
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/tracking"
)

// caching is what a session knows of the values that its client keeps (CLIENT TRACKING).
type caching struct {
	client *tracking.Client // nil until the client has tracked once
	asked  bool             // CLIENT CACHING was said for the next command
	keys   [][]byte         // those that the segment reads
	places []spec.KeyPos
	// scripts says that the segment runs a script whose reply the client may keep. The script's
	// witness tells which keys it reads.
	scripts bool
}

// Track has the client told when what it has read changes.
func (s *Session) Track(m tracking.Mode) {
	s.caching.client = s.Tracking.Enable(s.caching.client, s, m)
	if s.executing { // commands of the transaction that come later have read already
		s.out.hold()
		s.Tracking.Renew(s.caching.client)
	}
}

// StopTracking ends that.
func (s *Session) StopTracking() {
	s.Tracking.Disable(s.caching.client)
	s.caching.asked = false
}

// TrackingMode returns what CLIENT TRACKING asked for; on is false where it is off.
func (s *Session) TrackingMode() (m tracking.Mode, on bool) { return s.caching.client.Mode() }

// AskCaching is CLIENT CACHING: the next command, or transaction, is the exception to the rule
// of OPTIN or OPTOUT.
func (s *Session) AskCaching() { s.caching.asked = true }

// CachingAsked says whether CLIENT CACHING was said for the next command.
func (s *Session) CachingAsked() bool { return s.caching.asked }

// forgetAsked ends CLIENT CACHING after the command that it was said for. As in Redis it
// stays through other CLIENT commands, and through a transaction.
func (s *Session) forgetAsked(decl *spec.Command) {
	if s.txn == nil && (decl == nil || decl.Container != "CLIENT") {
		s.caching.asked = false
	}
}

// keeps says whether the client may keep what the next command reads.
func (s *Session) keeps() bool {
	if s.caching.client == nil {
		return false
	}
	switch m, on := s.caching.client.Mode(); {
	case m.OptIn:
		return s.caching.asked
	case m.OptOut:
		return !s.caching.asked
	default:
		return on
	}
}

// Push sends the client a whole message in RESP form, from any goroutine; it never waits.
func (s *Session) Push(message []byte) { s.out.Push(message) }

// PushProto is the RESP version of messages, 2 or 3. Any goroutine may ask.
func (s *Session) PushProto() int { return int(s.Client.proto.Load()) }

// Find returns the connection with that id.
func (c *Clients) Find(id int64) (tracking.Conn, bool) {
	s, ok := c.Get(id)
	return s, ok
}

// beginReads has the keys remembered that the client reads and may keep. It comes before
// anything waits.
func (g *segment) beginReads() {
	c := &g.s.caching
	c.scripts = false
	if _, on := c.client.Mode(); !on {
		return
	}
	c.keys = c.keys[:0]
	for i := range g.items {
		switch it := &g.items[i]; {
		case it.txn != nil:
			kept := it.kept
			for j := range it.txn.queue {
				q := &it.txn.queue[j]
				if q.cmd == nil && kept {
					c.read(q.decl, q.args)
				}
				kept = kept || q.cmd != nil && q.cmd.Name == "CACHING" // one key too many does no harm
			}
		case it.decl != nil && it.kept:
			c.read(it.decl, it.args)
		}
	}
	g.s.Tracking.Begin(c.client, c.keys)
}

// read notes the keys that a command reads.
func (c *caching) read(decl *spec.Command, args [][]byte) {
	if runsScript(decl) {
		c.scripts = true
		return
	}
	if bare, _ := decl.Bare(); bare.Kind == spec.Write {
		return
	}
	c.places, _ = spec.Keys(c.places[:0], decl, args)
	for _, p := range c.places {
		c.keys = append(c.keys, args[p.Pos])
	}
}

// settleReads comes before the first reply is written. From here on messages follow the
// replies, which they may make old.
func (g *segment) settleReads() {
	if _, on := g.s.caching.client.Mode(); on {
		g.s.out.hold()
		g.s.Tracking.Settle(g.s.caching.client)
	}
}

// endReads has the replies written at once: what comes next in the pipeline may wait for long,
// and so would the messages that are held back.
func (g *segment) endReads() {
	if _, on := g.s.caching.client.Mode(); on {
		_ = g.s.out.flush() // a client that is gone is noticed when the pipeline ends
	}
}

// waitAgain waits for something between two replies. Messages are not held back meanwhile:
// other values that the client keeps may get old.
func (g *segment) waitAgain(wait func()) {
	c := &g.s.caching
	if _, on := c.client.Mode(); !on {
		wait()
		return
	}
	_ = g.s.out.flush()
	g.mark = 0
	g.s.Tracking.Begin(c.client, c.keys)
	wait()
	g.settleReads()
}
