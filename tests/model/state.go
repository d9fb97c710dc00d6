// Package model is an exhaustive model checker for hashicorp/raft v1.8.0 with a leader that
// replicates entries before they are locally durable. It runs no product code. DESIGN.md describes
// its scope.
package model

import "math/bits"

// Clause is a set of clauses of the commit rule.
type Clause uint16

// The clauses of the commit rule. Model.Without can disable each of them.
const (
	TermWaits          Clause = 1 << iota // a term or vote is written only after all appends are durable
	FollowerWaits                         // a follower's append returns only once durable
	OwnEntriesWait                        // no-op and configuration appends return only once durable
	OneAppend                             // an append starts only after the previous append is durable
	ApplyWaits                            // an entry is applied only once locally durable
	LowerLeaderCommit                     // LeaderCommitIndex is capped at the durable index
	LowerReportedIndex                    // read and feed indexes are capped at the durable index
	FailureExits                          // the process exits after a failed write
	StartSyncs                            // the log is synced at startup, before use
	ReadersFirst                          // a ReadIndex round starts after its readers arrive
	CopyIsNewer                           // a node copies only a log that is more up to date than its own
)

// Model is a three-node cluster and its exploration bounds.
type Model struct {
	Voters  uint8  // initial voters; the other nodes are learners
	Terms   uint8  // the last term, at most maxTerm
	Entries uint8  // leaders accept proposals while the log is shorter than this
	Late    int    // limit on simultaneously delayed messages, at most maxLate
	Changes bool   // enables membership changes
	Copies  bool   // lets nodes copy each other's logs, as package logcopy does
	Without Clause // disabled clauses
}

const (
	nodes   = 3
	maxTerm = 5
	maxLog  = 7 // Entries, and a no-op for each election
	maxLate = 2
)

// state is the complete model state. Irrelevant fields are zeroed so that equivalent states compare
// equal.
type state struct {
	nodes [nodes]node
	late  [maxLate]message

	// Ghost state, used only by the invariants.
	applied       log   // the longest log that a node has ever applied
	led           set   // the terms that have had a leader
	twice         bool  // some term has had two leaders
	initialVoters uint8 // the voters before the first configuration entry
}

type role uint8

const (
	follower role = iota
	candidate
	leader
)

type node struct {
	term    uint8
	vote    set // candidate voted for in this term
	log     log
	durable uint8 // last index known to be durable
	hole    uint8 // first index wrongly considered durable; 0 if all clauses are enabled

	// Volatile state, lost in a crash.
	role   role
	commit uint8        // hashicorp/raft's commit index
	votes  set          // votes received as a candidate
	start  uint8        // the index of a leader's no-op
	match  [nodes]uint8 // on a leader, followers' match indexes above commit
}

// set is a set of nodes, or of terms.
type set = uint8

func only(i uint8) set { return 1 << i }

func majority(of, voters set) bool {
	return 2*bits.OnesCount8(of&voters) > bits.OnesCount8(voters)
}

// entry holds a term in its high bits. The low bits are a configuration's voters, or zero for a
// command or no-op. Commands need no payload, because a term's single leader writes each index
// once.
type entry uint8

func newEntry(term uint8, voters set) entry { return entry(term<<nodes | voters) }

func (e entry) term() uint8 { return uint8(e) >> nodes }

func (e entry) voters() set { return set(e) & (1<<nodes - 1) }

// log stores the entry with index i at position i-1.
type log struct {
	entries [maxLog]entry
	last    uint8
}

func (l *log) add(e entry) {
	l.entries[l.last] = e
	l.last++
}

// upTo returns the log truncated after index.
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

// configuration returns a node's latest configuration, committed or not.
func (s *state) configuration(i uint8) (voters set, index uint8) {
	l := &s.nodes[i].log
	for index = l.last; index > 0; index-- {
		if voters = l.entries[index-1].voters(); voters != 0 {
			return voters, index
		}
	}
	return s.initialVoters, 0
}

type kind uint8

const (
	none kind = iota
	requestVote
	voteGranted
	appendEntries
	appended
	reportedIndex // a read index, or the index in the feed of forwarded writes
)

// message carries the sender's whole log, whereas a real message carries a suffix. The receiver
// takes what hashicorp/raft's search for the last matching entry would deliver.
type message struct {
	kind     kind
	from, to uint8
	term     uint8
	index    uint8 // commit index; in an appended message, the last stored index
	log      log
}
