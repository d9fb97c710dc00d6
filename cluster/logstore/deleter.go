package logstore

import (
	"errors"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/maxprocs"
)

const (
	// deleteStep is the number of bytes truncated at a time. After each step the deleter sleeps
	// deleteSleepFactor times as long as the step took, clamped to the limits below.
	deleteStep        = 2 << 20
	deleteSleepFactor = 4
	minDeleteSleep    = 10 * time.Millisecond
	maxDeleteSleep    = time.Second
)

// deleter removes files incrementally in the background. Unlinking 100 MB at once blocks the file
// system's journal, and with it log appends, for tens of milliseconds.
//
// Files must already be durably renamed to names that startup cleans up. Otherwise a crash could
// resurrect a truncated file under its old name.
type deleter struct {
	disk    fileSystem
	step    int64       // bytes truncated at a time
	onError func(error) // called when a file cannot be removed
	// inline makes enqueue delete the files synchronously and without sleeping. Only tests set it.
	inline bool

	mu     sync.Mutex
	queue  []string      // guarded by mu
	worker *deleteWorker // nil while no goroutine is running; guarded by mu
}

// deleteWorker is the state of the background goroutine, which exits when the queue is empty.
type deleteWorker struct {
	once  sync.Once
	flush chan struct{} // closed to disable throttling
	done  chan struct{} // closed when the goroutine exits
}

// enqueue schedules files for deletion.
func (d *deleter) enqueue(paths ...string) {
	if len(paths) == 0 {
		return
	}
	if d.inline {
		for _, path := range paths {
			if err := d.remove(path, func(time.Duration) bool { return true }); err != nil {
				d.onError(err)
			}
		}
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.queue = append(d.queue, paths...)
	if d.worker == nil {
		d.worker = &deleteWorker{flush: make(chan struct{}), done: make(chan struct{})}
		go d.run(d.worker)
	}
}

// flush deletes all queued files without throttling and waits for that to finish. It reports
// whether any were queued.
func (d *deleter) flush() bool {
	d.mu.Lock()
	w := d.worker
	d.mu.Unlock()
	if w == nil {
		return false
	}
	w.once.Do(func() { close(w.flush) })
	<-w.done
	return true
}

func (d *deleter) run(w *deleteWorker) {
	defer close(w.done)
	for {
		d.mu.Lock()
		if len(d.queue) == 0 {
			d.worker = nil
			d.mu.Unlock()
			return
		}
		path := d.queue[0]
		d.queue = d.queue[1:]
		d.mu.Unlock()
		if err := d.remove(path, w.sleep); err != nil {
			go d.onError(err) // the callback may need a lock held by a caller of flush
		}
	}
}

// sleep waits for d. It returns false if a flush interrupts it.
func (w *deleteWorker) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-w.flush:
		return false
	}
}

// remove truncates a file in steps and then unlinks it. Once sleep returns false, it takes steps of
// at least deleteStep; even without sleeps, those let other writers use the journal in between.
func (d *deleter) remove(path string, sleep func(time.Duration) bool) error {
	truncErr := ignoreNotExist(d.truncate(path, sleep))
	if err := ignoreNotExist(d.disk.remove(path)); err != nil {
		return errors.Join(truncErr, err)
	}
	return nil // the file is gone, so a truncation error is irrelevant
}

func (d *deleter) truncate(path string, sleep func(time.Duration) bool) error {
	f, err := d.disk.open(path, true)
	if err != nil {
		return err
	}
	size, err := f.Size()
	for step := d.step; err == nil && size > step; {
		size -= step
		start := time.Now()
		maxprocs.WillBlock()
		if err = f.Truncate(size); err != nil {
			break
		}
		if !sleep(min(maxDeleteSleep, max(minDeleteSleep, deleteSleepFactor*time.Since(start)))) {
			step = max(step, deleteStep)
		}
	}
	return errors.Join(err, f.Close())
}
