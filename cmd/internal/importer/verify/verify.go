// Package verify compares a master with the cluster that replicates from it, by content, and repairs the cluster. It
// makes one pass over all keys, and compares a key again whenever the replication stream changes it. It reads both
// sides as a client. It does not read the stream or write to the cluster; its caller does.
//
// Keys are compared in batches. A batch is read from the source between two readings of the replication offset:
//
//	stream  ──────┬───────────┬───────────┬──────►
//	           caller       first       last
//	                          └── DUMP ───┘
//
// The caller then applies the stream up to the last offset and stops there. If no command between the two offsets
// names a key, the cluster must now hold the value that was read, and storing that value is consistent with the rest
// of the stream. Any other key is read again.
package verify

import (
	"errors"
	"fmt"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/fsm/rdb"
)

// Dialer opens a connection to a server.
type Dialer func() (*client.Conn, error)

// Config describes the two sides of a comparison.
type Config struct {
	Source Dialer
	// Groups are the groups of the cluster. If Code is set, the home group is first.
	Groups []Dialer
	// GroupOf returns the index of a key's group, or -1 if the key belongs to another master of the source.
	GroupOf func(key []byte) int
	// Code includes function libraries and the names of search indexes.
	Code bool
	// Refusal returns why the cluster cannot store a key, or "".
	Refusal func(*rdb.Record) string
	// TooLarge, which may be nil, reports whether a key must not be read. It may be called from any goroutine.
	TooLarge func(db int, key string) bool
	// Scratch runs a command in an empty state machine and returns its RESP reply.
	Scratch func(args [][]byte) []byte
	// Timeout limits the wait for a node of the cluster, during which the stream stands still. After a failure,
	// client.DefaultTimeout applies instead, because a large value may need that long.
	Timeout time.Duration
	// Hurry omits the rests between batches, which otherwise take two thirds of the time.
	Hurry  bool
	Printf func(format string, args ...any)
}

// Position is a point in the master's replication stream, outside any transaction.
type Position struct {
	ID     string
	Offset int64
}

// Repair applies commands to the cluster and waits for them.
type Repair func([]importstep.Command) error

// Checker is the comparison of one master. It is not safe for concurrent use.
type Checker struct {
	config Config
	source *server
	groups []*server

	pass    *pass
	changes changes
	batch   *batch // read from the source and waiting for the stream, or nil
	size    int    // of the next batch
	passed  bool   // the last turn was the pass's
	results results
	series  map[key]bool // the keys that are known to be time series in the source

	notBefore    time.Time // start of the next batch
	failingSince time.Time // zero unless the last attempt failed
	failure      error
	disabled     bool // a side refuses a command without which nothing can be compared
	warned       bool // about a command that a disabled Checker cannot follow up
	finishing    bool
}

const (
	// minBatch and maxBatch bound the number of keys in a batch. Within them, a batch aims at batchBytes of values,
	// which the source must buffer.
	minBatch, maxBatch, batchBytes = 8, 1000, 1 << 20
	// maxPostponed is how many ordinary changes may wait for the end of the pass. Most would change again by then.
	maxPostponed = maxQueued / 16
	// minRest lets repeated writes to a key share one comparison.
	minRest = 20 * time.Millisecond
	// retryInterval is the rest after a failure. After stallTimeout of failures, the Report calls the data unchecked.
	retryInterval, stallTimeout = 200 * time.Millisecond, 30 * time.Second
)

// New returns a Checker that starts with a pass over all keys. The caller must call Close.
func New(config Config) *Checker {
	c := &Checker{config: config, size: minBatch, series: make(map[key]bool)}
	c.source = &server{dial: config.Source, name: "the source", series: c.series, tooLarge: config.TooLarge}
	for _, dial := range config.Groups {
		c.groups = append(c.groups, &server{dial: dial, name: "the cluster", series: c.series})
	}
	c.results.printf = config.Printf
	c.pass = &pass{source: c.source, groups: c.groups, groupOf: config.GroupOf, results: &c.results}
	if config.Code {
		c.changes.mark(functions, urgent)
		c.changes.mark(searchIndexes, urgent)
	}
	return c
}

// Close closes the connections and forgets the batch in flight. It must also be called when the stream is interrupted.
// The Checker remains usable if the stream resumes, even at an earlier position.
func (c *Checker) Close() {
	for _, s := range append([]*server{c.source}, c.groups...) {
		s.close()
	}
	if b := c.batch; b != nil {
		c.batch = nil
		for _, name := range b.names {
			c.changes.mark(key{b.db, name}, urgent)
		}
	}
}

// Note records a command of the stream that ends at offset and runs in database db.
func (c *Checker) Note(offset int64, db int, args [][]byte) {
	e := effectOf(db, args)
	if c.disabled {
		if e.module && !c.warned {
			c.warned = true
			c.config.Printf("Warning: the effect of %.40q may depend on the source's modules and settings, and the result cannot be checked.", args[0])
		}
		return
	}
	for _, k := range e.keys {
		if (k.db != codeDB || c.config.Code) && !c.batch.covers(k, offset) {
			c.changes.mark(k, e.priority)
		}
	}
	if e.series {
		c.batch.contestDestinations(offset)
	}
	if e.wide {
		c.noteWide(offset, e)
	}
}

// noteWide records a command that changes keys without naming them.
func (c *Checker) noteWide(offset int64, e effect) {
	if b := c.batch; b != nil {
		for _, name := range b.names {
			b.covers(key{b.db, name}, offset)
		}
	}
	if e.script {
		c.results.skip("keys that replicated scripts wrote without declaring them")
		return
	}
	for _, k := range c.results.open() {
		c.changes.mark(k, urgent)
	}
	if e.swapped == nil {
		return
	}
	a, b := e.swapped[0], e.swapped[1]
	if c.batch != nil { // even if the swap precedes the reading, these keys are now in the other database
		for _, name := range c.batch.names {
			c.changes.mark(key{c.batch.db, name}, urgent)
		}
	}
	c.changes.swap(a, b)
	c.pass.swap(a, b)
}

// Awaits reports whether a batch needs the caller to stop at offset and call Step.
func (c *Checker) Awaits(offset int64) bool { return c.batch != nil && offset >= c.batch.last }

// Wake returns when to call Step if the stream stays at offset. ok is false if there is no need.
func (c *Checker) Wake(offset int64) (at time.Time, ok bool) {
	switch {
	case c.disabled:
		return at, false
	case c.batch != nil:
		return at, c.Awaits(offset)
	case !c.pass.done() || c.changes.ready() > 0:
		return c.notBefore, true
	}
	if at, ok = c.changes.nextLarge(); at.Before(c.notBefore) {
		at = c.notBefore
	}
	return at, ok && !c.finishing
}

// Step completes the batch that awaits at, and starts the next if it is due. The cluster must have applied the stream
// exactly up to at. Step returns only the errors of repair; it retries or reports all others.
func (c *Checker) Step(at Position, repair Repair) error {
	var err error
	start := time.Now()
	c.setTimeouts()
	switch {
	case c.disabled, c.batch == nil && start.Before(c.notBefore), c.batch != nil && !c.Awaits(at.Offset):
		return nil
	case c.batch != nil:
		spent := c.batch.took
		if err = c.complete(repair); err == nil {
			c.batch, c.failingSince = nil, time.Time{}
			c.rest(spent + time.Since(start))
		}
	}
	if err == nil && !time.Now().Before(c.notBefore) {
		if err = c.begin(at); err == nil && c.batch == nil {
			c.failingSince = time.Time{}
		}
	}
	if failed, is := errors.AsType[repairError](err); is {
		return failed.error
	}
	if err != nil {
		c.fail(err)
	}
	return nil
}

func (c *Checker) setTimeouts() {
	for _, s := range c.groups {
		if s.timeout = 0; c.failingSince.IsZero() {
			s.timeout = c.config.Timeout
		}
	}
}

// Finish announces that the source accepts no more writes, so that the remaining keys are compared at once. Unless
// all is set, it leaves out large keys that only ordinary commands have changed; the Report counts those.
func (c *Checker) Finish(all bool) {
	if !c.finishing {
		c.finishing, c.notBefore = true, time.Time{}
		c.changes.releaseLast(func(k key) bool { return all || c.results.isOpen(k) })
	}
}

// Report returns the results so far.
func (c *Checker) Report() Report {
	r := c.results.report()
	r.Pending, r.Deferred = c.changes.ready(), len(c.changes.deferred)
	if c.batch != nil {
		r.Pending += len(c.batch.names)
	}
	r.Passed = c.pass.done() && (!c.passed || c.batch == nil)
	stalled := !c.failingSince.IsZero() && time.Since(c.failingSince) > stallTimeout
	if stalled {
		r.Unchecked = append(r.Unchecked, fmt.Sprintf("the remaining keys, because reading them keeps failing: %v", c.failure))
	}
	if c.changes.overflowed {
		r.Unchecked = append(r.Unchecked, "some changed keys, because the source's writes outpaced the comparison")
	}
	if c.disabled || stalled {
		r.Passed, r.Pending = true, 0
	} else if n := len(c.changes.deferred); n > 0 && c.finishing {
		r.Unchecked = append(r.Unchecked, fmt.Sprintf("the last writes to large keys (%d), which matched before those writes", n))
	}
	r.Final = c.finishing && r.Passed && r.Pending == 0
	return r
}

// begin reads the next batch from the source. The pass and the changed keys take turns.
func (c *Checker) begin(at Position) (err error) {
	start := time.Now()
	if !c.finishing {
		c.changes.releaseDue(start)
	}
	var db int
	var names []string
	lowest := ordinary
	if !c.pass.done() && c.changes.queued[ordinary] < maxPostponed {
		lowest = urgent
	}
	if c.passed = !c.pass.done() && (!c.passed || c.changes.waiting(lowest) == 0); c.passed {
		if db, names, err = c.pass.next(c.size); err == nil && len(names) == 0 {
			c.rest(time.Since(start))
		}
	} else {
		db, names = c.changes.take(c.size, lowest)
	}
	if err != nil || len(names) == 0 {
		return err
	}
	c.batch = newBatch(db, names)
	for _, name := range names {
		c.changes.forget(key{db, name})
	}
	if err := c.batch.read(c.source, at); err != nil {
		return err
	}
	c.batch.took = time.Since(start)
	if db != codeDB {
		fitting := batchBytes * len(names) / max(c.batch.bytes(), 1)
		c.size = max(minBatch, min(fitting, 2*c.size, maxBatch))
	}
	return nil
}

// complete compares the batch with the cluster.
func (c *Checker) complete(repair Repair) error {
	b := c.batch
	for i, name := range b.names {
		if b.contested[i] {
			c.changes.mark(key{b.db, name}, contested)
		}
	}
	if b.db == codeDB {
		return c.compareCode(b, repair)
	}
	return c.compareKeys(b, repair)
}

// rest schedules the next batch, after one that took the given time.
func (c *Checker) rest(took time.Duration) {
	if c.config.Hurry || c.finishing {
		return
	}
	if took *= 2; c.pass.done() {
		took = max(took, minRest)
	}
	c.notBefore = time.Now().Add(took)
}

func (c *Checker) fail(err error) {
	c.Close()
	if _, c.disabled = errors.AsType[refusedError](err); c.disabled {
		c.changes = changes{}
		c.results.skip(fmt.Sprintf("the keys, because %v", err))
		return
	}
	if c.failingSince.IsZero() {
		c.failingSince = time.Now()
	}
	c.failure, c.notBefore = err, time.Now().Add(retryInterval)
}

// repairError wraps an error of a Repair.
type repairError struct{ error }

func (repair Repair) run(commands []importstep.Command) error {
	if err := repair(commands); err != nil {
		return repairError{err}
	}
	return nil
}
