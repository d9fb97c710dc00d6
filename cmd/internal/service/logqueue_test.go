package service

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// fakeOutput records the first word of each line. Each write first receives from gate.
type fakeOutput struct {
	gate    chan struct{}
	failing atomic.Bool

	mu    sync.Mutex
	words []string
}

func (o *fakeOutput) Write(line []byte) (int, error) {
	if <-o.gate; o.failing.Load() {
		return 0, errors.New("broken pipe")
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.words = append(o.words, strings.Fields(string(line))[0])
	return len(line), nil
}

func newQueue() (*LogQueue, *fakeOutput) {
	out := &fakeOutput{gate: make(chan struct{})}
	q := &LogQueue{Output: out}
	q.OnDropped = func(lines int64) { fmt.Fprintf(q, "dropped=%d\n", lines) }
	return q, out
}

func TestStalledOutputDropsLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, out := newQueue()
		for i := range 7 {
			fmt.Fprintln(q, i, strings.Repeat("x", maxQueuedBytes/4))
		}
		if got := q.Dropped(); got != 3 {
			t.Errorf("Dropped() = %d, want 3", got)
		}
		close(out.gate)
		q.Flush()
		fmt.Fprintln(q, "later")
		q.Flush()
		if want := []string{"0", "1", "2", "3", "dropped=3", "later"}; !slices.Equal(out.words, want) {
			t.Errorf("got %q, want %q", out.words, want)
		}
	})
}

func TestFailedWritesCountAsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, out := newQueue()
		close(out.gate)
		for _, failing := range []bool{true, true, false} {
			out.failing.Store(failing)
			fmt.Fprintln(q, "line")
			q.Flush()
		}
		if want := []string{"line", "dropped=2"}; !slices.Equal(out.words, want) || q.Dropped() != 2 {
			t.Errorf("got %q and %d dropped lines, want %q and 2", out.words, q.Dropped(), want)
		}
	})
}

func TestFlushGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, out := newQueue()
		defer close(out.gate)
		fmt.Fprintln(q, "line")
		for _, want := range []time.Duration{flushTimeout, 0} {
			start := time.Now()
			if q.Flush(); time.Since(start) != want {
				t.Errorf("Flush took %s, want %s", time.Since(start), want)
			}
		}
	})
}

func TestOnStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, out := newQueue()
		var stalled atomic.Bool
		q.OnStall = func() func() {
			stalled.Store(true)
			return func() { stalled.Store(false) }
		}
		for _, blocked := range []time.Duration{stallTime / 2, 2 * stallTime} {
			fmt.Fprintln(q, "line")
			time.Sleep(blocked)
			if got, want := stalled.Load(), blocked > stallTime; got != want {
				t.Errorf("after %s: stalled is %t, want %t", blocked, got, want)
			}
			out.gate <- struct{}{}
			if synctest.Wait(); stalled.Load() {
				t.Errorf("still stalled after a write of %s has returned", blocked)
			}
		}
	})
}
