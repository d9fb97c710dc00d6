package request

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestArgumentsCountAgainstBudget(t *testing.T) {
	const many, some = 100_000, 1000 // the larger command still fits a buffer that is not charged
	for _, tt := range []struct {
		name     string
		budget   int64
		commands []int // the number of arguments of each
		want     []int // 0 for a command that is discarded
		pipeline int   // the most arguments that Next may return
	}{
		{"fits", ArgsCharge(many), []int{many, many, 1}, []int{many, many, 1}, many},
		{"does not fit", ArgsCharge(many) - 1, []int{1, many, 1}, []int{1, 0, 1}, 2},
		{"fits behind others", ArgsCharge(many), []int{some, many}, []int{some, many}, some + many},
		{"not charged", 0, []int{unchargedArgs, 1}, []int{unchargedArgs, 1}, unchargedArgs + 1},
		{"pipeline is split", 0, slices.Repeat([]int{some}, 500), slices.Repeat([]int{some}, 500), unchargedArgs + some},
	} {
		t.Run(tt.name, func(t *testing.T) {
			budget := NewLargeCommandMemory(tt.budget, time.Now)
			got, pipeline := readArgCounts(t, budget, tt.commands)
			if !slices.Equal(got, tt.want) || pipeline > tt.pipeline {
				t.Errorf("got %v with %d arguments at once, want %v with at most %d", got, pipeline, tt.want, tt.pipeline)
			}
			if budget.Used() != 0 {
				t.Errorf("%d bytes are still reserved", budget.Used())
			}
		})
	}
}

func TestSpareBudgetKeepsPipelinesLong(t *testing.T) {
	commands := slices.Repeat([]int{1000}, 500)
	_, want := readArgCounts(t, nil, commands)
	if _, got := readArgCounts(t, NewLargeCommandMemory(1<<30, time.Now), commands); got != want || got < 2*unchargedArgs {
		t.Errorf("got %d arguments at once, and %d without a budget", got, want)
	}
}

// readArgCounts reads commands with the given numbers of arguments. It returns the numbers that the frames report,
// and their largest sum in one pipeline. budget may be nil.
func readArgCounts(t *testing.T, budget *LargeCommandMemory, commands []int) (counts []int, pipeline int) {
	t.Helper()
	var input strings.Builder
	for _, n := range commands {
		fmt.Fprintf(&input, "*%d\r\n%s", n, strings.Repeat("$1\r\na\r\n", n))
	}
	r := NewReader(strings.NewReader(input.String()))
	if budget != nil {
		r.SetReservation(budget.NewReservation(nil))
	}
	for {
		frames, err := r.Next(Limits{MaxBulk: 512 << 20, MaxCommand: 512 << 20})
		if err == io.EOF {
			return counts, pipeline
		}
		if err != nil {
			t.Fatal(err)
		}
		sum := 0
		for _, f := range frames {
			if discarded := f.Raw == nil; f.NoMemory != discarded || f.Oversized != discarded {
				t.Errorf("a frame of %d bytes has NoMemory %t and Oversized %t", len(f.Raw), f.NoMemory, f.Oversized)
			}
			counts, sum = append(counts, f.Argc), sum+f.Argc
		}
		pipeline = max(pipeline, sum)
	}
}
