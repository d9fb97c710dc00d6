package fsm

import "github.com/raftkv/raftkv/fsm/keyspace"

// MemberSize estimates the reply of a write that returns a member of the collection at key. Like ReplySize, it assumes
// members of average size.
func (m *Machine) MemberSize(db int, key []byte, args [][]byte) int64 {
	if !keyspace.IsDBNumber(db) {
		return 0
	}
	m.warmCommand(db, args)
	m.mu.RLock()
	defer m.mu.RUnlock()
	if e, ok := m.view(db).Peek(key); ok && e.Type() != keyspace.String {
		if value, ok := e.Value().(keyspace.Collection); ok {
			return int64(e.Size() / max(value.Len(), 1))
		}
	}
	return 0
}
