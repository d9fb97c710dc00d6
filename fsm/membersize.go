package fsm

import "github.com/raftkv/raftkv/fsm/keyspace"

// MemberSize estimates the reply of a write that returns a member of the collection at key. Like ReplySize, it assumes
// members of average size.
func (m *Machine) MemberSize(db int, key []byte, args [][]byte) int64 {
	if !keyspace.IsDBNumber(db) {
		return 0
	}
	size, ok := m.memberSize(db, key, false)
	if !ok {
		m.warmCommand(db, args)
		size, _ = m.memberSize(db, key, true)
	}
	return size
}

// memberSize implements MemberSize. ok is false if the value is cold, unless warm is set.
func (m *Machine) memberSize(db int, key []byte, warm bool) (size int64, ok bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	e, exists := m.view(db).Peek(key)
	if !exists || e.Type() == keyspace.String {
		return 0, true
	}
	if e.Cold() && !warm {
		return 0, false
	}
	return int64(e.Size() / max(e.Value().(keyspace.Collection).Len(), 1)), true
}
