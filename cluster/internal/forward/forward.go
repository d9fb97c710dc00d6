// Package forward takes proposals from a follower to the leader. The leader only logs them. The
// follower recognizes them by their tickets when it applies the log, and makes the replies
// itself. So it knows their outcome even if the leader dies. The package knows no Raft: it is
// told who leads, and what is applied. DESIGN.md has the rules.
package forward

import (
	"encoding/binary"
	"errors"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/entry"
)

// Feed is a connection to another node; see transport.Feed.
type Feed interface {
	ID() string
	Send(code uint8, body []byte) error
	Receive() (code uint8, body []byte, err error)
	Close()
}

// The codes of messages. Numbers are varints.
const (
	// From the follower:
	codeHello  uint8 = iota + 1 // the term; the first message
	codeGroups                  // the number of groups, for each its head, and a batch of their proposals
	codeWait                    // the same, for one blocking command
	codePiece                   // a group's head, the size of its only proposal, a place in that, and a piece from there on
	codeRecall                  // the tickets of blocking commands that are to wait no longer
	codeUsed                    // keys that clients have used: for each its database, length and bytes

	// From the leader:
	codeFence     // the index after which nothing is logged that came over earlier feeds
	codeCommitted // the index of an entry that has tickets
	codeRefused   // a ticket and the reason; the rest of its group is refused, too
	codeRecalled  // the ticket of a blocking command that has taken nothing, and waits no longer
	codeMore      // asks for the next piece
)

// refusals are the errors that the leader passes on, by their numbers. After any other error it
// closes the feed, and the follower finds the outcome in the log.
var refusals = []error{api.ErrNoLeader, api.ErrTooLarge, api.ErrOverloaded, api.ErrDiskFull, api.ErrOutdated}

var errMalformed = errors.New("malformed message")

func numbers(ns ...uint64) (b []byte) {
	for _, n := range ns {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

// appendHead appends what the leader must know of a group besides what goes into the log: the
// revision of the users, and for each proposal how long its scripts are expected to take.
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

func appendUse(b []byte, db int, key []byte) []byte {
	b = binary.AppendUvarint(b, uint64(db))
	return append(binary.AppendUvarint(b, uint64(len(key))), key...)
}

// reading reads a message. After the first error it reads only zeros.
type reading struct {
	rest   []byte
	broken bool
}

func (r *reading) number() uint64 {
	v, n := binary.Uvarint(r.rest)
	if n <= 0 {
		r.rest, r.broken = nil, true
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

// count reads how many things follow. Each takes at least one byte.
func (r *reading) count() int {
	n := r.number()
	if n > uint64(len(r.rest)) {
		r.rest, r.broken = nil, true
		return 0
	}
	return int(n)
}

func (r *reading) bytes() []byte {
	n := r.count()
	b := r.rest[:n]
	r.rest = r.rest[n:]
	return b
}

// head is what appendHead wrote.
type head struct {
	users uint64
	costs []uint32
}

func (r *reading) head() head {
	h := head{users: r.number(), costs: make([]uint32, r.count())}
	for i := range h.costs {
		h.costs[i] = uint32(r.number())
	}
	r.broken = r.broken || len(h.costs) == 0
	return h
}

// proposals makes a group of what was decoded, without the functions Done.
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
		ps[i] = api.Proposal{Proposal: p, Proto: 2, Users: h.users}
	}
	return ps, nil
}

// readGroups is the reverse of appendGroups. The proposals point into body.
func readGroups(body []byte) ([][]api.Proposal, error) {
	r := reading{rest: body}
	heads := make([]head, r.count())
	for i := range heads {
		heads[i] = r.head()
	}
	all, err := entry.Decode(r.rest)
	if r.broken || err != nil {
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

// readPiece adds the body of codePiece to what has come of a large proposal. With the last piece
// it returns the group.
func readPiece(body []byte, whole *[]byte) ([]api.Proposal, error) {
	r := reading{rest: body}
	h, size, at := r.head(), r.number(), r.number()
	if r.broken || len(h.costs) != 1 || size > chunk.Most || at+uint64(len(r.rest)) > size {
		return nil, errMalformed
	}
	if at == 0 {
		*whole = make([]byte, 0, size)
	}
	if at != uint64(len(*whole)) || size != uint64(cap(*whole)) {
		return nil, errMalformed
	}
	if *whole = append(*whole, r.rest...); len(*whole) < cap(*whole) {
		return nil, nil
	}
	p, err := chunk.Join(*whole)
	if *whole = nil; err != nil {
		return nil, errMalformed
	}
	return h.proposals([]entry.Proposal{*p})
}
