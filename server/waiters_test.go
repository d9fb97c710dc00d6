package server

import (
	"bytes"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
)

// waiters holds a fake's blocked commands. After each entry they are retried, oldest first, until
// none makes progress.
type waiters struct {
	mu   sync.Mutex
	list []*waiter // guarded by mu

	stalled atomic.Bool // suspends retries, simulating a slow entry
}

type waiter struct {
	p        api.Proposal
	running  bool // guarded by waiters.mu: a retry is in flight
	canceled bool // guarded by waiters.mu: canceled during the retry
}

func (f *fake) Wait(p api.Proposal) (takeBack func()) {
	w := &waiter{p: p}
	f.waiters.mu.Lock()
	f.waiters.list = append(f.waiters.list, w)
	f.waiters.mu.Unlock()
	f.queue <- nil
	return func() {
		f.waiters.mu.Lock()
		if w.running {
			w.canceled = true
			f.waiters.mu.Unlock()
			return
		}
		i := slices.Index(f.waiters.list, w)
		if i >= 0 {
			f.waiters.list = slices.Delete(f.waiters.list, i, i+1)
		}
		f.waiters.mu.Unlock()
		if i >= 0 {
			p.Done(nil, nil)
		}
	}
}

// serve retries the blocked commands until none makes progress.
func (f *fake) serve() {
	for again := !f.waiters.stalled.Load(); again; {
		again = false
		f.waiters.mu.Lock()
		list := slices.Clone(f.waiters.list)
		f.waiters.mu.Unlock()
		for _, w := range list {
			again = f.try(w) || again
		}
	}
}

// try retries a blocked command and reports whether it was served.
func (f *fake) try(w *waiter) (served bool) {
	f.waiters.mu.Lock()
	i := slices.Index(f.waiters.list, w)
	w.running = i >= 0
	f.waiters.mu.Unlock()
	if i < 0 {
		return false
	}
	p := w.p
	var reply []byte
	var err error
	p.Done = func(r []byte, e error) { reply, err = bytes.Clone(r), e }
	f.entry([]api.Proposal{p})
	nothing := err == nil && (bytes.HasPrefix(reply, []byte("*-1")) || bytes.HasPrefix(reply, []byte("$-1")) || bytes.HasPrefix(reply, []byte("_")))
	f.waiters.mu.Lock()
	w.running = false
	if nothing && !w.canceled {
		f.waiters.mu.Unlock()
		return false
	}
	i = slices.Index(f.waiters.list, w)
	f.waiters.list = slices.Delete(f.waiters.list, i, i+1)
	f.waiters.mu.Unlock()
	if nothing {
		reply = nil
	}
	w.p.Done(reply, err)
	return !nothing && err == nil
}

// AwaitReplicaAcks polls, because tests change the fake without notification.
func (f *fake) AwaitReplicaAcks(index uint64, want int, tell func()) (stop func()) {
	done := make(chan struct{})
	go func() {
		for {
			if n, err := f.ReplicaAcks(index); err != nil || n >= want {
				tell()
				return
			}
			select {
			case <-done:
				return
			case <-time.After(time.Millisecond):
			}
		}
	}()
	return sync.OnceFunc(func() { close(done) })
}

// applyAsFollower applies a command without waking blocked clients.
func (f *fake) applyAsFollower(lines ...string) {
	commands := make([]api.Command, len(lines))
	for i, line := range lines {
		for _, word := range strings.Fields(line) {
			commands[i].Args = append(commands[i].Args, []byte(word))
		}
	}
	f.mu.Lock()
	f.index++
	at := fsm.Position{Index: f.index, Term: 1}
	f.mu.Unlock()
	b := &entry.Batch{Version: feature.Newest, ID: batchIDs.Add(1), Now: f.now, Proposals: []api.Content{{Commands: commands}}}
	f.machine.Apply(at, b, []*resp.Writer{nil})
}
