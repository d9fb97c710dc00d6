package logstore

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/sys/statfs"
	"github.com/raftkv/raftkv/cluster/sys/ticker"
)

// preallocator creates spare segments in the background. Its goroutine also syncs the tail marker
// when the log is idle.
type preallocator struct {
	disk   fileSystem
	dir    string
	size   int64 // see segmentOptions
	keys   *keyring.Keyring
	marker *tailMarker
	ticker *ticker.Ticker
	// deleter is flushed to free space when the disk is full.
	deleter      *deleter
	largeAppends atomic.Bool // the last full segment had large appends

	mu     sync.Mutex // held while creating a segment
	ready  []*segment // oldest first; guarded by mu
	newest uint64     // ID of the newest segment; guarded by mu

	wake, quit chan struct{}
	wg         sync.WaitGroup
	stopOnce   sync.Once
}

// start starts the background goroutine, which calls onFatal with any error that must stop all
// writes.
func (p *preallocator) start(onFatal func(error)) {
	p.wake, p.quit = make(chan struct{}, 1), make(chan struct{})
	p.wake <- struct{}{}
	p.wg.Go(func() { p.run(onFatal) })
}

// stop stops the goroutine and waits for it to exit.
func (p *preallocator) stop() {
	if p.quit == nil {
		return
	}
	p.stopOnce.Do(func() { close(p.quit) })
	p.wg.Wait()
}

func (p *preallocator) run(onFatal func(error)) {
	var seen position
	for {
		select {
		case <-p.quit:
			return
		case <-p.wake:
			if err := p.prepare(); errors.Is(err, ErrWriteFailed) {
				onFatal(err)
			}
		case <-p.ticker.Next(idleSyncInterval):
			at, durable := p.marker.current()
			if at == seen && !durable {
				if err := p.marker.sync(); err != nil {
					onFatal(err)
				}
			}
			seen = at
		}
	}
}

// prepare creates a spare segment if there is none, and replaces stale spares. Only ErrWriteFailed is
// fatal; after other errors the next rollover retries.
func (p *preallocator) prepare() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.ready) == 0 || p.firstStale() >= 0 {
		if err := p.createSized(nextSegmentSize(p.size, p.dir)); err != nil {
			return err
		}
	}
	return nil
}

// firstStale returns the position of the first stale spare, or -1. The caller holds p.mu.
func (p *preallocator) firstStale() int {
	return slices.IndexFunc(p.ready, func(seg *segment) bool { return seg.isStale(p.keys) })
}

// take removes and returns a spare segment of at least minSize bytes.
func (p *preallocator) take(minSize int64) (*segment, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.ready) == 0 || p.firstStale() == 0 {
		if err := p.create(minSize); err != nil {
			return nil, err
		}
	}
	seg := p.ready[0]
	if seg.size < minSize {
		if err := p.grow(seg, minSize); err != nil {
			return nil, err
		}
	}
	p.ready = slices.Delete(p.ready, 0, 1)
	p.wakeUp()
	return seg, nil
}

// wakeUp makes the goroutine, if there is one, call prepare.
func (p *preallocator) wakeUp() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// create creates a segment of at least minSize bytes. If the disk is full, it flushes pending
// deletions and then tries the smallest sufficient size.
func (p *preallocator) create(minSize int64) error {
	size := nextSegmentSize(p.size, p.dir)
	if minSize > size {
		size = roundUp(minSize)
	}
	err := p.createSized(size)
	if errors.Is(err, ErrNoSpace) && p.deleter.flush() {
		err = p.createSized(size)
	}
	if small := roundUp(minSize); errors.Is(err, ErrNoSpace) && small < size {
		err = p.createSized(small)
	}
	return err
}

// createSized creates a spare segment of exactly size bytes, in place of the first stale spare if there
// is one. The caller holds p.mu.
func (p *preallocator) createSized(size int64) error {
	id, stale := p.newest+1, p.firstStale()
	if stale >= 0 {
		id = p.ready[stale].id
	}
	seg, err := createSegment(p.disk, p.dir, segmentSpec{id: id, size: size, owner: p.marker.owner, keys: p.keys, large: p.largeAppends.Load()})
	if err != nil {
		return asNoSpace(p.dir, err)
	}
	if stale >= 0 {
		p.ready[stale].file.Close() // unlinked, and without records
		p.ready[stale] = seg
		return nil
	}
	if err := p.marker.setNewest(seg.id); err != nil {
		return errors.Join(fmt.Errorf("%s: %w: %w", p.marker.path, ErrWriteFailed, err), seg.file.Close())
	}
	p.newest = seg.id
	p.ready = append(p.ready, seg)
	return nil
}

// grow enlarges a spare segment. If the disk is full, it flushes pending deletions and tries again.
// The caller holds p.mu.
func (p *preallocator) grow(seg *segment, minSize int64) error {
	err := p.growTo(seg, roundUp(minSize))
	if errors.Is(err, ErrNoSpace) && p.deleter.flush() {
		err = p.growTo(seg, roundUp(minSize))
	}
	return err
}

func (p *preallocator) growTo(seg *segment, size int64) error {
	err, indeterminate := seg.grow(p.marker.owner, size)
	if indeterminate {
		return fmt.Errorf("%s: %w", seg.path, stripPath(err))
	}
	return asNoSpace(seg.path, err)
}

// bytes returns the total size of the spare segments.
func (p *preallocator) bytes() (size int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, seg := range p.ready {
		size += seg.size
	}
	return size
}

// nextSegmentSize returns fixed unless it is 0, and otherwise the size that suits the volume of dir.
// Segments shrink as the volume fills, so that a spare never takes the space that a snapshot needs.
func nextSegmentSize(fixed int64, dir string) int64 {
	if fixed > 0 {
		return fixed
	}
	free, total, err := statfs.Space(dir)
	if err != nil || total == 0 {
		return segmentSize
	}
	return roundUp(max(min(statfs.Scale(segmentSize, total), free/8), segmentAlign))
}

func roundUp(size int64) int64 { return (size + segmentAlign - 1) / segmentAlign * segmentAlign }
