package cloneguard

import (
	"context"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/transport"
)

// This file defines the messages between the claimant (claimant.go) and the arbiter (arbiter.go).
// DESIGN.md explains why the protocol is safe and never locks a node out permanently. The JSON
// field names are part of the wire format.

// Call kinds used by this package. Kinds below 64 belong to package cluster.
const (
	kindClaim transport.Kind = 64 + iota
	kindWho                  // identifies the process at an address; open to non-members
)

var (
	topicClaim = rpc.NewPlainTopic[claim, verdict](kindClaim)
	topicWho   = rpc.NewPlainTopic[api.Empty, Process](kindWho)
)

// claimTimeout bounds a claim call, including the arbiter's search for a rival.
const claimTimeout = 2 * time.Second

// Process describes one run of a node.
type Process struct {
	Instance uint64 `json:"Word"` // random, chosen at startup
	Dir      string // name of its data directory
	Addr     string
	Admitted bool // it exchanges Raft traffic
	Left     bool `json:",omitempty"` // it was removed from its cluster
}

// claim is a process's assertion that it is the only process running as its node. It also describes
// how far the process's log extends.
type claim struct {
	Process
	Starts    uint64   // number of starts on this data directory, including this one
	Instances []uint64 `json:"Words"` // the most recent instances, ending with this one
	Term      uint64
	Last      uint64 // last log index
	Commit    uint64 // last index known to be committed
	// Persist asks the arbiter to record the claim, which invalidates all other instances.
	Persist bool `json:"Take"`
	// NeedsLeader means the process can be admitted only once a leader has reported its commit
	// index in verdict.LeaderCommit.
	NeedsLeader bool `json:"Asks"`
	// CatchUpTo is the commit index reported by a leader, or 0 once the node has reached it.
	CatchUpTo uint64 `json:"Owes"`
	// Reset tells the arbiter to discard the progress it recorded for the node, because that data
	// is gone from every member (restore.go).
	Reset bool `json:"Anew"`
	// History summarizes the log. It is sent only to answer an objection, or with NeedsLeader.
	History []byte `json:",omitempty"`
}

// verdict is the response to a claim.
type verdict struct {
	Rival     *Process `json:"Other"` // another live process of the same node
	Behind    bool     // the claimant lacks data that the node once had
	Starts    uint64   // if Behind, the node's recorded start count
	Persisted bool     `json:"Kept"` // the claim was recorded
	Commit    uint64   // last index the arbiter knows to be committed
	// Foreign means that the arbiter has another history than the claimant or its leader, so their progress is not comparable.
	Foreign bool `json:",omitempty"`
	// LeaderCommit is the arbiter's commit index if it is the leader, as just confirmed by a quorum
	// that excludes the claimant. Otherwise it is 0.
	LeaderCommit uint64        `json:"UpTo"`
	Status       *memberStatus `json:"Estate"` // sent only to a claimant that cannot vote
}

// Who returns the identity of the process listening at addr.
func Who(ctx context.Context, t *transport.Transport, addr string) (peer transport.Peer, p Process, err error) {
	p, err = topicWho.Call(ctx, rpc.ByAddrInto(t, &peer), addr, api.Empty{})
	return peer, p, err
}
