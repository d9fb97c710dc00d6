// Package forward forwards proposals from a follower to the leader. The leader only logs them; the
// follower recognizes them by their tickets as it applies the log and generates the replies itself,
// so it learns the outcome even if the leader dies.
//
// The package does not depend on Raft: the caller reports the leader and the applied index. See
// DESIGN.md for the protocol.
package forward

import (
	"encoding/binary"
	"errors"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/wire"
)

// Feed is a message stream to another node; see transport.Feed.
type Feed interface {
	ID() string
	Send(code uint8, body []byte) error
	Receive() (code uint8, body []byte, err error)
	Close()
}

// Message codes. The comment on each code describes the message body, in which integers are
// uvarints.
const (
	// Follower to leader.
	codeHello  uint8 = iota + 1 // term; always the first message
	codeGroups                  // group count, group heads, then a batch of all proposals
	codeWait                    // like codeGroups, for a single blocking command
	codeChunk                   // group head, proposal size, offset, data
	codeCancel                  // tickets of the blocking commands to cancel
	codeUsed                    // key accesses, each as database, length, key

	// Leader to follower.
	codeFence     // a log index after which no proposal of an earlier feed is logged; acceptsTags; a clock reading
	codeCommitted // a committed index; then, except from older leaders, how many of the feed's proposals are queued
	codeRefused   // ticket and reason; also refuses the rest of the group
	codeCanceled  // ticket of a blocking command canceled without effect
	codeMore      // request for the next chunk

	// Follower to leader, after acceptsTags.
	codeTagged // codeGroups or codeWait, the length of the tags, 8 bytes of user tag per group, then the inner body

	// Follower to leader, if codeFence had a clock reading. A deadline takes 8 bytes.
	codeLeased // codeTagged or codeChunk, the deadline of lease 0, group count, each group's lease ID with its deadline unless it is 0, then the inner body
	codeRenew  // the deadline of lease 0, then the ID and deadline of each other lease that is still in use

	// Leader to follower, in response to codeLeased and codeRenew.
	codeStamp // a reading of the leader's clock; answers codeRenew
	codeLate  // some proposals arrived after their deadline, and are suspended until a later codeRenew
)

// refusals lists the errors that codeRefused can carry, by index. On any other error the leader
// closes the feed, and the follower learns the outcome from the log.
var refusals = []error{api.ErrNoLeader, api.ErrTooLarge, api.ErrOverloaded, api.ErrDiskFull, api.ErrOutdated}

var errMalformed = errors.New("malformed message")

func uvarints(ns ...uint64) (b []byte) {
	for _, n := range ns {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

// appendHead appends the group metadata that is not logged: the ACL revision and each proposal's
// estimated script cost.
func appendHead(b []byte, ps []api.Proposal) []byte {
	b = binary.AppendUvarint(b, ps[0].Users)
	b = binary.AppendUvarint(b, uint64(len(ps)))
	for i := range ps {
		b = binary.AppendUvarint(b, uint64(ps[i].Cost()))
	}
	return b
}

// appendGroups appends the body of codeGroups.
func appendGroups(b []byte, groups []*group, version uint16) []byte {
	b = binary.AppendUvarint(b, uint64(len(groups)))
	all := entry.Batch{Version: version}
	for _, g := range groups {
		b = appendHead(b, g.ps)
		for i := range g.ps {
			all.Proposals = append(all.Proposals, g.ps[i].Proposal)
		}
	}
	return entry.Append(b, &all)
}

func appendKeyAccess(b []byte, db int, key []byte) []byte {
	b = binary.AppendUvarint(b, uint64(db))
	return append(binary.AppendUvarint(b, uint64(len(key))), key...)
}

// head is the group metadata written by appendHead.
type head struct {
	aclRevision uint64
	costs       []uint32
}

func readHead(r *wire.Cursor) head {
	h := head{aclRevision: r.Uvarint(), costs: make([]uint32, r.Count())}
	for i := range h.costs {
		h.costs[i] = uint32(r.Uvarint())
	}
	r.Require(len(h.costs) > 0)
	return h
}

// proposals combines h with decoded proposals into a group. The caller must set each Done.
func (h head) proposals(decoded []entry.Proposal) ([]api.Proposal, error) {
	ps := make([]api.Proposal, len(h.costs))
	for i := range ps {
		p := decoded[i]
		if p.System || p.Ticket.Term == 0 {
			return nil, errMalformed
		}
		if h.costs[i] > 0 && len(p.Commands) > 0 {
			if p.Commands[0].Caller == nil {
				p.Commands[0].Caller = new(entry.Caller)
			}
			p.Commands[0].Caller.Cost = h.costs[i]
		}
		ps[i] = api.Proposal{Proposal: p, Proto: 2, Users: h.aclRevision}
	}
	return ps, nil
}

// readGroups is the inverse of appendGroups. The proposals alias body.
func readGroups(body []byte) ([][]api.Proposal, error) {
	r := wire.NewCursor(body)
	heads := make([]head, r.Count())
	for i := range heads {
		heads[i] = readHead(&r)
	}
	all, err := entry.Decode(r.Rest())
	if r.Err() != nil || err != nil {
		return nil, errMalformed
	}
	groups, left := make([][]api.Proposal, len(heads)), all.Proposals
	for i, h := range heads {
		if len(left) < len(h.costs) {
			return nil, errMalformed
		}
		if groups[i], err = h.proposals(left); err != nil {
			return nil, err
		}
		left = left[len(h.costs):]
	}
	if len(left) > 0 {
		return nil, errMalformed
	}
	return groups, nil
}

// readChunk appends the data of a codeChunk body to *buf. It returns the group after the last
// chunk, and nil before.
func readChunk(body []byte, buf *[]byte) ([]api.Proposal, error) {
	r := wire.NewCursor(body)
	h, size, at := readHead(&r), r.Uvarint(), r.Uvarint()
	if r.Err() != nil || len(h.costs) != 1 || size > chunk.MaxSize || at+uint64(r.Len()) > size {
		return nil, errMalformed
	}
	if at == 0 {
		*buf = make([]byte, 0, size)
	}
	if at != uint64(len(*buf)) || size != uint64(cap(*buf)) {
		return nil, errMalformed
	}
	if *buf = append(*buf, r.Rest()...); len(*buf) < cap(*buf) {
		return nil, nil
	}
	p, err := chunk.Join(*buf)
	if *buf = nil; err != nil {
		return nil, errMalformed
	}
	return h.proposals([]entry.Proposal{*p})
}
