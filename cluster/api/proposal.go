// Package api defines the requests that a node accepts and the results that it returns: proposals,
// join requests, status, audits and errors. Packages server and cluster share these types, so
// neither imports the other.
package api

import (
	"iter"

	"github.com/raftkv/raftkv/cluster/lease"
	"github.com/raftkv/raftkv/cluster/secret"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/system"
)

// Aliases for packages that build proposals but do not encode them.
type (
	Command = entry.Command
	Watch   = entry.Watch
	// Script describes the caller of a script.
	Script = entry.Caller
	// Content is the part of a proposal that goes into the log.
	Content = entry.Proposal
	// Budget limits the cost of an entry.
	Budget = entry.Limits
)

// Proposal wraps an entry.Proposal with the RESP version of its reply and a callback that receives
// the outcome.
type Proposal struct {
	entry.Proposal
	// Proto is the RESP version of the reply, 2 or 3.
	Proto int
	// Forward makes a follower send the proposal to the leader. The follower replies to the client
	// once it has applied the entry itself. Without Forward, a follower returns a NotLeaderError.
	Forward bool
	// Users is the ACL revision that authorized a forwarded proposal. If its user has changed since,
	// the outcome is ErrOutdated. UserTag is the system.Tag of that user, or 0 to stand for any user.
	Users, UserTag uint64
	// Lease is set if another node has forwarded the proposal. The proposal is logged only while the lease is valid.
	// Proposals that are submitted together must have the same lease.
	Lease *lease.Lease
	// Done is called exactly once and must not block. It receives either the concatenated RESP
	// replies, valid only during the call, or one of this package's errors. ErrUnknownOutcome means
	// that the proposal may or may not take effect, and a PartialError means that its first
	// commands took effect. Any other error means that the proposal had no effect.
	Done func(reply []byte, err error)
	// Trace, if not nil, is overwritten with the trace of the entry that completes the proposal,
	// before Done is called. It is left unchanged if no entry does.
	Trace *Trace

	progress *progress // nil until Advance is called
}

// Entries yields the entry.Proposal of each proposal in groups, which is the part that goes into the log.
func Entries(groups ...[]Proposal) iter.Seq[*entry.Proposal] {
	return func(yield func(*entry.Proposal) bool) {
		for _, ps := range groups {
			for i := range ps {
				if !yield(&ps[i].Proposal) {
					return
				}
			}
		}
	}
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
	// Force promotes the node even if the new configuration has no reachable quorum. It is honored
	// only in an operator's request, not when a node asks to join by itself.
	Force bool `json:",omitempty"`
	// Token is the join token presented by a node that requests its own admission.
	Token string `json:",omitempty"`
	// Author is set from the context of an operator's request; see WithAuthor.
	Author *system.Stamp `json:",omitempty"`
	// Claimed is set if the node asks only because the cluster has called it.
	Claimed bool `json:",omitempty"`
	// Proof is what a node that lacks the cluster secret has proved to the member that forwards its request.
	Proof *secret.Proof `json:",omitempty"`
}

// Caller is the connection state that a forwarded command needs.
type Caller struct {
	DB    int
	Proto int
}
