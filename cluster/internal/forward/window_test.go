package forward

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/batch"
	"github.com/raftkv/raftkv/fsm/entry"
)

// numSentGroups returns the number of groups in flight once f is idle. Each must have one proposal.
func numSentGroups(f *Follower) int {
	synctest.Wait()
	return int(f.numSent.Load())
}

// applyTicket has f apply an entry with the proposal of the given ticket number.
func applyTicket(t *testing.T, f *Follower, number uint64) {
	t.Helper()
	b := &entry.Batch{Proposals: []entry.Proposal{{Ticket: entry.Ticket{Term: 1, Number: number}}}}
	writers := f.Claim(b, 1)
	if writers == nil {
		t.Fatalf("ticket %d is not in flight", number)
	}
	writers[0].Simple("OK")
	f.Complete(b, entry.Cut{}, writers, nil)
}

// acknowledgeChunks plays a leader that accepts everything and logs nothing.
func acknowledgeChunks(leader *pipe) {
	for {
		code, _, err := leader.Receive()
		if err != nil {
			return
		}
		if code == codeChunk {
			_ = leader.Send(codeMore, uvarints(0))
		}
	}
}

func TestFullWindowMakesProposalsWait(t *testing.T) {
	for _, size := range []int{maxShort - 100, batch.MaxUnchunked - 100, len(filling)} {
		synctest.Test(t, func(t *testing.T) {
			f := newFollower(nil)
			p, _ := proposal(size)
			g := group{size: batch.Size(&p.Proposal)}
			window, first := windows[g.lane()]/g.size, f.lastTicket+1
			outcomes := make([]chan error, window+10)
			for i := range outcomes {
				p, outcomes[i] = proposal(size)
				f.Submit([]api.Proposal{p})
			}
			leader, _ := connect(t, f)
			go acknowledgeChunks(leader)
			for i, outcome := range outcomes {
				if got, want := numSentGroups(f), min(window, len(outcomes)-i); got != want || len(outcome) > 0 {
					t.Fatalf("size %d, step %d: %d in flight and %d outcomes, want %d and none", size, i, got, len(outcome), want)
				}
				applyTicket(t, f, first+uint64(i))
				if err := <-outcome; err != nil {
					t.Fatal(err)
				}
			}
			wantEmpty(t, f)
		})
	}
}

func TestShortAndBlockingCommandsPassABulkLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFollower(nil)
		leader, _ := connect(t, f)
		go acknowledgeChunks(leader)
		bulk, _ := proposal(batch.MaxUnchunked - 100)
		for range 40 {
			f.Submit([]api.Proposal{bulk})
		}
		before := numSentGroups(f)
		short, _ := proposal(1)
		f.Submit([]api.Proposal{short})
		f.Wait(bulk)
		if got := numSentGroups(f); before >= 40 || got != before+2 {
			t.Errorf("%d in flight, then %d; want a full window and 2 more", before, got)
		}
	})
}

// An older leader refuses the proposals that do not fit into its queue.
func TestOverloadedLeaderGetsProposalsAgain(t *testing.T) {
	for accepted := range 3 {
		synctest.Test(t, func(t *testing.T) {
			f := newFollower(nil)
			ps, outcomes := make([]api.Proposal, 3), make([]chan error, 3)
			for i := range ps {
				ps[i], outcomes[i] = proposal(i)
			}
			f.Submit(ps)
			leader, _ := connect(t, f)
			receive := func() []api.Proposal {
				groups, err := readGroups(leader.expect(t, codeGroups))
				if err != nil {
					t.Fatal(err)
				}
				return groups[0]
			}
			refuse := func(ps []api.Proposal) {
				for _, p := range ps {
					_ = leader.Send(codeRefused, uvarints(p.Ticket.Number, uint64(slices.Index(refusals, api.ErrOverloaded))))
				}
			}
			sent := receive()
			refuse(sent[accepted : accepted+1])
			if accepted > 0 {
				time.Sleep(2 * maxResendDelay)
				if got := numSentGroups(f); got != accepted {
					t.Fatalf("%d in flight before the first %d have outcomes", got, accepted)
				}
			}
			for _, p := range sent[:accepted] {
				applyTicket(t, f, p.Ticket.Number)
			}
			again := receive()
			refuse(sent[accepted+1:]) // late refusals of the first attempt
			synctest.Wait()
			for i, p := range again {
				if got := len(p.Commands[0].Args[2]); got != accepted+i {
					t.Errorf("got proposal %d again, want %d", got, accepted+i)
				}
				applyTicket(t, f, p.Ticket.Number)
			}
			for i, outcome := range outcomes {
				if len(outcome) != 1 || <-outcome != nil {
					t.Errorf("%d accepted: proposal %d did not succeed once", accepted, i)
				}
			}
			wantEmpty(t, f)
		})
	}
}

func TestTimeInTheLeadersQueueDoesNotCount(t *testing.T) {
	for _, tt := range []struct {
		name        string
		queued, lag uint64
		want        error
	}{
		{name: "long queue", queued: 1},
		{name: "this node lags", queued: 1, lag: 100, want: api.ErrUnknownOutcome},
		{name: "the leader does not have it", want: api.ErrUnknownOutcome},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFollower(nil)
				p, outcome := proposal(1)
				f.Submit([]api.Proposal{p})
				leader, _ := connect(t, f)
				leader.expect(t, codeGroups)
				var got error
				for applied := uint64(1); applied < 10*lagFactor && got == nil; applied++ {
					_ = leader.Send(codeCommitted, uvarints(applied+tt.lag, tt.queued))
					time.Sleep(outcomeWait / 2)
					if f.Sweep(time.Now(), applied, false); len(outcome) > 0 {
						got = <-outcome
					}
				}
				if !errors.Is(got, tt.want) {
					t.Errorf("got %v, want %v", got, tt.want)
				}
			})
		})
	}
}

func TestProposalsBehindTheWindowFailWithoutALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFollower(nil)
		leader, failed := connect(t, f)
		go acknowledgeChunks(leader)
		var last chan error
		for range 40 {
			var p api.Proposal
			p, last = proposal(batch.MaxUnchunked - 100)
			f.Submit([]api.Proposal{p})
		}
		synctest.Wait()
		f.Sweep(time.Now(), 1, false)
		time.Sleep(outcomeWait + time.Second)
		if f.Sweep(time.Now(), 1, false); len(last) != 1 || !errors.Is(<-last, api.ErrNoLeader) {
			t.Errorf("want %v for a proposal that was never sent", api.ErrNoLeader)
		}
		<-failed
		wantEmpty(t, f)
	})
}
