package block

import (
	"container/list"
	"sync"

	"github.com/raftkv/raftkv/fsm"
)

// Limits on the captures of one log entry. The remaining clients read after the entry.
const (
	maxCaptureKeys  = 4096
	maxCaptureBytes = 4 << 20
)

// Captures holds the reads that are blocked on a follower, and their replies. It implements fsm.Captures, and wakes
// no client. It is safe for concurrent use. The zero value is empty.
type Captures struct {
	mu          sync.Mutex           // guards the fields below, and those of each Capture
	byKey       map[dbKey]*list.List // of *Capture
	keys, bytes int                  // checked and captured in the current entry
}

// A Capture is a read that runs as soon as a command gives it data. Under load it may not run, so its client must
// also check for data when a key has changed.
type Capture struct {
	set      *Captures
	read     *fsm.BlockedRead
	elements []*list.Element // one for each key; nil once there is a reply
	reply    []byte
}

// Add starts a Capture. The caller must stop it.
func (s *Captures) Add(read *fsm.BlockedRead) *Capture {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byKey == nil {
		s.byKey = make(map[dbKey]*list.List)
	}
	c := &Capture{set: s, read: read}
	for _, key := range read.Keys {
		k := dbKey{read.DB, string(key)}
		if s.byKey[k] == nil {
			s.byKey[k] = list.New()
		}
		c.elements = append(c.elements, s.byKey[k].PushBack(c))
	}
	return c
}

// BeginEntry implements fsm.Captures.
func (s *Captures) BeginEntry() (waiting bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keys, s.bytes = 0, 0
	return len(s.byKey) > 0
}

// Serve implements fsm.Captures.
func (s *Captures) Serve(signal fsm.Signal, run fsm.ReadFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	waiting := s.byKey[dbKey{signal.DB, string(signal.Key)}]
	if waiting == nil {
		return
	}
	var served []*Capture
	for e := waiting.Front(); e != nil && s.keys < maxCaptureKeys && s.bytes < maxCaptureBytes; e = e.Next() {
		if c := e.Value.(*Capture); c.reply == nil { // a command may name a key twice
			s.keys += len(c.read.Keys)
			switch reply, tooLong := run(c.read, maxCaptureBytes-s.bytes); {
			case tooLong:
				s.bytes = maxCaptureBytes
			case reply != nil:
				c.reply, served, s.bytes = reply, append(served, c), s.bytes+len(reply)
			}
		}
	}
	for _, c := range served {
		c.unlinkLocked()
	}
}

// Reply returns the reply, or nil if the read has not run.
func (c *Capture) Reply() []byte {
	c.set.mu.Lock()
	defer c.set.mu.Unlock()
	return c.reply
}

// Stop ends c. The read's arguments are not used after it returns.
func (c *Capture) Stop() {
	c.set.mu.Lock()
	defer c.set.mu.Unlock()
	c.unlinkLocked()
}

func (c *Capture) unlinkLocked() {
	for i, e := range c.elements {
		byKey, k := c.set.byKey, dbKey{c.read.DB, string(c.read.Keys[i])}
		if byKey[k].Remove(e); byKey[k].Len() == 0 {
			delete(byKey, k)
		}
	}
	c.elements = nil
}
