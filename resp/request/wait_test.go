package request

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// sender is a client with one reservation. It must be used in a synctest bubble.
type sender struct {
	*Reservation
	ctx     context.Context
	kill    context.CancelFunc
	evicted atomic.Bool
	result  chan bool
}

func newSender(t *testing.T, r *LargeCommandMemory) *sender {
	s := &sender{result: make(chan bool, 1)}
	s.ctx, s.kill = context.WithCancel(t.Context())
	s.Reservation = r.NewReservation(func() { s.evicted.Store(true) })
	return s
}

// ask starts an Await, and returns its state.
func (s *sender) ask(bytes, final int64) string {
	go func() { s.result <- s.Await(s.ctx, bytes, final) }()
	return s.state()
}

// state returns the result of the last ask, once.
func (s *sender) state() string {
	switch synctest.Wait(); {
	case len(s.result) == 0:
		return "waits"
	case <-s.result:
		return "granted"
	case s.Oversized():
		return "oversized"
	}
	return "refused"
}

// withBudget runs test in a bubble, with a budget of 100 bytes.
func withBudget(t *testing.T, test func(r *LargeCommandMemory, connect func() *sender, want func(got, want string))) {
	synctest.Test(t, func(t *testing.T) {
		r := NewLargeCommandMemory(100, time.Now)
		test(r, func() *sender { return newSender(t, r) }, func(got, want string) {
			t.Helper()
			if got != want {
				t.Fatalf("got %q, want %q, with %d bytes reserved", got, want, r.Used())
			}
		})
	})
}

func TestCommandsWaitInOrder(t *testing.T) {
	withBudget(t, func(r *LargeCommandMemory, connect func() *sender, want func(got, want string)) {
		first, second, third := connect(), connect(), connect()
		want(first.ask(20, 60), "granted")
		want(second.ask(20, 90), "waits") // it could not finish
		want(third.ask(10, 10), "waits")
		want(first.ask(60, 60), "granted")
		first.Resize(0)
		want(second.state(), "granted")
		want(third.state(), "granted")
	})
}

func TestKilledClientStopsWaiting(t *testing.T) {
	withBudget(t, func(r *LargeCommandMemory, connect func() *sender, want func(got, want string)) {
		holder, killed, next := connect(), connect(), connect()
		want(holder.ask(60, 60), "granted")
		want(killed.ask(60, 60), "waits")
		want(next.ask(10, 10), "waits")
		killed.kill()
		want(killed.state(), "refused")
		want(next.state(), "granted")
	})
}

func TestOnlyLackOfMemoryRefuses(t *testing.T) {
	withBudget(t, func(r *LargeCommandMemory, connect func() *sender, want func(got, want string)) {
		holder, late := connect(), connect()
		want(late.ask(1, 101), "oversized")
		want(holder.ask(60, 60), "granted")
		holder.Pin()

		r.SetLimit(50) // because of the holder
		want(late.ask(70, 70), "waits")
		holder.Resize(0)
		time.Sleep(settleTime / 2)
		r.SetLimit(100)
		want(late.state(), "granted")
		late.Resize(0)

		r.SetLimit(50) // permanently
		want(late.ask(70, 70), "waits")
		time.Sleep(settleTime + 2*reviewInterval)
		want(late.state(), "oversized")

		want(holder.ask(40, 40), "granted")
		holder.Pin() // and never finishes
		want(late.ask(20, 20), "waits")
		time.Sleep(stallTimeout - time.Second)
		want(late.state(), "waits")
		time.Sleep(2 * time.Second)
		want(late.state(), "refused")
		if holder.evicted.Load() {
			t.Error("a complete command was evicted")
		}
	})
}

// Whatever else takes memory for a moment, such as requests of another protocol, only delays a command.
func TestCommandOutwaitsADipOfTheLimit(t *testing.T) {
	withBudget(t, func(r *LargeCommandMemory, connect func() *sender, want func(got, want string)) {
		r.SetLimit(100)
		r.SetLimit(10)
		s := connect()
		want(s.ask(50, 50), "waits")
		time.Sleep(settleTime / 2)
		r.SetLimit(90)
		want(s.state(), "granted")
	})
}

func TestSlowSenderIsEvictedOnlyForLackOfMemory(t *testing.T) {
	withBudget(t, func(r *LargeCommandMemory, connect func() *sender, want func(got, want string)) {
		whole, slow, slower, late := connect(), connect(), connect(), connect()
		evicted := func(wantSlow, wantSlower bool) {
			t.Helper()
			if synctest.Wait(); slow.evicted.Load() != wantSlow || slower.evicted.Load() != wantSlower {
				t.Fatalf("evicted: %t and %t, want %t and %t", slow.evicted.Load(), slower.evicted.Load(), wantSlow, wantSlower)
			}
		}
		want(whole.ask(40, 40), "granted")
		whole.Pin()
		want(slow.ask(30, 30), "granted")
		want(slower.ask(20, 20), "granted")
		want(late.ask(50, 50), "waits")
		time.Sleep(2 * slowAfter)
		whole.Resize(0)
		want(late.state(), "granted")
		evicted(false, false)

		want(late.ask(60, 60), "granted")
		evicted(false, true)
		if slower.Pin() || slower.Resize(1) {
			t.Error("a command that was evicted continues")
		}
		want(late.ask(100, 100), "granted")
		evicted(true, true)
		if late.Resize(0); r.used != 0 || len(r.usages) != 0 {
			t.Errorf("%d bytes of %d reservations are left", r.used, len(r.usages))
		}
	})
}

// The limit follows the free memory, so slow clients can be the reason why a command exceeds it.
func TestCommandAboveTheLimitEvictsOneSlowClientAtATime(t *testing.T) {
	withBudget(t, func(r *LargeCommandMemory, connect func() *sender, want func(got, want string)) {
		want(connect().ask(30, 30), "granted")
		want(connect().ask(20, 20), "granted")
		r.SetLimit(10)
		late := connect()
		want(late.ask(11, 11), "waits")
		time.Sleep(slowAfter + settleTime/2)
		if got := r.Used(); got != 30 {
			t.Errorf("got %d bytes reserved, want 30", got)
		}
		r.SetLimit(50)
		want(late.state(), "granted")
	})
}

func TestReservationWithoutEvictIsKept(t *testing.T) {
	withBudget(t, func(r *LargeCommandMemory, connect func() *sender, want func(got, want string)) {
		r.NewReservation(nil).Resize(60)
		late := connect()
		want(late.ask(60, 60), "waits")
		time.Sleep(2 * stallTimeout)
		want(late.state(), "refused")
	})
}

func TestWaitingIsNotSlow(t *testing.T) {
	withBudget(t, func(r *LargeCommandMemory, connect func() *sender, want func(got, want string)) {
		whole, half, late := connect(), connect(), connect()
		want(whole.ask(60, 60), "granted")
		whole.Pin()
		want(half.ask(30, 30), "granted")
		want(half.ask(50, 50), "waits")
		want(late.ask(90, 90), "waits")
		time.Sleep(2 * slowAfter)
		whole.Resize(0)
		want(half.state(), "granted")
		if half.evicted.Load() {
			t.Error("a client was evicted for the time that it had waited")
		}
	})
}

// Each client builds a transaction of unknown size from commands that are charged to a second reservation. All finish
// without a timeout, within twice the limit.
func TestGrowingClientsNeverDeadlock(t *testing.T) {
	for seed := range uint64(50) {
		withBudget(t, func(r *LargeCommandMemory, connect func() *sender, _ func(got, want string)) {
			var clients sync.WaitGroup
			for id := range uint64(30) {
				input, rnd := connect(), rand.New(rand.NewPCG(seed, id))
				queue := r.NewReservation(func() { t.Errorf("seed %d: a client was evicted", seed) })
				grow := func(p *Reservation, bytes, final int64) {
					time.Sleep(time.Duration(rnd.IntN(1000)) * time.Microsecond)
					if ok := p.Await(input.ctx, bytes, final); !ok || r.Used() > 200 {
						t.Errorf("seed %d: granted %t, with %d bytes reserved", seed, ok, r.Used())
					}
				}
				clients.Go(func() {
					for size := int64(0); size < 50; {
						command := 1 + rnd.Int64N(25)
						grow(input.Reservation, 1+command/4, command)
						grow(input.Reservation, command, command)
						input.Pin()
						size += command
						grow(queue, size, size)
						input.Resize(0)
					}
					queue.Resize(0)
				})
			}
			start := time.Now()
			if clients.Wait(); time.Since(start) > settleTime {
				t.Errorf("seed %d: took %v", seed, time.Since(start))
			}
		})
	}
}

func TestOwnBufferDoesNotDelayACommand(t *testing.T) {
	withBudget(t, func(r *LargeCommandMemory, connect func() *sender, want func(got, want string)) {
		s := connect()
		r.SetLimit(100)
		want(s.ask(80, 80), "granted")
		r.SetLimit(80)
		want(s.ask(100, 100), "granted")
	})
}

func TestOversizedCommandsShareOneWait(t *testing.T) {
	withBudget(t, func(r *LargeCommandMemory, connect func() *sender, want func(got, want string)) {
		s := connect()
		r.SetLimit(100)
		want(s.ask(40, 40), "granted")
		r.SetLimit(50)
		s.Resize(20)
		want(s.ask(90, 90), "waits")
		time.Sleep(settleTime + reviewInterval)
		want(s.state(), "oversized")
		s.Resize(0)
		want(s.ask(20, 20), "granted")
		want(s.ask(90, 90), "oversized")
		r.SetLimit(100)
		want(s.ask(90, 90), "granted")
	})
}
