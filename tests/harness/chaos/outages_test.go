//go:build linux

package chaos

import "testing"

func TestOutageGoal(t *testing.T) {
	for _, tt := range []struct {
		total, long int
		want        bool
	}{{0, 0, true}, {3, 1, true}, {3, 2, false}, {100, 2, false}, {101, 2, true}} {
		all := make(Outages, tt.total)
		for i := range tt.long {
			all[i].Longest = UsualOutage + 1
		}
		if err := all.Check(); (err == nil) != tt.want {
			t.Errorf("%d long outages of %d: got %v, want success: %t", tt.long, tt.total, err, tt.want)
		}
	}
}
