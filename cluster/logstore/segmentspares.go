package logstore

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/sys/ticker"
)

// spares makes segments in its own goroutine, before they are needed. The goroutine also
// makes the note durable when the log is idle.
type spares struct {
	disk   files
	dir    string
	size   int64 // of a segment
	note   *tailNote
	ticker *ticker.Ticker
	// waste has files that still use disk space, which may be needed here.
	waste *disposal
	large atomic.Bool // the last full segment took large appends, and the next ones may, too

	mu     sync.Mutex // held while a segment is made
	ready  []*segment // the oldest first; guarded by mu
	newest uint64     // guarded by mu

	wake, quit chan struct{}
	ended      sync.WaitGroup
	stopOnce   sync.Once
}

// start starts the goroutine. failed is called with errors after which nothing more may
// be written.
func (p *spares) start(failed func(error)) {
	p.wake, p.quit = make(chan struct{}, 1), make(chan struct{})
	p.wake <- struct{}{}
	p.ended.Go(func() { p.run(failed) })
}

// stop ends the goroutine and waits for it.
func (p *spares) stop() {
	if p.quit == nil {
		return
	}
	p.stopOnce.Do(func() { close(p.quit) })
	p.ended.Wait()
}

func (p *spares) run(failed func(error)) {
	var seen position
	for {
		select {
		case <-p.quit:
			return
		case <-p.wake:
			if err := p.prepare(); err != nil && errors.Is(err, ErrWriteFailed) {
				failed(err)
			}
		case <-p.ticker.Next(idlePause):
			at, durable := p.note.now()
			if at == seen && !durable {
				if err := p.note.sync(); err != nil {
					failed(err)
				}
			}
			seen = at
		}
	}
}

// prepare makes a segment if none is ready. Errors other than ErrWriteFailed can be
// ignored: the next append that needs a segment tries again.
func (p *spares) prepare() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.ready) > 0 {
		return nil
	}
	return p.makeSize(p.size)
}

// take returns a prepared segment of at least that size.
func (p *spares) take(need int64) (*segment, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.ready) == 0 {
		if err := p.make(need); err != nil {
			return nil, err
		}
	}
	seg := p.ready[0]
	if seg.size < need {
		if err := p.grow(seg, need); err != nil {
			return nil, err
		}
	}
	p.ready = slices.Delete(p.ready, 0, 1)
	if p.wake != nil {
		select {
		case p.wake <- struct{}{}:
		default: // it was woken already
		}
	}
	return seg, nil
}

// make makes a segment, or a small one if the disk has no room for more.
func (p *spares) make(need int64) error {
	size := p.size
	if need > size {
		size = roundUp(need)
	}
	err := p.makeSize(size)
	if errors.Is(err, ErrNoSpace) && p.waste.finish() {
		err = p.makeSize(size)
	}
	if small := roundUp(need); errors.Is(err, ErrNoSpace) && small < size {
		err = p.makeSize(small)
	}
	return err
}

// makeSize makes a segment of that size. The caller holds p.mu.
func (p *spares) makeSize(size int64) error {
	seg, err := makeSegment(p.disk, p.dir, headOf{id: p.newest + 1, size: size, who: p.note.who}, p.large.Load())
	if err != nil {
		return spaceless(p.dir, err)
	}
	if err := p.note.setNewest(seg.id); err != nil {
		return errors.Join(fmt.Errorf("%s: %w: %w", p.note.path, ErrWriteFailed, err), seg.file.Close())
	}
	p.newest = seg.id
	p.ready = append(p.ready, seg)
	return nil
}

// grow makes a prepared segment larger. The caller holds p.mu.
func (p *spares) grow(seg *segment, need int64) error {
	err, doubtful := seg.grow(p.note.who, roundUp(need))
	if doubtful {
		return fmt.Errorf("%s: %w", seg.path, reasonOf(err))
	}
	return spaceless(seg.path, err)
}

// bytes returns the size of the prepared segments.
func (p *spares) bytes() (size int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, seg := range p.ready {
		size += seg.size
	}
	return size
}

func roundUp(size int64) int64 { return (size + segmentStep - 1) / segmentStep * segmentStep }
