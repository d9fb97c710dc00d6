package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
)

// Divergence records that an audit found this node's state to be wrong, or that its log has forked from its leader's.
// It is stored in diverged.json. The node counts as diverged for as long as that file exists, whatever it contains.
type Divergence struct {
	Index      uint64 `json:"index"`  // log index of the audit, or of the first entry that differs
	Digest     string `json:"digest"` // this node's digest at Index
	Expected   string `json:"right"`  // the digest that this node should have had
	DetectedAt int64  `json:"found"`  // time of detection, in Unix seconds

	// ForkedFrom is the leader whose log differs, and Cluster the UUID of its cluster. Both are empty after an audit.
	ForkedFrom string `json:"forked_from,omitempty"`
	Cluster    string `json:"cluster,omitempty"`
}

// ForkIndex returns the index at which the node's log parts from its leader's, or 0 if it does not. d may be nil.
func (d *Divergence) ForkIndex() uint64 {
	if d == nil || d.ForkedFrom == "" {
		return 0
	}
	return d.Index
}

// Divergence returns the recorded divergence, or nil if there is none. If the file exists but is
// unreadable, it returns both a Divergence and an error.
func (d *Dir) Divergence() (*Divergence, error) {
	return ReadDivergence(d.File(DivergedFile), d.Identity().Cluster)
}

// ReadDivergence is like Dir.Divergence for the file at path, in a data directory of the given cluster. It ignores a
// fork that was recorded under another cluster UUID, because such a record predates a recovery.
func ReadDivergence(path, cluster string) (*Divergence, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	divergence := &Divergence{}
	if err == nil {
		err = json.Unmarshal(text, divergence)
	}
	if err != nil {
		return divergence, fmt.Errorf("%s: %w", path, err)
	}
	if divergence.ForkIndex() > 0 && divergence.Cluster != cluster {
		return nil, nil
	}
	return divergence, nil
}

// SaveDivergence durably marks the node as diverged.
func (d *Dir) SaveDivergence(divergence Divergence) error {
	return writeJSON(d.root, DivergedFile, divergence)
}

// ClearDivergence durably removes the divergence record, if any.
func (d *Dir) ClearDivergence() error {
	if err := d.root.Remove(DivergedFile); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return atomicfile.SyncRoot(d.root)
}
