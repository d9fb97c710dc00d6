// Package model is a model of hashicorp/raft v1.8.0 under a leader that sends an entry before its
// own disk has it, and an explorer that visits every state of it. It runs none of the product's
// code. DESIGN.md says what it has and what it leaves out.
package model

import "math/bits"

// Clause is one part of the rule, or several of them.
type Clause uint16

// The clauses of the rule. A Model can do without each.
const (
	TermWaits         Clause = 1 << iota // a term or a vote is written after all appends are durable
	FollowerWaits                        // a follower's append returns when it is durable
	OwnEntriesWait                       // so does that of a no-op or a configuration
	OneAppend                            // an append begins when the last one is durable
	ApplyWaits                           // an entry is applied when it is durable here
	LowerLeaderCommit                    // LeaderCommitIndex is at most what is durable here
	LowerToldIndex                       // so are a read index and the index in a feed
	FailureEnds                          // a write that fails ends the process
	StartSyncs                           // what a new process finds in its log is durable before it is used
	ReadersFirst                         // a round asks the voters after its readers have come
)

// Model is a cluster of three nodes, and the bounds within which it is explored.
type Model struct {
	Voters  uint8  // how many nodes vote at first; the others are learners
	Terms   uint8  // the last term, at most maxTerm
	Entries uint8  // a leader takes commands and changes while its log is shorter than this
	Late    int    // how many messages may be delayed at one time, at most maxLate
	Changes bool   // whether nodes get and lose their votes
	Without Clause // the clauses that are switched off
}

const (
	nodes   = 3
	maxTerm = 5
	maxLog  = 7 // Entries, and a no-op for each election
	maxLate = 2
)

// state is all that the future depends on. What no longer matters is set to zero, so that equal
// states are seen to be equal.
type state struct {
	nodes [nodes]node
	late  [maxLate]message

	// No node knows the rest. It is there for the invariants.
	applied log   // the longest log that a node has ever applied
	led     set   // the terms that have had a leader
	twice   bool  // one of them has had two
	founded uint8 // the voters before the first configuration entry
}

type role uint8

const (
	follower role = iota
	candidate
	leader
)

type node struct {
	term    uint8
	vote    set // whom it voted for in this term
	log     log
	durable uint8 // the last index that it knows to be on its disk
	hole    uint8 // the first index that it wrongly takes for durable; 0 under the whole rule

	// A crash loses the rest.
	role   role
	commit uint8        // the library's commit index
	votes  set          // a candidate's
	start  uint8        // the index of a leader's no-op
	match  [nodes]uint8 // what a leader's followers have acknowledged above commit
}

// set is a set of nodes, or of terms.
type set = uint8

func only(i uint8) set { return 1 << i }

func majority(of, voters set) bool {
	return 2*bits.OnesCount8(of&voters) > bits.OnesCount8(voters)
}

// entry is a term in the high bits. The low ones are a configuration's voters, or zero in a command
// or a no-op. Commands need no content: a term has one leader, which writes each index once.
type entry uint8

func newEntry(term uint8, voters set) entry { return entry(term<<nodes | voters) }

func (e entry) term() uint8 { return uint8(e) >> nodes }

func (e entry) voters() set { return set(e) & (1<<nodes - 1) }

// log has the entry of index i at i-1.
type log struct {
	entries [maxLog]entry
	last    uint8
}

func (l *log) add(e entry) {
	l.entries[l.last] = e
	l.last++
}

// upTo returns the log without the entries after an index.
func (l log) upTo(index uint8) log {
	l.last = min(l.last, index)
	clear(l.entries[l.last:])
	return l
}

// shared returns the last index up to which two logs are the same.
func (l *log) shared(other *log) uint8 {
	i := uint8(0)
	for i < min(l.last, other.last) && l.entries[i] == other.entries[i] {
		i++
	}
	return i
}

// rank orders logs as a voter does: by the last term, then by the last index.
func (l *log) rank() int {
	if l.last == 0 {
		return 0
	}
	return int(l.entries[l.last-1].term())<<8 | int(l.last)
}

// configuration returns a node's latest one, which counts whether it is committed or not.
func (s *state) configuration(i uint8) (voters set, index uint8) {
	l := &s.nodes[i].log
	for index = l.last; index > 0; index-- {
		if voters = l.entries[index-1].voters(); voters != 0 {
			return voters, index
		}
	}
	return s.founded, 0
}

type kind uint8

const (
	none kind = iota
	requestVote
	voteGranted
	appendEntries
	appended
	toldIndex // a read index, or the index in the feed of forwarded writes
)

// message carries the sender's whole log where the real one has a part of it. The receiver takes
// from it what the library's search for the last shared entry would bring.
type message struct {
	kind     kind
	from, to uint8
	term     uint8
	index    uint8 // what is committed; in appended, what was stored
	log      log
}
