package archive

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sync"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/server/backup/store"
)

// IsLost reports whether err means that a file is damaged or missing, so that trying again is futile.
func IsLost(err error) bool { return errors.Is(err, ErrDamaged) || errors.Is(err, fs.ErrNotExist) }

// Verify reads a file and runs the checks of a restore on it, without building a state. It copies a base to
// pace, which may throttle it.
func Verify(ctx context.Context, s store.Store, f File, pace io.Writer) error {
	if !f.Base {
		_, err := readSegment(ctx, s, f)
		return err
	}
	_, err := readBase(ctx, s, f, func(in io.Reader) (fsm.Position, error) { return fsm.ValidateSnapshot(io.TeeReader(in, pace)) })
	return err
}

// readBase passes a base's snapshot to load, and distinguishes damage from a failure to read.
func readBase(ctx context.Context, s store.Store, f File, load func(io.Reader) (fsm.Position, error)) (b BaseHeader, err error) {
	file, _, err := s.Open(ctx, f.Name())
	if err != nil {
		return b, err
	}
	defer file.Close()
	defer context.AfterFunc(ctx, func() { file.Close() })()
	source := &recordingReader{in: file}
	in := bufio.NewReaderSize(source, 256<<10)
	if err = readHeader(in, &b); err == nil {
		var at fsm.Position
		switch at, err = load(in); {
		case ctx.Err() != nil:
			err = ctx.Err()
		case source.err != nil:
			err = source.err
		case fsm.IsNewerVersion(err):
			err = fmt.Errorf("%w: %w", ErrNewer, err)
		case err != nil:
			err = fmt.Errorf("%w: %w", ErrDamaged, err)
		case b.File() != f || at.Index != f.Last.Index:
			err = errMisnamed
		}
	}
	if err != nil {
		return b, fmt.Errorf("%s: %w", s.Location(f.Name()), err)
	}
	return b, nil
}

// recordingReader remembers a read error.
type recordingReader struct {
	in  io.Reader
	err error
}

func (r *recordingReader) Read(b []byte) (int, error) {
	n, err := r.in.Read(b)
	if err != nil && err != io.EOF {
		r.err = err
	}
	return n, err
}

// VerifyAll verifies every file, and excludes those that are lost. It returns the errors of the damaged
// files, and fails if a file cannot be read.
func (c *Listing) VerifyAll(ctx context.Context, progress func(done, total int)) (damaged []error, err error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	files := slices.Concat(c.Bases, c.Segments)
	errs, slots := make([]error, len(files)), make(chan struct{}, readAheadFiles)
	var wg sync.WaitGroup
	turn := make(chan struct{}) // closed once all earlier files are verified
	close(turn)
	for i := 0; i < len(files) && ctx.Err() == nil; i++ {
		slots <- struct{}{}
		mine, next := turn, make(chan struct{})
		turn = next
		progress(i, len(files))
		wg.Go(func() {
			if errs[i] = Verify(ctx, gatedStore{c.Store, mine}, files[i], io.Discard); errs[i] != nil && !IsLost(errs[i]) {
				fail(errs[i])
			}
			<-slots
			<-mine
			close(next)
		})
	}
	if wg.Wait(); ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	lost := make(map[File]bool)
	for i, err := range errs {
		if lost[files[i]] = err != nil; errors.Is(err, ErrDamaged) { // a missing file may just have been pruned
			damaged = append(damaged, err)
		}
	}
	c.Exclude(func(f File) bool { return lost[f] })
	return damaged, nil
}

// Exclude stops relying on the files that are lost. They still count for End and Prune.
func (c *Listing) Exclude(lost func(File) bool) {
	exclude := func(f File) bool {
		if !lost(f) {
			return false
		}
		c.excluded = append(c.excluded, f)
		return true
	}
	c.Bases, c.Segments = slices.DeleteFunc(c.Bases, exclude), slices.DeleteFunc(c.Segments, exclude)
}

// Gap is a period that cannot be restored. To can be.
type Gap struct {
	From Point `json:"from"`
	To   Point `json:"to"`
}

// Gaps returns the gaps between the point oldest and the last range.
func (c *Listing) Gaps(oldest Point) (gaps []Gap) {
	reached := oldest
	for _, r := range c.Ranges() {
		if reached.Index != 0 && reached.Index < r.From.Index {
			gaps = append(gaps, Gap{reached, r.From})
		}
		if r.To.Index > reached.Index {
			reached = r.To
		}
	}
	return gaps
}
