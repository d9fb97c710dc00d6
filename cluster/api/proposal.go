// Package api is what a node can be asked, and what it answers: proposals, requests to
// join, its status, audits and errors. The server and the cluster talk in these types, so
// neither imports the other.
package api

import "github.com/raftkv/raftkv/fsm/entry"

// The types of a log entry, for packages that make proposals but do not encode them.
type (
	Command = entry.Command
	Watch   = entry.Watch
	// Script is who calls a script.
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
	// Forward has another node log it, if one leads: this node answers when it has applied it.
	// Otherwise the outcome is a NotLeaderError then.
	Forward bool
	// Users is the revision of the users that have permitted a proposal with Forward. If the
	// leader knows newer ones, the outcome is ErrOutdated.
	Users uint64
	// Done is called exactly once, and must not block. It gets the replies of all
	// commands, one after the other in RESP form and valid only during the call, or one
	// of this package's errors. After ErrUnknownOutcome the proposal may take effect or
	// not. After a PartialError its first commands did. After any other error it
	// certainly does not.
	Done func(reply []byte, err error)

	progress *progress // nil until Advance is called
}

// Cost returns how many microseconds its scripts are expected to take.
func (p *Proposal) Cost() (µs int) {
	for i := range p.Commands {
		if c := p.Commands[i].Caller; c != nil {
			µs += int(c.Cost)
		}
	}
	return µs
}

// JoinRequest asks for a node to be added. Learner leaves it without a vote.
type JoinRequest struct {
	ID      string
	Raft    string
	Learner bool
	// Force gives the node its vote even if the new configuration has no reachable quorum. It is
	// ignored if the node asks to be added itself.
	Force bool `json:",omitempty"`
	// Token is the join token of a node that asks to be added itself.
	Token string `json:",omitempty"`
}

// Caller is what a forwarded command needs to know about the connection it came from.
type Caller struct {
	DB    int
	Proto int
}
