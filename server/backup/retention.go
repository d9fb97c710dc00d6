package backup

import (
	"context"
	"errors"
	"io/fs"
	"slices"
)

// prune removes the oldest backups beyond s.Keep. It ignores files that sort after the backup just
// made, so that two nodes never remove each other's backups and future-dated files cannot crowd out
// valid backups.
//
// Within s.KeepFor, the count starts again at a backup that is more than twice the size of all newer
// backups. So the nearly empty backups after a FLUSHALL do not displace the earlier backups.
func (s *Schedule) prune(ctx context.Context, newest string) error {
	if s.Keep == 0 {
		return nil
	}
	files, err := s.list(ctx)
	files = slices.DeleteFunc(files, func(f file) bool { return !f.finished || f.name > newest })
	if len(files) <= s.Keep {
		return err
	}
	kept, largest := 0, int64(0)
	for i, f := range files {
		if young := s.KeepFor == 0 || s.Wall().Sub(f.start) <= s.KeepFor; !young && i >= s.Keep {
			kept = s.Keep
		} else if size, sizeErr := s.size(ctx, f.name); sizeErr != nil {
			return errors.Join(err, sizeErr)
		} else if size > largest {
			if size > 2*largest {
				kept = 0
			}
			largest = size
		}
		if kept++; kept > s.Keep {
			err = errors.Join(err, s.Store.Remove(ctx, f.name))
		}
	}
	return err
}

// size returns the size of a file, or 0 if another node has just removed it.
func (s *Schedule) size(ctx context.Context, name string) (int64, error) {
	size, err := s.Store.Size(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	return size, err
}
