package eviction

import "testing"

func TestOverdraft(t *testing.T) {
	const mb = 1 << 20
	var o overdraft
	for _, step := range []struct {
		name           string
		size, capacity int64
		critical       bool
		term           uint64
		want           bool
	}{
		{name: "full", size: 161, capacity: 160},
		{name: "critical within the overdraft", size: 165, capacity: 160, critical: true},
		{name: "grown beyond it", size: 172, capacity: 160, want: true},
		{name: "keys were deleted", size: 150, capacity: 160},
		{name: "the capacity has fallen", size: 150, capacity: 96},
		{name: "critical", size: 150, capacity: 96, critical: true},
		{name: "critical and growing", size: 152, capacity: 96, critical: true, want: true},
		{name: "draining", size: 130, capacity: 96},
		{name: "grown again", size: 137, capacity: 96, want: true},
		{name: "a later term", size: 137, capacity: 96, term: 3},
	} {
		level := keyspaceLevel{size: step.size * mb, capacity: step.capacity * mb, critical: step.critical, term: step.term}
		if got := o.exhausted(level); got != step.want {
			t.Errorf("%s: got %v, want %v", step.name, got, step.want)
		}
	}
}
