package offline

import (
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/poison"
)

// Report is what Check found in a data directory. Its JSON is what raftkv check prints.
type Report struct {
	DataDir       string            `json:"data_dir"`
	NodeID        string            `json:"node_id"`
	ClusterID     string            `json:"cluster_id"` // empty while pristine
	State         string            `json:"state"`      // pristine, pledged, founded or left
	Term          uint64            `json:"term"`
	Vote          VoteReport        `json:"vote"`
	Log           LogReport         `json:"log"`
	Snapshots     []SnapshotReport  `json:"snapshots"` // the newest first
	Configuration ConfigReport      `json:"configuration"`
	Addresses     map[string]string `json:"addresses"` // the address book
	FreeBytes     uint64            `json:"free_bytes"`
	// Crashes names the entry that the node last died in, if it has not applied that entry since.
	Crashes poison.History `json:"crashes"`
	// Findings are one line for each damage: the file, what is wrong, and what to do.
	Findings []string `json:"findings"`

	id   datadir.Identity
	plan *Plan // entries that it leaves out need not be decodable
}

// VoteReport is the last vote. Term 0 means that there was none.
type VoteReport struct {
	Term      uint64 `json:"term"`
	Candidate string `json:"candidate"`
}

// Place is a position in the log.
type Place struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
}

// LogReport is what the log holds. An empty log has zero places.
type LogReport struct {
	Store   logstore.Kind `json:"store"`
	First   Place         `json:"first"`
	Last    Place         `json:"last"`
	Entries int           `json:"entries_verified"` // whole ones, with content that can be read
	Bytes   int64         `json:"bytes"`
}

// SnapshotReport is one snapshot.
type SnapshotReport struct {
	File  string `json:"file"`
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	Bytes int64  `json:"bytes"` // of its content
	Whole bool   `json:"whole"` // all checksums fit
	// Loaded is set if the state was restored from it. Only the newest is tried.
	Loaded bool `json:"loaded"`
}

// ConfigReport is the latest configuration, committed or not.
type ConfigReport struct {
	Index    uint64   `json:"index"`
	Voters   []string `json:"voters"`
	Learners []string `json:"learners"`
}

// Last is the place in the log up to which the directory holds the state.
func (r *Report) Last() Place {
	if len(r.Snapshots) > 0 && r.Snapshots[0].Index > r.Log.Last.Index {
		return Place{r.Snapshots[0].Index, r.Snapshots[0].Term}
	}
	return r.Log.Last
}
