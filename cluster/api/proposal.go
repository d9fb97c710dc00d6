// Package api defines the requests that a node accepts and the results that it returns: proposals,
// join requests, status, audits and errors. Packages server and cluster share these types, so
// neither imports the other.
package api

import "github.com/raftkv/raftkv/fsm/entry"

// Aliases for packages that build proposals but do not encode them.
type (
	Command = entry.Command
	Watch   = entry.Watch
	// Script describes the caller of a script.
	Script = entry.Caller
	// Content is the part of a proposal that goes into the log.
	Content = entry.Proposal
	// Budget limits the cost of an entry.
	Budget = entry.Budget
)

// Proposal is an entry.Proposal, with the protocol for its reply and a function that
// receives the outcome.
type Proposal struct {
	entry.Proposal
	// Proto is the RESP version of the reply, 2 or 3.
	Proto int
	// Forward sends the proposal to the leader if this node is a follower, which replies once it
	// has applied the entry. Without Forward, a follower returns a NotLeaderError.
	Forward bool
	// Users is the ACL revision that authorized a forwarded proposal. If the leader has a newer
	// revision, the outcome is ErrOutdated.
	Users uint64
	// Done is called exactly once and must not block. It receives either the concatenated RESP
	// replies, valid only during the call, or one of this package's errors. After ErrUnknownOutcome
	// the proposal may or may not take effect. After a PartialError its first commands did. After
	// any other error it has no effect.
	Done func(reply []byte, err error)

	progress *progress // nil until Advance is called
}

// Cost returns the estimated run time of the proposal's scripts, in microseconds.
func (p *Proposal) Cost() (µs int) {
	for i := range p.Commands {
		if c := p.Commands[i].Caller; c != nil {
			µs += int(c.Cost)
		}
	}
	return µs
}

// JoinRequest asks for a node to be added. With Learner set, the node does not vote.
type JoinRequest struct {
	ID      string
	Raft    string
	Learner bool
	// Force promotes the node even if the new configuration has no reachable quorum. It is ignored
	// in a node's own request.
	Force bool `json:",omitempty"`
	// Token is the join token of a node that asks to be added itself.
	Token string `json:",omitempty"`
}

// Caller is the connection state that a forwarded command needs.
type Caller struct {
	DB    int
	Proto int
}
