package fsm

import (
	"io"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/snapshot"
)

// WriteThin is like WriteValidated, but leaves cold values in their files, which it keeps in the new directory dir. It
// writes an ordinary snapshot if there are no such files, or if the cluster version is too low. referred reports
// whether the output refers to any file.
func (s *Snapshot) WriteThin(w io.Writer, dir string) (n int64, referred bool, err error) {
	tier := s.state.Keys.Tier()
	if tier == nil || tier.Size() == 0 || s.state.System.Version() < feature.ColdValues {
		n, err = s.WriteValidated(w)
		return n, false, err
	}
	kept := &usedCheckpoint{ColdCheckpoint: tier.NewCheckpoint(dir)}
	n, err = s.writeValidated(w, kept)
	return n, kept.used, err
}

// usedCheckpoint records whether a checkpoint has any file.
type usedCheckpoint struct {
	ColdCheckpoint
	used bool
}

func (c *usedCheckpoint) Keep(file uint32) bool {
	kept := c.ColdCheckpoint.Keep(file)
	c.used = c.used || kept
	return kept
}

// RestoreThin is like Restore for the output of WriteThin. It reads no cold value. m must have tiering.
func (m *Machine) RestoreThin(r io.Reader, dir string) error {
	return m.adopt(snapshot.ReadThin(r, m.types.Storage(), m.loadTarget(), dir))
}

// RestoreWithoutKeys is like Restore, but leaves out all keys, so it does not need the files of a thin snapshot. The
// state is then wrong, and of use only for following the cluster's members, users and settings.
func (m *Machine) RestoreWithoutKeys(r io.Reader) error {
	return m.adopt(snapshot.ReadWithoutKeys(r, m.types.Storage(), m.loadTarget()))
}
