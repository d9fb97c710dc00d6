package parallel

import (
	"slices"
	"testing"
)

func TestJobsOverlapAndAreCollectedInOrder(t *testing.T) {
	var q Queue
	var got []int
	second := make(chan struct{})
	q.Add(func() { <-second }, func() { got = append(got, 1) })
	q.Add(func() { close(second) }, func() { got = append(got, 2) })
	q.Wait()
	if want := []int{1, 2}; !slices.Equal(got, want) {
		t.Errorf("collected %v, want %v", got, want)
	}
}

func TestJobsInFlightAreBounded(t *testing.T) {
	var q Queue
	collected := 0
	for added := 1; added <= 100; added++ {
		q.Add(func() {}, func() { collected++ })
		if got := added - collected; got > 2*maxCores {
			t.Fatalf("%d jobs in flight, want at most %d", got, 2*maxCores)
		}
	}
	if q.Wait(); collected != 100 {
		t.Errorf("collected %d jobs, want 100", collected)
	}
}
