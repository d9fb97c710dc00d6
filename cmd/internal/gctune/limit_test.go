package gctune

import (
	"errors"
	"runtime/debug"
	"testing"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

func TestLimitsOf(t *testing.T) {
	const mib = 1 << 20
	provider := func(size uint64) memlimit.Provider {
		return func() (uint64, error) {
			if size == 0 {
				return 0, errors.New("unknown")
			}
			return size * mib, nil
		}
	}
	for _, tt := range []struct {
		cgroup, machine uint64
		limit, usable   int64
	}{
		{0, 0, 0, 0},
		{0, 1000, 1000, 900},
		{1000, 0, 1000, 944},
		{1000, 8000, 1000, 944},
		{990, 1000, 990, 900},
		{8000, 1000, 1000, 900},
	} {
		limit, usable, err := limitsOf(provider(tt.cgroup), provider(tt.machine))
		if limit != tt.limit*mib || usable != tt.usable*mib || (err != nil) != (tt.limit == 0) {
			t.Errorf("%+v: got %d, %d, %v", tt, limit/mib, usable/mib, err)
		}
	}
}

func TestLowerSoftLimitCounts(t *testing.T) {
	const soft = 200 << 20
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(soft))
	if limit, usable, err := Limits(); limit != soft || usable != soft || err != nil {
		t.Errorf("got %d, %d, %v; want %d twice", limit, usable, err, soft)
	}
}

func TestCyclesAndMeasure(t *testing.T) {
	const size = 16 << 20
	cycles := Cycles(t.Context())
	kept = make([]byte, size)
	defer func() { kept = nil }()
	before := Measure()
	Collect()
	<-cycles
	if h := Measure(); h.Cycles <= before.Cycles || h.Live < size || h.Objects < size || h.Runtime <= 0 {
		t.Errorf("got %+v, after %+v", h, before)
	}
}
