package model

// step labels a state transition.
type step struct {
	node uint8
	does string
	msg  message // the message sent or received, if any
}

// visitor is called with each successor state, which it may modify.
type visitor func(step, state)

func (m *Model) has(c Clause) bool { return m.Without&c == 0 }

// first returns the initial state: node 0 leads term 1 and all entries are durable everywhere.
func (m *Model) first() state {
	s := state{initialVoters: only(m.Voters) - 1, led: only(1)}
	for i := range s.nodes {
		s.nodes[i] = node{term: 1, vote: only(0)}
	}
	s.nodes[0].role = leader
	return s
}

// next visits all successors of s.
func (m *Model) next(s *state, visit visitor) {
	for i := range uint8(nodes) {
		m.disk(s, i, visit)
		m.elections(s, i, visit)
		if m.Copies {
			m.copyLog(s, i, visit)
		}
		if s.nodes[i].role == leader {
			m.lead(s, i, visit)
		}
	}
	for slot, msg := range s.late {
		if msg.kind != none {
			t := *s
			t.late[slot] = message{}
			visit(step{msg.to, "never gets", msg}, t)
			m.receive(&t, step{msg.to, "gets the delayed", msg}, visit)
		}
	}
}

// disk completes a write or crashes the node. A crashed node restarts immediately; downtime is
// modeled as taking no steps.
func (m *Model) disk(s *state, i uint8, visit visitor) {
	n := &s.nodes[i]
	sure := n.durable
	if n.hole > 0 {
		sure = n.hole - 1
	}
	for kept := sure; kept <= n.log.last; kept++ { // the disk may hold more than the node knows to be durable
		t := *s
		t.nodes[i] = node{term: n.term, vote: n.vote, log: n.log.upTo(kept), durable: kept}
		if kept < n.log.last {
			visit(step{node: i, does: "loses power, and the end of its log"}, t)
			continue
		}
		visit(step{node: i, does: "starts again with its whole log"}, t)
		if !m.has(StartSyncs) && sure < kept {
			t.nodes[i].hole = sure + 1
			visit(step{node: i, does: "is killed, and finds the end of its log in the page cache"}, t)
		}
	}
	if n.durable < n.log.last {
		t := *s
		t.nodes[i].sync()
		visit(step{node: i, does: "learns that its log is durable"}, t)
		if !m.has(FailureExits) { // otherwise a failed write is one of the crashes above
			t.nodes[i].hole = sure + 1
			visit(step{node: i, does: "goes on after its write has failed"}, t)
		}
	}
}

// sync completes the in-flight appends.
func (n *node) sync() { n.durable = n.log.last }

// follow models hashicorp/raft's setState(Follower), which keeps the commit index.
func (n *node) follow() {
	n.role, n.votes, n.start, n.match = follower, 0, 0, [nodes]uint8{}
}

// enter advances n to term, if term is later.
func (m *Model) enter(n *node, term uint8) {
	if term <= n.term {
		return
	}
	if m.has(TermWaits) {
		n.sync()
	}
	n.follow()
	n.term, n.vote = term, 0
}

// elections lets a node campaign at any time, as after TimeoutNow. Pre-vote and leader stickiness
// only make elections rarer.
func (m *Model) elections(s *state, i uint8, visit visitor) {
	n := &s.nodes[i]
	voters, _ := s.configuration(i)
	if n.term < m.Terms && voters&only(i) != 0 {
		t := *s
		m.enter(&t.nodes[i], n.term+1)
		t.nodes[i].role, t.nodes[i].vote = candidate, only(i)
		m.count(&t, i, i)
		visit(step{node: i, does: "stands for election"}, t)
	}
	for j := range uint8(nodes) {
		if term := s.nodes[j].term; term > n.term { // learned from a heartbeat or a rejection
			t := *s
			m.enter(&t.nodes[i], term)
			visit(step{node: i, does: "hears of a later term"}, t)
		}
		if n.role == candidate && voters&^n.votes&only(j) != 0 {
			m.send(s, message{kind: requestVote, from: i, to: j, term: n.term, log: n.log}, visit)
		}
	}
}

// copyLog lets node i copy any prefix of another node's log, unless that replaces an entry that i knows to be
// committed. The copy acknowledges and commits nothing.
func (m *Model) copyLog(s *state, i uint8, visit visitor) {
	own := &s.nodes[i]
	for j := range s.nodes {
		source := &s.nodes[j].log
		shared := own.log.shared(source)
		if own.role == leader || shared < own.commit || m.has(CopyIsNewer) && source.rank() <= own.log.rank() {
			continue
		}
		for last := shared + 1; last <= source.last; last++ {
			t := *s
			n := &t.nodes[i]
			m.enter(n, source.entries[source.last-1].term())
			n.follow()
			n.log = source.upTo(last)
			n.sync()
			visit(step{node: i, does: "copies entries from another log"}, t)
		}
	}
}

// count records a vote for candidate i. With a quorum, i becomes leader and appends its no-op.
func (m *Model) count(s *state, i, voter uint8) {
	n := &s.nodes[i]
	n.votes |= only(voter)
	if voters, _ := s.configuration(i); !majority(n.votes, voters) {
		return
	}
	s.twice = s.twice || s.led&only(n.term) != 0
	s.led |= only(n.term)
	n.role, n.votes, n.start = leader, 0, n.log.last+1
	m.dispatch(s, i, 0, m.has(OwnEntriesWait))
}

// lead visits the steps of a leader.
func (m *Model) lead(s *state, i uint8, visit visitor) {
	n := &s.nodes[i]
	t := *s
	t.nodes[i].follow()
	visit(step{node: i, does: "steps down in its term"}, t)
	if n.log.last < m.Entries {
		t = *s
		m.dispatch(&t, i, 0, false)
		visit(step{node: i, does: "begins to write a command"}, t)
	}
	voters, since := s.configuration(i)
	stable := n.commit >= since && n.commit >= n.start // configurationChangeChIfStable
	for j := range uint8(nodes) {
		if m.Changes && stable && n.log.last < m.Entries && voters != only(j) {
			t = *s
			m.dispatch(&t, i, voters^only(j), m.has(OwnEntriesWait))
			visit(step{node: i, does: "logs a configuration"}, t)
		}
		if j != i {
			m.send(s, message{appendEntries, i, j, n.term, m.lowered(n, LowerLeaderCommit), n.log}, visit)
			m.send(s, message{reportedIndex, i, j, n.term, m.lowered(n, LowerReportedIndex), n.log}, visit)
		}
	}
}

// lowered returns the commit index as capped by clause c.
func (m *Model) lowered(n *node, c Clause) uint8 {
	if m.has(c) {
		return min(n.commit, n.durable)
	}
	return n.commit
}

// dispatch models hashicorp/raft's dispatchLogs. If voters is not empty, the entry is a
// configuration.
func (m *Model) dispatch(s *state, i uint8, voters set, wait bool) {
	n := &s.nodes[i]
	if m.has(OneAppend) {
		n.sync()
	}
	before, _ := s.configuration(i)
	n.log.add(newEntry(n.term, voters))
	if wait {
		n.sync()
	}
	n.recalculate(i, before) // hashicorp/raft counts the leader before it adopts the new configuration
	if voters != 0 {
		n.recalculate(i, voters)
	}
}

// recalculate models hashicorp/raft's commitment.recalculate. It counts the leader's whole log,
// durable or not.
func (n *node) recalculate(self uint8, voters set) {
	for index := max(n.commit+1, n.start); index <= n.log.last; index++ {
		have := only(self)
		for j, match := range n.match {
			if match >= index {
				have |= only(uint8(j))
			}
		}
		if majority(have, voters) {
			n.commit = index
		}
	}
	for j, match := range n.match {
		if match <= n.commit || match < n.start || voters&only(uint8(j)) == 0 {
			n.match[j] = 0
		}
	}
}

// send delivers or delays a request. A lost request is modeled as never sent.
func (m *Model) send(s *state, msg message, visit visitor) {
	m.receive(s, step{msg.to, "gets", msg}, visit)
	m.delay(*s, step{msg.from, "sends, with a delay,", msg}, msg, visit)
}

// delay holds a message for later delivery, if a slot is free.
func (m *Model) delay(t state, st step, msg message, visit visitor) {
	for slot := range m.Late {
		if t.late[slot].kind == none {
			t.late[slot] = msg
			visit(st, t)
			return
		}
	}
}

// receive delivers a step's message.
func (m *Model) receive(s *state, st step, visit visitor) {
	t, msg := *s, &st.msg
	n := &t.nodes[msg.to]
	if msg.term < n.term {
		return
	}
	switch msg.kind {
	case requestVote:
		m.enter(n, msg.term)
		voters, _ := t.configuration(msg.to)
		if voters&only(msg.from) != 0 && n.vote&^only(msg.from) == 0 && msg.log.rank() >= n.log.rank() {
			n.vote = only(msg.from)
			m.answer(&t, st, message{kind: voteGranted, from: msg.to, to: msg.from, term: n.term}, visit)
		}
	case appendEntries:
		m.enter(n, msg.term)
		n.follow()
		m.appendEntries(&t, st, visit)
	case reportedIndex: // transport.Committed
		if msg.term == n.term {
			n.commit = max(n.commit, min(msg.index, n.log.shared(&msg.log)))
			visit(st, t)
		}
	default:
		m.answered(&t, msg)
		visit(st, t)
	}
}

// appendEntries lets a follower store any nonempty prefix of the entries it lacks. If it lacks
// none, it acknowledges without writing.
func (m *Model) appendEntries(s *state, st step, visit visitor) {
	msg := &st.msg
	shared := s.nodes[msg.to].log.shared(&msg.log)
	for last := min(shared+1, msg.log.last); last <= msg.log.last; last++ {
		t := *s
		n := &t.nodes[msg.to]
		if last > shared {
			n.log, n.durable = msg.log.upTo(last), min(n.durable, shared)
			if n.hole > shared {
				n.hole = 0
			}
			if m.has(FollowerWaits) {
				n.sync()
			}
		}
		if msg.index > n.commit {
			n.commit = min(msg.index, n.log.last)
		}
		m.answer(&t, st, message{kind: appended, from: msg.to, to: msg.from, term: n.term, index: last}, visit)
	}
}

// answer drops, delays or delivers a response.
func (m *Model) answer(s *state, st step, answer message, visit visitor) {
	visit(st, *s)
	st.does = "answers, with a delay,"
	m.delay(*s, st, answer, visit)
	t := *s
	m.answered(&t, &answer)
	st.does = "answers"
	visit(st, t)
}

// answered handles a response.
func (m *Model) answered(s *state, msg *message) {
	n := &s.nodes[msg.to]
	switch {
	case !s.matters(msg):
	case msg.kind == voteGranted:
		m.count(s, msg.to, msg.from)
	default:
		n.match[msg.from] = max(n.match[msg.from], msg.index)
		voters, _ := s.configuration(msg.to)
		n.recalculate(msg.to, voters)
	}
}

// matters reports whether a message can still have an effect.
func (s *state) matters(msg *message) bool {
	n := &s.nodes[msg.to]
	switch msg.kind {
	case voteGranted:
		return msg.term == n.term && n.role == candidate
	case appended:
		return msg.term == n.term && n.role == leader && msg.index > n.commit
	case reportedIndex:
		return msg.term >= n.term && msg.index > 0
	}
	return msg.term >= n.term
}
