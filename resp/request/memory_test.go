package request

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"
)

// A full budget refuses new commands. It evicts slow commands, slowest first, but never a complete
// command.
func TestLargeCommandMemory(t *testing.T) {
	now := time.Unix(1000, 0)
	r := NewLargeCommandMemory(100, func() time.Time { return now })
	cut := make(chan string, 4)
	place := func(name string) *Reservation { return r.NewReservation(func() { cut <- name }) }
	whole, slow, slower, late := place("whole"), place("slow"), place("slower"), place("late")
	take := func(p *Reservation, bytes int64, want bool) {
		t.Helper()
		if got := p.Resize(bytes); got != want {
			t.Errorf("Resize(%d) = %v with %d of 100 used", bytes, got, r.used)
		}
	}
	take(whole, 40, true)
	if !whole.Pin() {
		t.Error("a complete command was evicted")
	}
	take(slow, 30, true)
	take(slower, 20, true)
	take(slower, 31, false)
	take(late, 11, false)
	now = now.Add(slowAfter)
	take(late, 11, true)
	if got := <-cut; got != "slower" {
		t.Errorf("%s was evicted", got)
	}
	if slower.Pin() || slower.Resize(1) {
		t.Error("a command that was evicted continues")
	}
	take(late, 60, true)
	if got := <-cut; got != "slow" {
		t.Errorf("%s was evicted", got)
	}
	take(late, 61, false)
	take(whole, 0, true)
	take(late, 100, true)
	take(late, 0, true)
	if r.used != 0 || len(r.usages) != 0 || len(cut) != 0 {
		t.Errorf("%d bytes of %d reservations are left, %d were evicted", r.used, len(r.usages), len(cut))
	}
}

// The limit follows the free memory, so slow clients can be the reason why a command exceeds it.
func TestOversizedCommandEvictsOneSlowClient(t *testing.T) {
	now := time.Unix(1000, 0)
	r := NewLargeCommandMemory(100, func() time.Time { return now })
	r.NewReservation(func() {}).Resize(30)
	r.NewReservation(func() {}).Resize(20)
	r.SetLimit(10)
	late := r.NewReservation(nil)
	for _, want := range []int64{50, 30, 0} {
		if late.Resize(11) || !late.Oversized() {
			t.Error("a command above the limit was not refused as oversized")
		}
		if got := r.Used(); got != want {
			t.Errorf("got %d bytes reserved, want %d", got, want)
		}
		now = now.Add(slowAfter)
	}
}

func TestReservationWithoutEvictIsKept(t *testing.T) {
	now := time.Unix(1000, 0)
	r := NewLargeCommandMemory(100, func() time.Time { return now })
	r.NewReservation(nil).Resize(60)
	now = now.Add(slowAfter)
	if ok := r.NewReservation(nil).Resize(60); ok || r.Used() != 60 {
		t.Errorf("Resize = %v with %d bytes used, want false with 60", ok, r.Used())
	}
}

// A large command is charged to the budget until the next call of Next. If it does not fit, it is
// discarded without affecting its neighbors.
func TestLargeCommandsShareBudget(t *testing.T) {
	const size = 8 << 20
	large := fmt.Sprintf("*1\r\n$%d\r\n%s\r\n", size, strings.Repeat("x", size))
	ping := "*1\r\n$4\r\nPING\r\n"
	lim := Limits{MaxBulk: 512 << 20, MaxCommand: 512 << 20}
	for _, tt := range []struct {
		budget int64
		want   string
	}{{size, "whole"}, {size / 2, "no budget"}} {
		r := NewReader(strings.NewReader(ping + large + ping + large + ping))
		budget := NewLargeCommandMemory(tt.budget, time.Now)
		r.SetReservation(budget.NewReservation(nil))
		var got []string
		for {
			frames, err := r.Next(lim)
			if err == io.EOF {
				break
			}
			if err != nil {
				t.Fatal(err)
			}
			for _, f := range frames {
				switch {
				case f.NoMemory && !f.TooLarge && f.Raw == nil:
					got = append(got, "no budget")
				case string(f.Raw) == ping:
					got = append(got, "ping")
				case string(f.Raw) == large:
					got = append(got, "whole")
					if budget.used < size-maxRetainedBuffer || budget.used > tt.budget {
						t.Errorf("%d bytes are reserved for one of %d", budget.used, len(large))
					}
				}
			}
		}
		if want := []string{"ping", tt.want, "ping", tt.want, "ping"}; fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("a budget of %d: %v, want %v", tt.budget, got, want)
		}
		if budget.used != 0 {
			t.Errorf("%d bytes are still reserved", budget.used)
		}
	}
}
