package request

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"
)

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
