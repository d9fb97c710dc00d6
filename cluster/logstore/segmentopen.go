package logstore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/sys/ticker"
)

type segmentOptions struct {
	disk     fileSystem
	size     int64 // segment size; 0 fits each segment to the volume
	ticker   *ticker.Ticker
	keys     *keyring.Keyring
	readOnly bool
	inline   bool  // for tests: no goroutines; segments are created on demand and deleted inline
	step     int64 // bytes truncated at a time when deleting a segment
}

// Option configures a segmented log. Snapshots uses only WithKeys, and BoltLog none.
type Option func(*segmentOptions)

// WithKeys sets the keys that decrypt existing files. New files are encrypted with the primary key,
// unless keys is nil.
func WithKeys(keys *keyring.Keyring) Option {
	return func(o *segmentOptions) { o.keys = keys }
}

// WithTicker sets the ticker for the log's periodic work; nil means the process-wide ticker.
func WithTicker(t *ticker.Ticker) Option {
	return func(o *segmentOptions) { o.ticker = t }
}

// WithSegmentSize sets the size of new segments, rounded up to a multiple of 64 KiB; 0 fits
// them to the volume.
func WithSegmentSize(bytes int64) Option {
	return func(o *segmentOptions) {
		if bytes > 0 {
			o.size = roundUp(bytes)
		}
	}
}

func newSegmentOptions(opts ...Option) segmentOptions {
	o := segmentOptions{disk: osFS{}, step: deleteStep}
	for _, set := range opts {
		set(&o)
	}
	return o
}

// CreateSegments atomically creates an empty log directory for the given cluster and opens it. It
// replaces an existing empty log and returns ErrHasState for a log with entries.
func CreateSegments(path, uuid string, opts ...Option) (*Segments, error) {
	return createSegments(path, uuid, newSegmentOptions(opts...))
}

// OpenSegments opens an existing log, verifies every record, and erases any torn append. Errors
// wrap ErrMissing, ErrInUse, ErrForeign, ErrNoKey or ErrDamaged.
func OpenSegments(path, uuid string, opts ...Option) (*Segments, error) {
	return openSegments(path, uuid, newSegmentOptions(opts...))
}

// ReadSegments is like OpenSegments but read-only. It locks out writers until the log is closed.
func ReadSegments(path, uuid string, opts ...Option) (*Segments, error) {
	o := newSegmentOptions(opts...)
	o.readOnly = true
	return openSegments(path, uuid, o)
}

func createSegments(path, uuid string, o segmentOptions) (*Segments, error) {
	if len(uuid) > maxUUIDLen {
		return nil, fmt.Errorf("%s: cluster UUID is longer than %d bytes", path, maxUUIDLen)
	}
	if err := checkSegmentsReplaceable(path, o); err != nil {
		return nil, err
	}
	tmp := path + tmpSuffix
	if err := errors.Join(o.disk.removeAll(tmp), o.disk.mkdir(tmp)); err != nil {
		return nil, err
	}
	if err := initSegments(o, tmp, uuid); err != nil {
		return nil, errors.Join(asNoSpace(path, err), o.disk.removeAll(tmp))
	}
	// Remove the old log first: rename cannot replace a non-empty directory.
	if err := o.disk.removeAll(path); err != nil {
		return nil, err
	}
	if err := o.disk.rename(tmp, path); err != nil {
		return nil, err
	}
	if err := o.disk.syncDir(filepath.Dir(path)); err != nil {
		return nil, err
	}
	return openSegments(path, uuid, o)
}

// initSegments creates the first segment and the tail marker of an empty log.
func initSegments(o segmentOptions, dir, uuid string) error {
	owner := newIdentity(uuid)
	seg, err := createSegment(o.disk, dir, segmentSpec{id: 1, size: nextSegmentSize(o.size, dir), owner: owner, keys: o.keys})
	if err != nil {
		return err
	}
	if err := seg.file.Close(); err != nil {
		return err
	}
	f, err := o.disk.create(filepath.Join(dir, markerName))
	if err != nil {
		return err
	}
	n := &tailMarker{file: f, owner: owner}
	if err := errors.Join(n.setNewest(1), f.Close()); err != nil {
		return err
	}
	return o.disk.syncDir(dir)
}

// checkSegmentsReplaceable returns nil if path does not exist or is an empty log.
func checkSegmentsReplaceable(path string, o segmentOptions) error {
	_, err := o.disk.list(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	o.readOnly = true
	s, err := openSegments(path, "", o)
	if err != nil {
		return err
	}
	last, err := s.LastIndex()
	if err == nil && last > 0 {
		err = errHasState(path)
	}
	return errors.Join(err, s.Close())
}

func openSegments(path, uuid string, o segmentOptions) (_ *Segments, err error) {
	if _, err := o.disk.list(path); err != nil {
		return nil, listError(path, err)
	}
	if own, ok := o.disk.(osFS); ok && !o.readOnly {
		if own, err = own.openRoot(path); err != nil {
			return nil, listError(path, err)
		}
		o.disk = own
		defer func() {
			if err != nil {
				own.release()
			}
		}()
	}
	marker, err := openMarker(o.disk, filepath.Join(path, markerName), uuid, !o.readOnly)
	if err != nil {
		return nil, err
	}
	r := &recovery{disk: o.disk, dir: path, keys: o.keys, marker: marker, writable: !o.readOnly, nonCommands: make(map[uint64]bool)}
	if err = r.read(); err == nil && !o.readOnly {
		err = asNoSpace(path, r.repair())
	}
	if err != nil {
		return nil, errors.Join(err, r.close())
	}
	s := &Segments{
		deleter: &deleter{disk: o.disk, step: o.step, inline: o.inline},
		dir:     path, disk: o.disk, keys: o.keys, cache: newCache(), marker: marker, at: r.at,
		segs: r.segs[:r.used:r.used], bounds: r.bounds, nonCommands: r.nonCommands,
		spare: &preallocator{
			disk: o.disk, dir: path, size: o.size, keys: o.keys, marker: marker, ticker: o.ticker,
			ready: slices.Clone(r.segs[r.used:]), newest: r.segs[len(r.segs)-1].id,
		},
	}
	s.deleter.onError, s.spare.deleter = s.fail, s.deleter
	if o.readOnly {
		s.failed = errors.New("the log is read-only")
		return s, nil
	}
	if err := s.discard(s.takeObsolete()); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	if !o.inline {
		s.spare.start(s.fail)
	}
	return s, nil
}

func listError(path string, err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return missing(path)
	case errors.Is(err, syscall.ENOTDIR):
		return foreign(path, "is not a directory")
	}
	return fmt.Errorf("cannot open %s: %w", path, stripPath(err))
}

// stripPath unwraps an *os.PathError.
func stripPath(err error) error {
	if pathErr, ok := errors.AsType[*os.PathError](err); ok {
		return pathErr.Err
	}
	return err
}

// asNoSpace converts ENOSPC and EDQUOT to ErrNoSpace. Use it only if the failed operation left the
// log unchanged.
func asNoSpace(path string, err error) error {
	if isDiskFull(err) {
		return fmt.Errorf("%s: %w", path, ErrNoSpace)
	}
	return err
}
