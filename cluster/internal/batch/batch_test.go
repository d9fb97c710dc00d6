package batch

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/entry"
)

func upTo(n int) func() int { return func() int { return n } }

// one returns a single proposal that reports its error to done.
func one(done func(error)) []api.Proposal {
	return []api.Proposal{{
		Proposal: entry.Proposal{Commands: []entry.Command{{Args: [][]byte{[]byte("SET"), []byte("k"), []byte("v")}}}},
		Done:     func(_ []byte, err error) { done(err) },
	}}
}

// A proposal added concurrently with Close is answered exactly once.
func TestCloseAnswersAll(t *testing.T) {
	const adders, each = 4, 50
	var answered, wrong atomic.Int64
	q := New(1<<20, upTo(1<<20), nil)
	var adding sync.WaitGroup
	begin := make(chan struct{})
	for range adders {
		adding.Go(func() {
			<-begin
			for range each {
				q.Add(one(func(err error) {
					answered.Add(1)
					if !errors.Is(err, api.ErrShutdown) {
						wrong.Add(1)
					}
				}), time.Now())
			}
		})
	}
	close(begin)
	q.Close(api.ErrShutdown)
	adding.Wait()
	if got := answered.Load(); got != adders*each || wrong.Load() != 0 || q.Len() != 0 {
		t.Errorf("%d of %d answered, %d of them wrongly; %d still wait", got, adders*each, wrong.Load(), q.Len())
	}
}

func TestGroups(t *testing.T) {
	q := New(64, upTo(32), nil)
	var errs []error
	var ps []api.Proposal
	for range 4 {
		ps = append(ps, one(func(err error) { errs = append(errs, err) })...)
	}
	const fit = 2
	ps[fit].Commands[0].Args[2] = make([]byte, 32)
	q.Add(ps, time.Now())
	if q.Len() != fit || len(errs) != 4-fit || !errors.Is(errs[0], api.ErrTooLarge) {
		t.Fatalf("%d wait and %v, want %d and ErrTooLarge for the others", q.Len(), errs, fit)
	}
	errs = nil
	first := q.Take(1) // at least one
	if len(first) != 1 {
		t.Fatalf("Take gave %d, want 1", len(first))
	}
	q.PutBack(first)
	q.Refuse(q.Take(1), api.ErrNoLeader)
	if rest := q.Take(1 << 20); len(rest) != 0 || len(errs) != fit {
		t.Errorf("%d taken after the first of their group was refused, %d answered; want 0 and %d", len(rest), len(errs), fit)
	}
	for _, err := range errs {
		if !errors.Is(err, api.ErrNoLeader) {
			t.Errorf("got %v, want ErrNoLeader", err)
		}
	}
}

// sized returns a proposal with n commands and roughly size bytes.
func sized(size, n int) api.Proposal {
	p := api.Proposal{Done: func([]byte, error) {}}
	for range n {
		p.Commands = append(p.Commands, entry.Command{Args: [][]byte{make([]byte, size/n)}})
	}
	return p
}

func many(n int, p api.Proposal) (ps []api.Proposal) {
	for range n {
		ps = append(ps, p)
	}
	return ps
}

// A proposal above 256 KiB gets its own entry.
func TestLargeGoesAlone(t *testing.T) {
	q := New(1<<30, upTo(1<<30), nil)
	q.Add([]api.Proposal{sized(100, 1), sized(largeItem+1, 1), sized(100, 1)}, time.Now())
	q.Add(many(2, sized(100, 1)), time.Now())
	for i, want := range []int{3, 1, 1} { // the first group's third proposal waits behind the large one
		if got := q.Take(1 << 20); len(got) != want {
			t.Fatalf("entry %d has %d proposals, want %d", i, len(got), want)
		}
	}
}

// When not everything fits, a heavy connection gets a quarter of the entry plus whatever the others
// leave.
func TestShare(t *testing.T) {
	const entrySize = 1 << 20
	q := New(1<<30, upTo(1<<30), nil)
	q.Add(many(100, sized(100<<10, 1)), time.Now())
	q.Add(many(3, sized(100, 1)), time.Now())
	got := q.Take(entrySize)
	mine, small := 0, -1
	for i, it := range got {
		if it.Size < 1000 {
			small = max(small, i)
		} else if small < 0 {
			mine += it.Size
		}
	}
	if small < 0 || mine > entrySize/4 {
		t.Errorf("the other's proposals end at place %d, after %d bytes from the first connection", small, mine)
	}
	if len(got) != 3+entrySize/(100<<10) {
		t.Errorf("%d proposals in the entry, which is not full", len(got))
	}
}

func TestMaxCommandsPerEntry(t *testing.T) {
	q := New(1<<30, upTo(1<<30), nil)
	q.Add(many(3, sized(maxCommands/2, maxCommands/2)), time.Now())
	if got := q.Take(1 << 30); len(got) != 2 {
		t.Errorf("%d proposals of %d commands in an entry, want 2", len(got), maxCommands/2)
	}
}

// Take never loses or duplicates a proposal, and a group keeps its order even across PutBack.
func TestTakeKeepsOrder(t *testing.T) {
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		q := New(1<<30, upTo(1<<30), nil)
		next, want := map[*group]int{}, 0
		place := map[*Item]int{}
		for range 1 + rnd.IntN(8) {
			n := 1 + rnd.IntN(20)
			var ps []api.Proposal
			for range n {
				size := 1 + rnd.IntN(2000)
				if rnd.IntN(20) == 0 {
					size += largeItem
				}
				ps = append(ps, sized(size, 1))
			}
			q.Add(ps, time.Now())
			for i, it := range q.items[len(q.items)-n:] {
				place[it] = i
			}
			want += n
		}
		got := 0
		for q.Len() > 0 {
			items := q.Take(1 + rnd.IntN(20_000))
			if len(items) == 0 {
				t.Fatalf("seed %d: nothing taken while %d wait", seed, q.Len())
			}
			if rnd.IntN(3) == 0 {
				q.PutBack(items)
				continue
			}
			for _, it := range items {
				if next[it.group] != place[it] {
					t.Fatalf("seed %d: number %d of a group came when %d was due", seed, place[it], next[it.group])
				}
				next[it.group]++
				got++
			}
		}
		if got != want || q.bytes != 0 {
			t.Fatalf("seed %d: %d of %d proposals taken, %d bytes left over", seed, got, want, q.bytes)
		}
	}
}

// Proposals behind a large one on the same connection wait for all its chunks without expiring.
func TestNoExpiryBehindLargeProposal(t *testing.T) {
	q := New(1<<20, upTo(64<<20), nil)
	begin := time.Now()
	ps := append(one(func(error) {}), one(func(error) {})...)
	ps[0].Commands = []entry.Command{{Args: [][]byte{make([]byte, 2*MaxUnchunked)}}}
	q.Add(ps, begin.Add(time.Second))
	large := q.Take(1 << 20)
	if len(large) != 1 || large[0].Size < MaxUnchunked {
		t.Fatalf("took %v", large)
	}
	q.Continue(large[0], time.Millisecond, begin.Add(time.Hour))
	if late := q.TakeExpired(begin.Add(time.Minute)); len(late) > 0 {
		t.Errorf("%d expired", len(late))
	}
	if late := q.TakeExpired(begin.Add(2 * time.Hour)); len(late) != 2 {
		t.Errorf("%d expired in the end", len(late))
	}
}

// Nothing expires while an entry is being applied, however slow its scripts.
func TestBusy(t *testing.T) {
	q := New(1<<20, upTo(1<<20), nil)
	begin := time.Now()
	expired := func(at time.Duration) int { return len(q.TakeExpired(begin.Add(at))) }
	q.Add(one(func(error) {}), begin.Add(3*time.Second))
	q.Busy()
	if n := expired(time.Minute); n > 0 {
		t.Errorf("%d expired while an entry was applied", n)
	}
	q.Idle(begin.Add(63 * time.Second))
	if n := expired(62 * time.Second); n > 0 {
		t.Errorf("%d expired right after it", n)
	}
	if n := expired(64 * time.Second); n != 1 {
		t.Errorf("%d expired in the end", n)
	}
}

// Slow scripts are taken one per entry, alongside cheap proposals.
func TestSlowScripts(t *testing.T) {
	q := New(1<<20, upTo(1<<20), nil)
	add := func(cost uint32) {
		ps := one(func(error) {})
		ps[0].Commands = []entry.Command{{Args: [][]byte{[]byte("x")}, Caller: &entry.Caller{Cost: cost}}}
		q.Add(ps, time.Now().Add(time.Hour))
	}
	for _, cost := range []uint32{2_000_000, 10, 2_000_000, 20_000, 20_000, 20_000} {
		add(cost)
	}
	var got [][]int
	for q.Len() > 0 {
		var costs []int
		for _, it := range q.Take(1 << 20) {
			costs = append(costs, it.cost)
		}
		got = append(got, costs)
	}
	if want := "[[2000000] [10 20000 20000] [2000000] [20000]]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

// A read-only proposal is not logged, nor are its watched keys.
func TestSizeOfReads(t *testing.T) {
	p := entry.Proposal{
		Commands: []entry.Command{{Read: true, Args: [][]byte{[]byte("GET"), []byte("k")}}},
		Watches:  []entry.Watch{{Key: make([]byte, 2*MaxUnchunked)}},
	}
	if size := Size(&p); size > 100 {
		t.Errorf("it takes %d bytes", size)
	}
}

func TestQueueRefusesNoAmount(t *testing.T) {
	q := New(256<<20, upTo(1<<30), nil)
	for _, size := range []int{MaxUnchunked / 2, 8 * MaxUnchunked} {
		p := sized(size, 1)
		p.Done = func(_ []byte, err error) { t.Fatalf("a proposal of %d bytes got %v", size, err) }
		q.Add(many(1000, p), time.Now())
	}
	if q.Len() != 2000 {
		t.Errorf("got %d proposals, want 2000", q.Len())
	}
}

// Chunked proposals start in order, and only as many at once as the reassembly buffer may hold.
func TestChunkedProposalsWaitForTheirTurn(t *testing.T) {
	const unit, maxStarted = 2 * MaxUnchunked, 7 * MaxUnchunked
	q := New(maxStarted, upTo(1<<30), nil)
	units := []int{8, 1, 2, 3, 1, 6, 1}
	for _, n := range units {
		q.Add([]api.Proposal{sized(n*unit, 1)}, time.Now())
	}
	var order []int
	logged, peak := map[*Item]int{}, 0
	for q.Len() > 0 {
		it := q.Take(1 << 20)[0]
		if logged[it]++; logged[it] == 1 {
			order = append(order, it.Size/unit)
		}
		total, largest := 0, 0
		for started := range logged {
			total, largest = total+started.Size, max(largest, started.Size)
		}
		if peak = max(peak, len(logged)); total-largest > maxStarted {
			t.Fatalf("%d bytes are started besides the largest proposal", total-largest)
		}
		if logged[it] < 4*it.Size/unit {
			q.Continue(it, 0, time.Now())
		} else {
			delete(logged, it)
		}
	}
	if !slices.Equal(order, units) || peak < 3 {
		t.Errorf("started %v, up to %d at once; want %v, and at least 3", order, peak, units)
	}
}
