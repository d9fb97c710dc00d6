package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
)

// Divergence is what an audit found wrong with this node's state. It is kept in
// diverged.json. What counts is that the file is there: the node stays diverged over
// restarts, whatever the file says.
type Divergence struct {
	Index  uint64 `json:"index"`  // of the audit
	Digest string `json:"digest"` // of this node's state there
	Right  string `json:"right"`  // of the right state
	Found  int64  `json:"found"`  // Unix seconds
}

// Divergence returns what was noted, or nil if nothing was. An error comes with a Divergence
// if there is a note that cannot be read.
func (d *Dir) Divergence() (*Divergence, error) {
	text, err := os.ReadFile(d.File(DivergedFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	mark := &Divergence{}
	if err == nil {
		err = json.Unmarshal(text, mark)
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", d.File(DivergedFile), err)
	}
	return mark, err
}

// NoteDivergence makes the note, durably.
func (d *Dir) NoteDivergence(mark Divergence) error { return writeJSON(d.root, DivergedFile, mark) }

// ForgetDivergence removes the note, durably, if there is one.
func (d *Dir) ForgetDivergence() error {
	if err := d.root.Remove(DivergedFile); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return atomicfile.SyncRoot(d.root)
}
