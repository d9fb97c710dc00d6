package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"runtime/debug"
	"slices"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/evict"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/server/backup/agefile"
	"github.com/raftkv/raftkv/server/backup/store"
)

const (
	// readAheadFiles is the number of segments that are read at once, to hide the latency of S3.
	readAheadFiles = 8
	// A file of more than 1/largeFileDivisor of the memory limit waits for its turn instead.
	largeFileDivisor = 64
)

// Result is a restored state.
type Result struct {
	Machine *fsm.Machine
	Base    Point // where the replay started
	At      Point // the last entry that was applied, perhaps only in part
	// Excluded is the destructive command before which the replay stopped, and Included is the last
	// that it applied. Either may be nil.
	Excluded, Included *Mark
	// AtEnd reports that the archive has nothing after At.
	AtEnd bool
	// Skipped holds the errors of the unreadable files that other files made up for.
	Skipped []error
	// Gives holds the moves to other groups that were committed after Base.
	Gives []Give
	// LocalLogin is that of the base.
	LocalLogin bool
}

// Give locates the commit point of a move. The state before Index has the final data of its slots.
type Give struct {
	shard.Move
	Index uint64
}

// Replay returns the state at t. It verifies every file that it uses, and never returns a state
// short of t, except for a time after the archive's end. scratch is as for fsm.NewScratch. progress
// receives the position from time to time.
func (c *Listing) Replay(ctx context.Context, t Target, scratch *fsm.Tiering, progress func(Point)) (*Result, error) {
	span, err := c.resolve(ctx, t)
	if err != nil {
		return nil, err
	}
	r := &replay{store: c.Store, target: t, scratch: scratch, progress: progress}
	if t.Index == 0 && !t.within(span.To) {
		r.end = span.To.Index
	}
	for {
		if err := r.load(ctx, span.Bases); err != nil {
			return nil, err
		}
		if err := r.checkBase(ctx, c.Segments); err != nil {
			return nil, err
		}
		switch err := r.run(ctx, slices.Clone(c.Segments)); err {
		case nil:
			r.AtEnd = r.At.Index == r.end
			return &r.Result, nil
		case errUnmarked:
		default:
			return nil, err
		}
	}
}

// errUnmarked means that the target entry ran a destructive command for which its segment has no
// Mark. Result.Excluded now locates the command, and the replay must start over.
var errUnmarked = errors.New("unmarked destructive command")

type replay struct {
	Result
	store    store.Store
	target   Target
	end      uint64 // the archive's last index, if the target lies beyond it
	scratch  *fsm.Tiering
	progress func(Point)
	decoder  entry.Decoder
	flushes  []Mark // of the entry being applied
	done     bool
}

// load restores the first readable base.
func (r *replay) load(ctx context.Context, bases []File) error {
	r.Result, r.done = Result{Excluded: r.Excluded}, false
	for _, f := range bases {
		r.progress(f.Last)
		err := r.loadBase(ctx, f)
		if err == nil || ctx.Err() != nil {
			return ctx.Err()
		}
		r.Skipped = append(r.Skipped, err)
	}
	return fmt.Errorf("no base snapshot can be loaded: %w", errors.Join(r.Skipped...))
}

func (r *replay) loadBase(ctx context.Context, f File) error {
	m := fsm.NewScratch(r.scratch)
	b, err := readBase(ctx, r.store, f, func(in io.Reader) (fsm.Position, error) {
		err := m.Restore(in)
		if err == nil && m.ClusterID() != f.Cluster {
			err = errors.New("it belongs to another cluster")
		}
		return m.Applied(), err
	})
	if err != nil {
		return err
	}
	m.OnNotice(func(n *fsm.Notice) {
		for _, f := range n.Flushes {
			r.flushes = append(r.flushes, Mark{Point{Index: n.Index, Time: n.Time}, f.Text, f.Position})
		}
	})
	r.Machine, r.Base, r.At, r.LocalLogin = m, b.At, b.At, b.LocalLogin
	return nil
}

// checkBase returns an error if the loaded base already shows the effect of a destructive command
// that the target excludes.
func (r *replay) checkBase(ctx context.Context, segments []File) error {
	index := r.target.Index
	if r.Base.Index != index {
		return nil
	}
	for _, f := range segments {
		if !f.Marked || index <= f.After || f.Last.Index < index {
			continue
		}
		s, err := readSegment(ctx, r.store, f)
		if err != nil {
			return err
		}
		if at := slices.IndexFunc(s.Marks, func(m Mark) bool { return m.Index == index }); at >= 0 {
			cause := cmp.Or(errors.Join(r.Skipped...), errors.New("no earlier base snapshot leads to it"))
			return fmt.Errorf("cannot restore the state before %q at index %d: %w", s.Marks[at].Text, index, cause)
		}
	}
	return nil
}

// run applies segments until it reaches the target. If a segment is unreadable, it looks for another
// path.
func (r *replay) run(ctx context.Context, segments []File) error {
	var unreadable error
	for !r.reached() {
		files, read := path(segments, r.At.Index, r.target), 0
		if len(files) == 0 {
			return r.explain(cmp.Or(unreadable, errMissing))
		}
		for s, err := range readAhead(ctx, r.store, files) {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if err != nil {
				if r.Skipped = append(r.Skipped, err); unreadable == nil || IsLost(unreadable) { // a retry is the better advice
					unreadable = err
				}
				segments = slices.DeleteFunc(segments, func(f File) bool { return f == files[read] })
				break
			}
			if err := r.applySegment(s); err != nil || r.reached() {
				return err
			}
			read++
		}
	}
	return nil
}

var errMissing = errors.New("a file is missing")

// explain adds advice to the error that ends a replay. Only a lost file is a reason to give up changes.
func (r *replay) explain(err error) error {
	switch {
	case errors.Is(err, ErrNewer), agefile.IsMissingKey(err):
		return err
	case err != errMissing && !IsLost(err):
		return fmt.Errorf("%w; the file could not be read, but may be intact: check the storage and run this command again", err)
	}
	return fmt.Errorf("%w; pass --until %s to restore up to the last readable entry (%s)", err, r.until(), FormatTime(r.At.Time))
}

func (r *replay) until() string { return r.At.until(r.Machine.Shards().Sharded()) }

func (r *replay) reached() bool {
	return r.done || r.target.within(r.At) || r.end != 0 && r.At.Index >= r.end
}

// applySegment applies the entries that follow r.At, up to the target.
func (r *replay) applySegment(s *Segment) error {
	defer func() { r.progress(r.At) }()
	previous := s.After
	for i := range s.Entries {
		e := &s.Entries[i]
		if previous.Conflicts(r.At) {
			return fmt.Errorf("%s continues a different history at index %d: two copies of this cluster wrote to the archive", r.store.Location(s.File().Name()), r.At.Index)
		}
		if previous = e.Point; e.Index <= r.At.Index {
			continue
		}
		if r.done = !r.target.includes(e.Point); r.done {
			return nil
		}
		if at := slices.IndexFunc(s.Marks, func(m Mark) bool { return m.Index == e.Index }); e.Index == r.target.Index && at >= 0 && r.Excluded == nil {
			r.Excluded = &s.Marks[at]
		}
		if err := r.apply(e); err != nil {
			return err
		}
	}
	return nil
}

func (r *replay) apply(e *Entry) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("log entry %d cannot be applied (%v); pass --until %s to restore up to the previous entry", e.Index, cause, r.until())
		}
	}()
	b, err := r.decoder.Decode(e.Data)
	if err != nil {
		return fmt.Errorf("log entry %d: %w", e.Index, err)
	}
	if e.Index == r.target.Index && r.Excluded != nil {
		truncate(b, r.Excluded.Position)
	}
	r.flushes = nil
	before := r.Machine.Shards()
	r.Machine.Apply(fsm.Position{Index: e.Index, Term: e.Term}, b, nil)
	if s := r.Machine.Shards(); s.Committing() && s.Out != nil && !before.Committing() {
		r.Gives = append(r.Gives, Give{s.Out.Move, e.Index})
	}
	if r.At = e.Point; len(r.flushes) == 0 {
		return nil
	}
	if e.Index == r.target.Index && r.Excluded == nil {
		r.Excluded = &r.flushes[0]
		return errUnmarked
	}
	r.Included = &r.flushes[len(r.flushes)-1]
	return nil
}

// truncate keeps only the first n commands of b. It also keeps the eviction candidates, which come
// last but serve the earlier commands.
func truncate(b *entry.Batch, n int) {
	kept := b.Proposals[:0]
	for _, p := range b.Proposals {
		if evict.IsProposal(&p) {
			kept, n = append(kept, p), max(n-1, 0)
		} else if n > 0 {
			p.Commands = p.Commands[:min(n, len(p.Commands))]
			kept, n = append(kept, p), n-len(p.Commands)
		}
	}
	b.Proposals = kept
}

// readAhead yields the given segments in order.
func readAhead(ctx context.Context, s store.Store, files []File) iter.Seq2[*Segment, error] {
	type result struct {
		segment *Segment
		err     error
	}
	return func(yield func(*Segment, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		var queue []chan result
		turns := make([]chan struct{}, 0, readAheadFiles) // each is closed when its file is next
		for i := range files {
			for _, f := range files[i+len(queue) : min(i+readAheadFiles, len(files))] {
				done := make(chan result, 1)
				turn := make(chan struct{})
				queue, turns = append(queue, done), append(turns, turn)
				go func() {
					segment, err := readSegment(ctx, gatedStore{s, turn}, f)
					done <- result{segment, err}
				}()
			}
			close(turns[0])
			r := <-queue[0]
			if queue, turns = queue[1:], turns[1:]; !yield(r.segment, r.err) {
				return
			}
		}
	}
}

// gatedStore opens a large file only once turn is closed.
type gatedStore struct {
	store.Store
	turn <-chan struct{}
}

func (s gatedStore) Open(ctx context.Context, name string) (io.ReadCloser, int64, error) {
	in, size, err := s.Store.Open(ctx, name)
	if err != nil || size <= debug.SetMemoryLimit(-1)/largeFileDivisor {
		return in, size, err
	}
	select {
	case <-s.turn:
		return in, size, nil
	case <-ctx.Done():
		in.Close()
		return nil, 0, ctx.Err()
	}
}
