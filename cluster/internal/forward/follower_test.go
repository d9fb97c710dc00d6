package forward

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/batch"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
)

const leaderWait, outcomeWait = time.Hour, 3 * time.Hour

// newFollower returns a Follower. If await is nil, every index counts as applied.
func newFollower(await func(context.Context, uint64) error) *Follower {
	if await == nil {
		await = func(context.Context, uint64) error { return nil }
	}
	return NewFollower(Options{
		Committed: func(context.Context, uint64, uint64) {}, Await: await, Version: func() uint64 { return feature.Newest },
		LeaderWait: leaderWait, OutcomeWait: outcomeWait,
	})
}

// connect makes f follow a leader of term 1, played by the test.
func connect(t *testing.T, f *Follower) (leader *pipe, failed <-chan struct{}) {
	here, leader := newPipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = f.Follow(context.Background(), here, 1)
	}()
	t.Cleanup(func() { leader.Close(); <-done })
	leader.expect(t, codeHello)
	_ = leader.Send(codeFence, uvarints(1))
	return leader, done
}

// proposal returns a proposal with a value of the given size, and a channel for its error.
func proposal(size int) (api.Proposal, chan error) {
	outcome := make(chan error, 2)
	return api.Proposal{
		Proposal: entry.Proposal{Commands: []entry.Command{{Args: [][]byte{[]byte("SET"), []byte("k"), filling[:size]}}}},
		Proto:    2, Done: func(_ []byte, err error) { outcome <- err },
	}, outcome
}

func wantEmpty(t *testing.T, f *Follower) {
	t.Helper()
	if f.sentBytes != [numLanes]int{} || f.numDue != 0 || len(f.sent) != 0 || f.numSent.Load() != 0 {
		t.Errorf("not empty: %v bytes, %d due, %d sent, numSent %d", f.sentBytes, f.numDue, len(f.sent), f.numSent.Load())
	}
}

func TestSweep(t *testing.T) {
	for _, tt := range []struct {
		name                           string
		waits, canceled, sent, unlinks bool
		applies                        bool
		after                          time.Duration
		want                           error // nil if it keeps waiting
	}{
		{name: "no leader", after: leaderWait, want: api.ErrNoLeader},
		{name: "no leader to wait at", waits: true, after: leaderWait, want: api.ErrNoLeader},
		{name: "no fence", sent: true, unlinks: true, applies: true, after: outcomeWait, want: api.ErrUnknownOutcome},
		{name: "no fence for a waiter", waits: true, sent: true, unlinks: true, after: outcomeWait, want: api.ErrUnknownOutcome},
		{name: "nothing is applied", sent: true, after: outcomeWait, want: api.ErrUnknownOutcome},
		{name: "unanswered cancellation", waits: true, canceled: true, sent: true, after: outcomeWait, want: api.ErrUnknownOutcome},
		{name: "this node catches up", sent: true, applies: true, after: outcomeWait},
		{name: "this node never catches up", sent: true, applies: true, after: lagFactor * outcomeWait, want: api.ErrUnknownOutcome},
		{name: "a waiter in an idle cluster", waits: true, sent: true, after: outcomeWait},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := newFollower(nil)
			p, outcome := proposal(1)
			code, cancel := codeGroups, func() {}
			if tt.waits {
				code, cancel = codeWait, f.Wait(p)
			} else {
				f.Submit([]api.Proposal{p})
			}
			var failed <-chan struct{}
			if tt.sent {
				var leader *pipe
				leader, failed = connect(t, f)
				if leader.expect(t, code); tt.canceled {
					cancel()
					leader.expect(t, codeCancel)
				}
				if tt.unlinks {
					leader.Close()
					<-failed
				}
			}
			applied := uint64(1)
			for _, d := range []time.Duration{0, tt.after - 10*time.Minute, tt.after + time.Minute} {
				if len(outcome) > 0 {
					t.Fatalf("%v before %v", <-outcome, d)
				}
				if f.Sweep(time.Now().Add(d), applied, false); tt.applies {
					applied++
				}
			}
			if tt.want == nil {
				if len(outcome) > 0 {
					t.Errorf("got %v, want none", <-outcome)
				}
				return
			}
			if len(outcome) != 1 || !errors.Is(<-outcome, tt.want) {
				t.Fatalf("want %v, once", tt.want)
			}
			if tt.sent { // otherwise the leader would keep serving it
				await(t, "the end of the feed", failed)
			}
			wantEmpty(t, f)
		})
	}
}

func TestFollowerLimits(t *testing.T) {
	f := newFollower(nil)
	queued, first := proposal(1)
	f.Submit([]api.Proposal{queued})
	p, outcome := proposal(batch.MaxUnchunked)
	if f.Wait(p); await(t, "a refusal", outcome) != api.ErrTooLarge {
		t.Error("a large blocking command was accepted")
	}
	for range 1000 {
		f.Used(0, filling[:1000])
	}
	if n := len(f.keyAccesses); n < maxKeyAccessBytes/2 || n > maxKeyAccessBytes+16 {
		t.Errorf("%d bytes of used keys", n)
	}
	f.Close(api.ErrShutdown)
	f.Submit([]api.Proposal{p})
	if await(t, "the end", first) != api.ErrShutdown || await(t, "a refusal", outcome) != api.ErrShutdown || f.HasWork() {
		t.Error("a closed follower has proposals")
	}
	wantEmpty(t, f)
}

// The leader may cancel an unserved waiter while this node is still applying the waiter's entry.
// Done must wait, because the state machine is using the client's command.
func TestNoOutcomeWhileApplying(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFollower(nil)
		p, outcome := proposal(1)
		f.Wait(p)
		leader, _ := connect(t, f)
		groups, err := readGroups(leader.expect(t, codeWait))
		if err != nil {
			t.Fatal(err)
		}
		b := &entry.Batch{Proposals: []entry.Proposal{groups[0][0].Proposal}}
		writers := f.Claim(b, 1)
		_ = leader.Send(codeCanceled, uvarints(b.Proposals[0].Ticket.Number))
		synctest.Wait()
		if f.Abandon(); len(outcome) > 0 {
			t.Error("Done was called while the entry was being applied")
		}
		f.Complete(b, entry.Cut{}, writers, nil)
		if synctest.Wait(); len(outcome) != 1 || <-outcome != nil {
			t.Error("the waiter was not canceled")
		}
		wantEmpty(t, f)
	})
}

// A new leader cancels a freeze, so the proposals after an unserved command must not reach it.
func TestNothingFollowsAnUnservedCommand(t *testing.T) {
	for _, size := range []int{1, batch.MaxUnchunked} { // sent with the first proposal, or after it
		f := newFollower(nil)
		first, _ := proposal(1)
		second, outcome := proposal(size)
		f.Submit([]api.Proposal{first, second})
		first.Ticket = entry.Ticket{Term: 1, Number: f.queue[0].ps[0].Ticket.Number}
		leader, failed := connect(t, f)
		leader.expect(t, codeGroups)
		leader.Close()
		<-failed

		b := &entry.Batch{Proposals: []entry.Proposal{first.Proposal}}
		writers := f.Claim(b, 1)
		b.Proposals[0].Commands[0].Unserved = true
		writers[0].Error("CLUSTERDOWN")
		f.Complete(b, entry.Cut{}, writers, nil)
		f.Requeue()
		if len(outcome) == 0 || !errors.Is(<-outcome, api.ErrOutdated) {
			t.Errorf("size %d: the second proposal was not refused", size)
		}
		wantEmpty(t, f)
	}
}

// A slow entry delays the outcome of a sent proposal but does not make it unknown.
func TestSentProposalOutwaitsSlowEntry(t *testing.T) {
	for _, unlinks := range []bool{false, true} {
		f := newFollower(nil)
		p, outcome := proposal(1)
		f.Submit([]api.Proposal{p})
		leader, failed := connect(t, f)
		if leader.expect(t, codeGroups); unlinks {
			leader.Close()
			<-failed
		}
		now := time.Now()
		for range 10 {
			now = now.Add(outcomeWait / 2)
			f.Sweep(now, 1, true)
		}
		if f.Sweep(now.Add(outcomeWait/2), 1, false); len(outcome) > 0 {
			t.Fatalf("unlinked = %t: got %v during or just after the slow entry", unlinks, <-outcome)
		}
		if f.Sweep(now.Add(2*outcomeWait), 1, false); len(outcome) != 1 || !errors.Is(<-outcome, api.ErrUnknownOutcome) {
			t.Errorf("unlinked = %t: want %v once the log has stalled without a slow entry", unlinks, api.ErrUnknownOutcome)
		}
	}
}

// A follower's first write needs a fence, which a long script delays.
func TestUnsentProposalOutwaitsSlowEntry(t *testing.T) {
	for _, tt := range []struct {
		name            string
		applying, fails int // seconds after the proposal
	}{
		{"no entry", 0, 3},
		{"slow entry", 5, 8},
		{"endless entry", 100, 10},
	} {
		t.Run(tt.name, func(t *testing.T) {
			second := 0
			f := NewFollower(Options{LeaderWait: 2500 * time.Millisecond, OutcomeWait: 9500 * time.Millisecond})
			var got error
			f.Submit([]api.Proposal{{Done: func(_ []byte, err error) { got = err }}})
			for start := time.Now(); got == nil && second < 20; {
				second++
				f.Sweep(start.Add(time.Duration(second)*time.Second), 0, second <= tt.applying)
			}
			if !errors.Is(got, api.ErrNoLeader) || second != tt.fails {
				t.Errorf("got %v after %d s, want %v after %d s", got, second, api.ErrNoLeader, tt.fails)
			}
		})
	}
}
