package fsm

// PinnedBytes estimates the part of Bytes that cannot go cold, whether or not this node has tiering. It reads a sample
// of bounded size under the read lock.
func (m *Machine) PinnedBytes() int64 {
	if exact := m.TieringStats().Pinned; exact > 0 {
		return exact
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	return max(m.keys.Bytes()-m.ColdBytes()-m.keys.SpillableBytes(), 0)
}

// CancelSnapshots makes every open snapshot fail with err when it is written, so that its owner releases it.
func (m *Machine) CancelSnapshots(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.pressure.Cancel(err)
}
