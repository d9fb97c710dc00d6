package offline

import (
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/poison"
)

// Report is the result of Check. raftkv check prints its JSON encoding.
type Report struct {
	DataDir       string            `json:"data_dir"`
	NodeID        string            `json:"node_id"`
	ClusterID     string            `json:"cluster_id"` // empty if uninitialized
	State         string            `json:"state"`      // pristine, pledged, founded or left
	Term          uint64            `json:"term"`
	Vote          VoteReport        `json:"vote"`
	Log           LogReport         `json:"log"`
	Snapshots     []SnapshotReport  `json:"snapshots"` // newest first
	Configuration ConfigReport      `json:"configuration"`
	Addresses     map[string]string `json:"addresses"` // the address book
	FreeBytes     uint64            `json:"free_bytes"`
	// Crashes identifies the entry that the node was applying when it last died, unless that entry
	// has been applied since.
	Crashes poison.History `json:"crashes"`
	// Findings has one line per problem, with the file, the cause and the remedy.
	Findings []string `json:"findings"`

	id        datadir.Identity
	forkIndex uint64 // see datadir.Divergence.ForkIndex
	plan      *Plan  // entries that the plan omits need not be decodable
}

// VoteReport is the last vote. Term is 0 if the node never voted.
type VoteReport struct {
	Term      uint64 `json:"term"`
	Candidate string `json:"candidate"`
}

// Position identifies a log entry.
type Position struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
}

// LogReport describes the log. First and Last are zero if it is empty.
type LogReport struct {
	Store   logstore.Kind `json:"store"`
	First   Position      `json:"first"`
	Last    Position      `json:"last"`
	Entries int           `json:"entries_verified"` // intact and decodable
	Bytes   int64         `json:"bytes"`
}

// SnapshotReport describes a snapshot.
type SnapshotReport struct {
	File   string `json:"file"`
	Index  uint64 `json:"index"`
	Term   uint64 `json:"term"`
	Bytes  int64  `json:"bytes"` // content size
	Intact bool   `json:"whole"` // all checksums match
	// Loaded is set if the snapshot was restored successfully. Only the newest is tried.
	Loaded bool `json:"loaded"`

	coldDamage bool // some cold values cannot be read, which Plan.DropLostKeys accepts
}

// ConfigReport is the latest configuration, committed or not.
type ConfigReport struct {
	Index    uint64   `json:"index"`
	Voters   []string `json:"voters"`
	Learners []string `json:"learners"`
}

// Last returns the last entry in the log or the newest snapshot, whichever is later.
func (r *Report) Last() Position {
	if len(r.Snapshots) > 0 && r.Snapshots[0].Index > r.Log.Last.Index {
		return Position{r.Snapshots[0].Index, r.Snapshots[0].Term}
	}
	return r.Log.Last
}
