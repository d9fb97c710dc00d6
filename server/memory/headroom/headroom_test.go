package headroom

import "testing"

func TestClaim(t *testing.T) {
	for _, tt := range []struct {
		name                    string
		garbage, free, other, n int64
		want                    bool
		wantCalls               string
	}{
		{"fits", 0, 0, 0, 460, true, ""},
		{"too large", 0, 0, 0, 461, false, "c"},
		{"can never fit", 0, 0, 0, 961, false, ""},
		{"claimed by another read", 0, 0, 300, 200, false, "c"},
		{"garbage", 450, 0, 0, 20, true, "c"},
		{"garbage whose pages stay resident", 450, 0, 0, 300, true, "r"},
		{"free pages", 0, 450, 0, 300, true, "r"},
	} {
		const live = 500
		calls := ""
		h := New(Process{
			Usable:   1000,
			Used:     func() int64 { return live + tt.garbage },
			Resident: func() int64 { return live + tt.garbage + tt.free },
			Collect:  func() { tt.garbage, tt.free, calls = 0, tt.free+tt.garbage, calls+"c" },
			Release:  func() { tt.garbage, tt.free, calls = 0, 0, calls+"r" },
		})
		h.Claim(tt.other)
		if got := h.Claim(tt.n); got != tt.want || calls != tt.wantCalls {
			t.Errorf("%s: got %v after %q, want %v after %q", tt.name, got, calls, tt.want, tt.wantCalls)
		}
	}
}

func TestPace(t *testing.T) {
	var live, garbage int64
	h := New(Process{Usable: 1000, Resident: func() int64 { return live + garbage }, Release: func() { garbage = 0 }})
	for i, step := range []struct{ live, garbage, want int64 }{
		{900, 110, 110},
		{900, 130, 0},
		{1050, 10, 0},
		{1050, 10, 10}, // a collection would free too little
		{1050, 30, 0},
		{900, 50, 50},
		{900, 130, 0},
	} {
		live, garbage = step.live, step.garbage
		if h.Pace(); garbage != step.want {
			t.Errorf("step %d: got %d bytes of garbage, want %d", i, garbage, step.want)
		}
	}
}

func TestSetUsable(t *testing.T) {
	used := func() int64 { return 500 }
	h := New(Process{Usable: 1000, Used: used, Resident: used, Collect: func() {}, Release: func() {}})
	for usable, want := range map[int64]bool{2000: true, 1000: false} {
		h.SetUsable(usable)
		if got := h.Claim(600); got != want {
			t.Errorf("with %d usable bytes: got %v, want %v", usable, got, want)
		} else if got {
			h.Unclaim(600)
		}
	}
}
