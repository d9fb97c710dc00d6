//go:build linux

package workload

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	jobSize = 4 << 10
	jobPace = 20 * time.Millisecond
	// rotate pushes a job and pops the oldest. It does nothing if it is repeated.
	rotate = `
if redis.call('LINDEX', KEYS[1], -1) == ARGV[1] then
	redis.call('RPUSH', KEYS[1], ARGV[2])
	redis.call('LPOP', KEYS[1])
end
return 1`
	jobsPerPage = 250
)

// An Asker runs a command on one node.
type Asker = func(args ...any) (any, error)

// BusyQueue is a list of constant length whose jobs are numbered consecutively. Its methods must not run
// concurrently.
type BusyQueue struct {
	key    string
	length int
	// When each rotation was first sent and when it was acknowledged, in history time.
	sent, acked []int64
}

// NewBusyQueue creates a list of about the given size.
func NewBusyQueue(key string, bytes int, ask Asker) (*BusyQueue, error) {
	q := &BusyQueue{key: key}
	for q.length*jobSize < bytes {
		push := []any{"RPUSH", key}
		for range jobsPerPage {
			push = append(push, job(q.length))
			q.length++
		}
		if _, err := ask(push...); err != nil {
			return nil, err
		}
	}
	return q, nil
}

func job(n int) string { return strings.Repeat(fmt.Sprintf("%015d ", n), jobSize/16) }

// Rotations returns the number of jobs that have passed through the queue.
func (q *BusyQueue) Rotations() int { return len(q.acked) }

// Run rotates the queue until ctx is done.
func (q *BusyQueue) Run(ctx context.Context, rec *Recorder, p Place) {
	s := NewSession(rec, p, Plain)
	defer s.Close()
	for ; ctx.Err() == nil; pause(ctx, jobPace) {
		if len(q.sent) == len(q.acked) {
			q.sent = append(q.sent, rec.History.Now())
		}
		next := q.length + len(q.acked)
		a := s.caller.call(context.WithoutCancel(ctx), false, []any{"EVAL", rotate, 1, q.key, job(next - 1), job(next)})
		if s.note(a.err); a.err == nil {
			q.acked = append(q.acked, rec.History.Now())
		}
	}
}

// Check returns an error unless a node has the queue exactly as it was at some time between from and to.
func (q *BusyQueue) Check(ask Asker, from, to int64) error {
	first, seen := 0, 0
	for {
		reply, err := ask("LRANGE", q.key, seen, seen+jobsPerPage-1)
		if err != nil {
			return err
		}
		page, _ := reply.([]any)
		if len(page) == 0 {
			break
		}
		if seen == 0 {
			first, _ = strconv.Atoi(fmt.Sprintf("%.15s", page[0])) // compared below
		}
		for _, got := range page {
			if got != job(first+seen) {
				return fmt.Errorf("element %d of the busy queue is %.20q, want job %d", seen, got, first+seen)
			}
			seen++
		}
	}
	low, _ := slices.BinarySearch(q.acked, from)
	high, _ := slices.BinarySearch(q.sent, to)
	if seen != q.length || first < low || first > high {
		return fmt.Errorf("the busy queue has %d jobs after %d rotations, want %d after %d to %d", seen, first, q.length, low, high)
	}
	return nil
}

const (
	// FillerSize is the size of the keys that Filler writes.
	FillerSize = 256 << 10
	fill       = `redis.call('SET', KEYS[1], '', 'EX', 86400) return redis.call('SETRANGE', KEYS[1], ARGV[1], 'x')`
)

// Filler writes keys of one slot that may be evicted, but do not expire during a run.
type Filler struct {
	Tag     string
	written int
}

func (f *Filler) key(n int) string { return fmt.Sprint("filler:", f.Tag, n) }

// Add writes one key.
func (f *Filler) Add(ask Asker) error {
	_, err := ask("EVAL", fill, 1, f.key(f.written), FillerSize)
	if err == nil {
		f.written++
	}
	return err
}

// Run adds keys at the given pace until ctx is done.
func (f *Filler) Run(ctx context.Context, rec *Recorder, p Place, pace time.Duration) {
	s := NewSession(rec, p, Plain)
	defer s.Close()
	for ; ctx.Err() == nil; pause(ctx, pace) {
		_ = f.Add(s.AskNoting) // the next call tries again
	}
}

// Evicted returns how many of the acknowledged keys are gone.
func (f *Filler) Evicted(ask Asker) (int, error) {
	exists := []any{"EXISTS"}
	for n := range f.written {
		exists = append(exists, f.key(n))
	}
	reply, err := ask(exists...)
	left, _ := reply.(int64)
	return f.written - int(left), err
}

// Ask is an Asker that follows redirects, and records nothing.
func (s *Session) Ask(args ...any) (any, error) {
	a := s.caller.call(context.Background(), false, args)
	if a.err != nil {
		return nil, a.err
	}
	return a.last(), nil
}

// AskNoting is like Ask, but records an error that no fault explains.
func (s *Session) AskNoting(args ...any) (any, error) {
	reply, err := s.Ask(args...)
	s.note(err)
	return reply, err
}
