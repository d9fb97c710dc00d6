package logstore

import (
	"errors"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/maxprocs"
)

const (
	// disposalStep is how much is cut off a file at once. Then the disk gets a rest of
	// disposalShare times as long as that took, within the limits below.
	disposalStep  = 2 << 20
	disposalShare = 4
	shortestRest  = 10 * time.Millisecond
	longestRest   = time.Second
)

// disposal removes files piece by piece, in the background. To remove a file of a hundred
// megabytes at once would block the file system's journal for tens of milliseconds, and
// the log's appends would wait for that. The files must already have names that the next
// start removes, and those names must be durable. Otherwise a part of a file could come
// back under its old name.
type disposal struct {
	disk   files
	step   int64       // how much is cut off at once
	failed func(error) // called if a file cannot be removed
	// inline removes files in the caller's goroutine, without rests; for tests.
	inline bool

	mu      sync.Mutex
	waiting []string // guarded by mu
	now     *errand  // guarded by mu; the running goroutine, or nil
}

// errand is one run of the goroutine. It ends when no file is waiting.
type errand struct {
	once  sync.Once
	hurry chan struct{} // once it is closed, there are no more rests
	done  chan struct{} // closed when the goroutine ends
}

// take removes files in the background.
func (d *disposal) take(paths ...string) {
	if len(paths) == 0 {
		return
	}
	if d.inline {
		for _, path := range paths {
			if err := d.remove(path, func(time.Duration) bool { return true }); err != nil {
				d.failed(err)
			}
		}
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.waiting = append(d.waiting, paths...)
	if d.now == nil {
		d.now = &errand{hurry: make(chan struct{}), done: make(chan struct{})}
		go d.run(d.now)
	}
}

// finish removes all waiting files at once, and returns when they are gone. It returns
// false if there were none.
func (d *disposal) finish() bool {
	d.mu.Lock()
	e := d.now
	d.mu.Unlock()
	if e == nil {
		return false
	}
	e.once.Do(func() { close(e.hurry) })
	<-e.done
	return true
}

func (d *disposal) run(e *errand) {
	defer close(e.done)
	for {
		d.mu.Lock()
		if len(d.waiting) == 0 {
			d.now = nil
			d.mu.Unlock()
			return
		}
		path := d.waiting[0]
		d.waiting = d.waiting[1:]
		d.mu.Unlock()
		if err := d.remove(path, e.rest); err != nil {
			go d.failed(err) // failed may wait for a caller of finish, who waits for us
		}
	}
}

// rest waits for a while. It returns false if there is no time for that any more.
func (e *errand) rest(long time.Duration) bool {
	t := time.NewTimer(long)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-e.hurry:
		return false
	}
}

// remove truncates a file step by step, then removes its name. Once rest returns false,
// it removes the remainder at once.
func (d *disposal) remove(path string, rest func(time.Duration) bool) error {
	failed := gone(d.cut(path, rest))
	if err := gone(d.disk.remove(path)); err != nil {
		return errors.Join(failed, err)
	}
	return nil // the file is gone, so an error from cut does not matter
}

func (d *disposal) cut(path string, rest func(time.Duration) bool) error {
	f, err := d.disk.open(path, true)
	if err != nil {
		return err
	}
	size, err := f.Size()
	for err == nil && size > d.step {
		size -= d.step
		from := time.Now()
		maxprocs.Blocks()
		if err = f.Truncate(size); err != nil {
			break
		}
		if !rest(min(longestRest, max(shortestRest, disposalShare*time.Since(from)))) {
			break
		}
	}
	return errors.Join(err, f.Close())
}
