package route

import (
	"bytes"
	"maps"
	"sync"
	"time"

	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// crossSlotLogInterval is the minimum time between log lines about the same command.
const crossSlotLogInterval = time.Minute

// maxLogSubjects limits how many pairs of command and script have their own rate limit for log messages.
const maxLogSubjects = 1024

// Wildcards holds the characters that have a special meaning in a pattern of keys.
const Wildcards = `*?[\`

// crossSlotStats counts the calls that "cross-slot refuse" would reject.
type crossSlotStats struct {
	mu     sync.Mutex
	calls  map[string]int64     // by declared command
	logged map[string]time.Time // time of the last log message, by command and script
}

// RefusesCrossSlot reports whether commands must stay within one slot.
func (r *Route) RefusesCrossSlot() bool {
	return system.ConfinesToSlot(r.cfg.slots.crossSlot.Load()) || r.ShardState().Sharded()
}

// SplitsCrossSlot reports whether the client's commands whose reach is spec.ManySlots may use several slots.
func (r *Route) SplitsCrossSlot() bool {
	return r.cfg.slots.crossSlot.Load() == system.CrossSlotSplit && r.Routes()
}

// CountsCrossSlot reports whether commands that use several slots run and are counted.
func (r *Route) CountsCrossSlot() bool { return r.cfg.slots.crossSlot.Load() == system.CrossSlotCount }

// CrossSlot applies the cross-slot setting to a call of decl that could not run with several groups, for
// the given reason. It returns the reason if the call must be rejected.
func (r *Route) CrossSlot(decl *spec.Command, reason error) error {
	if r.RefusesCrossSlot() {
		return r.ExplainCrossSlot(decl, reason)
	}
	if !r.CountsCrossSlot() {
		return nil
	}
	message := "command would be rejected with cross-slot refuse"
	if decl.Reach == spec.ManySlots && decl.Prefix == nil {
		message += ", and split with cross-slot split"
	}
	if calls, log := r.cfg.crossSlot.add(decl.FullName(), ""); log {
		r.cfg.Log.Warn(message, "command", decl.FullName(), "calls", calls, "error", reason)
	}
	return nil
}

// CountNeedsOneGroup counts a call that the cross-slot setting never rejects, but that cannot work with several groups.
func (r *Route) CountNeedsOneGroup(decl *spec.Command, reason string) {
	if calls, log := r.cfg.crossSlot.add(decl.FullName(), ""); log {
		r.cfg.Log.Warn("command needs a single group", "command", decl.FullName(), "calls", calls, "reason", reason)
	}
}

// CountScript is like CountNeedsOneGroup, for a script or function that decl has run. The log names each script.
func (r *Route) CountScript(decl *spec.Command, script, reason string) {
	if _, log := r.cfg.crossSlot.add(decl.FullName(), script); log {
		r.cfg.Log.Warn("script needs a single group", "command", decl.FullName(), "script", script, "reason", reason)
	}
}

// WantsOneGroup reports whether the client has asked to see only the keys of this node's group.
func (r *Route) WantsOneGroup() bool { return r.keepLocal }

// PatternSlots returns the slots of the keys that a pattern can match: one, if it begins with a literal hash tag.
func PatternSlots(pattern []byte) shard.Range {
	if i := bytes.IndexAny(pattern, Wildcards); i >= 0 {
		pattern = pattern[:i]
	}
	if _, tag, _ := bytes.Cut(pattern, []byte("{")); bytes.IndexByte(tag, '}') <= 0 {
		return shard.All()
	}
	return shard.Range{First: resp.Slot(pattern), Last: resp.Slot(pattern)}
}

// ExplainCrossSlot adds a remedy to CROSSSLOT for a client that does not know of slots. decl is nil for a command in a
// transaction.
func (r *Route) ExplainCrossSlot(decl *spec.Command, err error) error {
	const hashTags = resp.ErrCrossSlot + ": give them a common hash tag, as in {user1}:cart and {user1}:orders"
	switch {
	case err != error(resp.ErrCrossSlot) || !r.Routes() || !r.SeparatesSlots():
		return err
	case decl != nil && decl.Reach == spec.ManySlots && decl.Prefix == nil:
		return hashTags + ", or let this command be split with CONFIG SET cross-slot split"
	}
	return hashTags
}

// linksName stands for the stored compaction rules among the names of commands.
const linksName = "rules"

// countLinks counts the existing rules that would keep a second group from being added. It visits all keys.
func (c *Config) countLinks() {
	count, link := c.Machine.CrossSlotLinks()
	if count == 0 {
		return
	}
	for range count {
		c.crossSlot.add(linksName, "")
	}
	c.Log.Warn("compaction rules connect keys of different slots, so no group can be added", "rules", count,
		"db", link.DB, "key", link.From, "other", link.To)
}

// CrossSlotCalls returns this node's counts by command name, since the setting last changed.
func (r *Route) CrossSlotCalls() map[string]int64 {
	s := &r.cfg.crossSlot
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.calls)
}

// add counts a call of the named command. script names the script that the call ran, and may be empty. add returns the
// command's total count, and whether a log message is due.
func (s *crossSlotStats) add(name, script string) (calls int64, log bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.calls == nil {
		s.calls, s.logged = map[string]int64{}, map[string]time.Time{}
	}
	s.calls[name]++
	subject := name + " " + script
	if _, known := s.logged[subject]; !known && len(s.logged) >= maxLogSubjects {
		subject = name + " "
	}
	if log = time.Since(s.logged[subject]) >= crossSlotLogInterval; log {
		s.logged[subject] = time.Now()
	}
	return s.calls[name], log
}

func (s *crossSlotStats) reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls, s.logged = nil, nil
}
