package backup

import (
	"context"
	"io"
	"time"
)

// FileStatus describes the saves of a node that keeps Redis's files.
type FileStatus struct {
	Path    string    // the RDB file
	Saved   time.Time // when the last save succeeded, or the node started
	Saves   int64
	Changes int64 // writes since Saved
	Failed  bool  // the last save failed
	// Writing is the age of the save in progress, and Took the duration of the last one. Each is
	// negative if there is none.
	Writing, Took time.Duration
}

// TakeOwn is like Take, but returns the data that Save writes, and waits for a slot.
func (s *Source) TakeOwn(ctx context.Context, o Options) (*Backup, error) {
	o.wait, o.allowStale, o.ownGroup = true, true, true
	return s.Take(ctx, o)
}

// Copy is like Write, but logs nothing.
func (b *Backup) Copy(ctx context.Context, w io.Writer) error {
	_, err := b.write(ctx, w)
	return err
}
