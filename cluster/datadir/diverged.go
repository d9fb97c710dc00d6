package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
)

// Divergence records an audit that found this node's state to be wrong. It is stored in
// diverged.json. The node counts as diverged for as long as that file exists, whatever it contains.
type Divergence struct {
	Index      uint64 `json:"index"`  // log index of the audit
	Digest     string `json:"digest"` // this node's digest at Index
	Expected   string `json:"right"`  // the digest that this node should have had
	DetectedAt int64  `json:"found"`  // time of detection, in Unix seconds
}

// Divergence returns the recorded divergence, or nil if there is none. If the file exists but is
// unreadable, it returns both a Divergence and an error.
func (d *Dir) Divergence() (*Divergence, error) {
	text, err := os.ReadFile(d.File(DivergedFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	divergence := &Divergence{}
	if err == nil {
		err = json.Unmarshal(text, divergence)
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", d.File(DivergedFile), err)
	}
	return divergence, err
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
