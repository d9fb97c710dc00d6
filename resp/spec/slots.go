package spec

import (
	"bytes"

	"github.com/raftkv/raftkv/resp"
)

// A Scope is the part of the keyspace that a command or transaction uses. Its methods return an error
// for whatever cannot run in a cluster with several groups. They decide the outcome of logged commands,
// so a change needs a new cluster version. The zero value is the empty scope.
type Scope struct {
	Slot    int // valid if Keyed
	Keyed   bool
	Flushes bool // it includes FLUSHALL or FLUSHDB
}

// ErrGathersInUnit refuses a command whose reach is AllGroups in a script or transaction, which runs in one group.
const ErrGathersInUnit resp.Error = "ERR Can not run multi sharded command inside a multi exec, lua, or when blocking is not allowed"

// AddKey extends s by a key.
func (s *Scope) AddKey(key []byte) error {
	slot := resp.Slot(key)
	if s.Keyed && slot != s.Slot {
		return resp.ErrCrossSlot
	}
	s.Slot, s.Keyed = slot, true
	return nil
}

// Add extends s by a call of c whose arity is valid.
func (s *Scope) Add(c *Command, args [][]byte) error {
	if c.HasOneKey() && len(args) > 1 {
		return s.AddKey(args[1])
	}
	c, skip := c.Bare()
	args = args[skip:]
	if c.Name == "SPUBLISH" {
		return s.AddKey(args[1])
	}
	if len(c.Keys) == 0 {
		if s.Flushes = s.Flushes || c.IsFlush(); c.Name == "SWAPDB" {
			return resp.ErrClusterSwapDB
		}
		return nil
	}
	var buf [4]KeyPos
	keys, ok := Keys(buf[:0], c, args)
	if !ok { // the call will fail, but its error may depend on the first key
		if key, keyed := FirstKey(c, args); keyed {
			return s.AddKey(key)
		}
	}
	for _, k := range keys {
		if err := s.AddKey(args[k.Pos]); err != nil {
			return err
		}
	}
	if c.CallPattern != nil {
		if at := c.CallPattern(args); at > 0 {
			return s.checkPatterns(args[at:])
		}
	}
	return nil
}

// CheckScriptCall returns an error if a script whose declared keys make up s may not call c. A script
// without keys may use none, because a client sends it to any group.
func (s *Scope) CheckScriptCall(c *Command, args [][]byte) error {
	used := *s
	err := used.Add(c, args)
	switch {
	case used.Flushes:
		return resp.ErrScriptFlush
	case c.DefinesIndex():
		return resp.ErrScriptIndex
	case c.Reach == AllGroups:
		return ErrGathersInUnit
	case used.Keyed && !s.Keyed:
		return resp.ErrScriptNoSlot
	case err == error(resp.ErrCrossSlot):
		return resp.ErrScriptCrossSlot
	}
	return err
}

// HasOneKey reports whether the first argument of c is always its only key.
func (c *Command) HasOneKey() bool {
	if len(c.Keys) != 1 || c.Inner != nil || c.CallPattern != nil {
		return false
	}
	k := &c.Keys[0]
	return k.Index == 1 && k.Last == 0 && k.Flags&(NotKey|Incomplete) == 0 && !k.KeyCount && !k.Unknown && k.Keyword == ""
}

// IsFlush reports whether c is FLUSHALL or FLUSHDB.
func (c *Command) IsFlush() bool { return c.Reach == FlushesKeys }

// DefinesIndex reports whether c changes the definitions of search indexes. The search module's other writes
// change suggestion dictionaries, which are ordinary keys.
func (c *Command) DefinesIndex() bool { return c.Kind == Write && c.Group == Search && !c.HasKeys() }

// checkPatterns checks the BY and GET options of SORT.
func (s *Scope) checkPatterns(options [][]byte) error {
	for i := 0; i+1 < len(options); i++ {
		switch by, get := foldEqual(options[i], "BY"), foldEqual(options[i], "GET"); {
		case by && !s.containsPattern(options[i+1]):
			return resp.ErrSortBySlot
		case get && !s.containsPattern(options[i+1]):
			return resp.ErrSortGetSlot
		case by, get, foldEqual(options[i], "STORE"):
			i++
		}
	}
	return nil
}

// containsPattern reports whether every key that a SORT pattern can form is in s. A pattern without an
// asterisk forms no key.
func (s *Scope) containsPattern(pattern []byte) bool {
	prefix, _, forms := bytes.Cut(pattern, []byte("*"))
	_, tag, _ := bytes.Cut(prefix, []byte("{"))
	return !forms || bytes.IndexByte(tag, '}') > 0 && resp.Slot(prefix) == s.Slot
}
