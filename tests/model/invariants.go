package model

// The invariants, as a Result names the one that is broken.
const (
	Replaced   = "an applied entry was lost or replaced"
	TwoLeaders = "a term has had two leaders"
	Mismatch   = "two logs have the same entry after different ones"
	StaleRead  = "a read can miss an applied entry"
)

// settle has each node apply all that it may, which is the worst case for every invariant. It
// returns the invariant that is broken, if any.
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

// check returns the other invariant that is broken in a state, if any.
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

// readsStale reports whether a round that node i begins now could succeed with an index below an
// entry that is applied somewhere. Terms only grow, so a voter in a later term never agrees. Any
// other may, at some time. Rounds change nothing and share nothing, so this covers any number of
// them at once.
func (m *Model) readsStale(s *state, i uint8) bool {
	n := &s.nodes[i]
	index := m.lowered(n, ApplyWaits) // a leader reads at what it may apply
	if n.role != leader || index < n.start || index >= s.applied.last {
		return false
	}
	var agree set
	for j := range uint8(nodes) {
		if s.nodes[j].term <= n.term || !m.has(ReadersFirst) { // an answer from before the reader came
			agree |= only(j)
		}
	}
	voters, _ := s.configuration(i)
	return majority(agree, voters)
}
