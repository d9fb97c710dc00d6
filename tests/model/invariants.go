package model

// Invariant names, as reported in Result.Broken.
const (
	Replaced   = "an applied entry was lost or replaced"
	TwoLeaders = "a term has had two leaders"
	Mismatch   = "two logs have the same entry after different prefixes"
	StaleRead  = "a read can miss an applied entry"
)

// settle applies all eligible entries on every node, which is the worst case for every invariant.
// It returns the violated invariant, if any.
func (m *Model) settle(s *state) string {
	for slot := range s.late {
		if !s.matters(&s.late[slot]) {
			s.late[slot] = message{}
		}
	}
	for i := range s.nodes {
		n := &s.nodes[i]
		applied := n.log.upTo(m.lowered(n, ApplyWaits))
		if applied.shared(&s.applied) < min(applied.last, s.applied.last) {
			return Replaced
		}
		if applied.last > s.applied.last {
			s.applied = applied
		}
	}
	return ""
}

// check returns which of the remaining invariants s violates, if any.
func (m *Model) check(s *state) string {
	if s.twice {
		return TwoLeaders
	}
	for i := range uint8(nodes) {
		a, b := &s.nodes[i].log, &s.nodes[(i+1)%nodes].log
		for k := a.shared(b); k < min(a.last, b.last); k++ {
			if a.entries[k].term() == b.entries[k].term() {
				return Mismatch
			}
		}
		if m.readsStale(s, i) {
			return StaleRead
		}
	}
	return ""
}

// readsStale reports whether a ReadIndex round started now by node i could succeed with an index
// below an entry applied on some node. Terms only increase, so a voter in a later term never
// confirms; any other voter eventually may. Rounds have no side effects or shared state, so this
// also covers concurrent rounds.
func (m *Model) readsStale(s *state, i uint8) bool {
	n := &s.nodes[i]
	index := m.lowered(n, ApplyWaits) // a leader's read index is the highest index it may apply
	if n.role != leader || index < n.start || index >= s.applied.last {
		return false
	}
	var agree set
	for j := range uint8(nodes) {
		if s.nodes[j].term <= n.term || !m.has(ReadersFirst) { // a response that predates the read
			agree |= only(j)
		}
	}
	voters, _ := s.configuration(i)
	return majority(agree, voters)
}
