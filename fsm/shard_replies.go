package fsm

import (
	"github.com/raftkv/raftkv/fsm/commands"
	"github.com/raftkv/raftkv/fsm/dedup"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

const (
	errUnconfirmed resp.Error = "TRYAGAIN The home group has yet to confirm the session; the command was not run now"
	errOnceNoKey   resp.Error = "ERR with several groups, only a command with a key can run exactly once"
)

// ExportReplies returns a stream of the stored exactly-once replies that belong to the slots in r.
func (m *Machine) ExportReplies(r shard.Range) shard.Stream {
	sel := dedup.Selection{Slots: r, Untagged: true}
	if s := m.Shards(); s != nil && s.Out != nil && s.Out.Slots == r {
		// Replies from before sharding may belong to any slot. A group gets them with its first slots.
		target, _ := s.Group(s.Out.Target)
		sel.Untagged = target.Replacement || len(s.Owners.Of(target.Name)) == 0
	}
	return dedup.NewSender(func(fn func(*dedup.Store, int64)) {
		m.mu.Lock()
		defer m.mu.Unlock()
		fn(m.dedup, m.status.current.now)
	}, sel)
}

// ReadSessions calls fn with the sessions of m and the log time. fn must be brief, and change nothing.
func (m *Machine) ReadSessions(fn func(s *dedup.Store, now int64)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	fn(m.dedup, m.status.current.now)
}

// missingSession returns the error for a session that cannot be used.
func (k dedupView) missingSession(name []byte) error {
	if id, ok := commands.SessionID(name); ok && !k.system.Shards().IsHome() && k.store.Unconfirmed(id) {
		return errUnconfirmed
	}
	return resp.ErrNoSession
}

// tag returns the Tag for a command's reply. It rejects a command without keys, whose retry could go to any group.
func (k dedupView) tag(args [][]byte) (dedup.Tag, error) {
	if !k.system.Shards().Sharded() {
		return 0, nil
	}
	version := k.system.Effective()
	c, err := find(args, version)
	for err == nil && c.Words > 0 {
		c, args, err = c.unwrap(args, version)
	}
	var scope spec.Scope
	if err == nil {
		err = scope.Add(&c.Command.Command, args)
	}
	if err == nil && !scope.Keyed {
		err = errOnceNoKey
	}
	return dedup.TagOf(scope.Slot), err
}
