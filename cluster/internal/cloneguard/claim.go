package cloneguard

import (
	"context"
	"encoding/json"
	"time"

	"github.com/raftkv/raftkv/cluster/transport"
)

// This file has the messages between the two sides. claimant.go is the side that claims,
// starts.go the one that judges. DESIGN.md says why that is enough, and why it never
// shuts out a node for good.

// The kinds of calls about starts. package cluster has the kinds below 64.
const (
	kindClaim transport.Kind = 64 + iota
	kindWho                  // open to strangers: which process answers at an address
)

// claimWait is how long an answer may take: the other side may have to look for a rival.
const claimWait = 2 * time.Second

// Process is one start of a node.
type Process struct {
	Word     uint64 // a random number, drawn at the start
	Dir      string // the name of its data directory
	Addr     string
	Admitted bool // it takes part in Raft's traffic
	Left     bool `json:",omitempty"` // it was removed from its cluster
}

// claim is what a process tells another member: that it is the node, and how much of the
// log it has.
type claim struct {
	Process
	Starts uint64   // how many there were on its data directory, with this one
	Words  []uint64 // of the last of them, this one's at the end
	Term   uint64
	Last   uint64 // the last index of its log
	Commit uint64 // the last index that it knows to be committed
	// Take asks for the claim to be written down. From then on no other start counts.
	Take bool
	// Asks says that it can only be let in if a leader says how much is committed
	// (verdict.UpTo).
	Asks bool
	// Owes is the index that a leader has answered. It is 0 once the node has everything
	// up to it.
	Owes uint64
	// Anew says that what was known of the node is gone from all members, and counts no more
	// (heir.go).
	Anew bool
}

// verdict is the answer.
type verdict struct {
	Other  *Process // another process of that node, which answers
	Behind bool     // the node once had more than the claimant has
	Starts uint64   // how many starts it had had then
	Kept   bool     // the claim is written down
	Commit uint64   // the last index that the answering node knows to be committed
	// UpTo is that index if the answering node leads, as a majority without the claimant has
	// just confirmed. Otherwise it is 0.
	UpTo   uint64
	Estate *estate // told to one without a vote
}

// Who asks which process answers at an address.
func Who(ctx context.Context, t *transport.Transport, addr string) (peer transport.Peer, p Process, err error) {
	peer, text, err := t.CallAddr(ctx, addr, kindWho, nil)
	if err == nil {
		err = json.Unmarshal(text, &p)
	}
	return peer, p, err
}
