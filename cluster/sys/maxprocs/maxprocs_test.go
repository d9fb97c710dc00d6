package maxprocs

import (
	"context"
	"runtime"
	"sync"
	"testing"
	"time"
)

func TestPolicy(t *testing.T) {
	const enough = int(linger / sampleInterval)
	for _, tt := range []struct {
		what   string
		cores  int
		load   float64
		needed bool
		single bool
	}{
		{"light load", 8, 0.3, false, true},
		{"something blocks", 8, 0.01, true, false},
		{"much load, cores to spare", 8, 0.7, false, false},
		{"much load, two cores", 2, 0.7, false, true},
		{"a whole core of two", 2, 0.98, false, false},
	} {
		p := newPolicy(tt.cores)
		p.next(sample{took: time.Second})
		if got := p.next(sample{sampleInterval, time.Duration(tt.load * float64(sampleInterval)), tt.needed}); got != tt.single {
			t.Errorf("%s: one processor is enough: %v", tt.what, got)
		}
		for i := 1; i <= enough && !tt.single; i++ {
			if got := p.next(sample{took: sampleInterval}); got != (i == enough) {
				t.Errorf("%s: %d samples later one processor is enough: %v", tt.what, i, got)
			}
		}
	}
}

// A saturated process keeps the second P only if it gets CPU time for it.
func TestPolicyTrial(t *testing.T) {
	const samples = 1000
	for _, tt := range []struct {
		name     string
		loadAll  float64 // the load with all Ps
		needed   bool
		min, max int // samples with all Ps
	}{
		{"the other core is free", 1.8, false, samples, samples},
		{"the other core is taken", 1.05, false, samples / 50, samples / 10},
		{"a goroutine blocks", 1.05, true, samples, samples},
	} {
		p, load, got := newPolicy(2), 0.98, 0
		for range samples {
			if p.next(sample{sampleInterval, time.Duration(load * float64(sampleInterval)), tt.needed}) {
				load = 0.98
			} else {
				load, got = tt.loadAll, got+1
			}
		}
		if got < tt.min || got > tt.max {
			t.Errorf("%s: %d samples with all Ps, want %d to %d", tt.name, got, tt.min, tt.max)
		}
	}
}

// The process uses one P when idle, and all Ps after WillBlock and after Govern returns.
func TestGovern(t *testing.T) { testGovern(t, WillBlock) }

// testGovern checks that each kind of work enables all Ps.
func testGovern(t *testing.T, work ...func()) {
	t.Setenv("GOMAXPROCS", "")
	runtime.SetDefaultGOMAXPROCS()
	all, least := runtime.GOMAXPROCS(0), 1
	if _, can := cpuTime(); !can {
		least = all
	}
	await := func(want int, meanwhile func()) {
		t.Helper()
		for end := time.Now().Add(time.Minute); runtime.GOMAXPROCS(0) != want; meanwhile() {
			if time.Now().After(end) {
				t.Fatalf("%d processors, want %d", runtime.GOMAXPROCS(0), want)
			}
		}
	}
	rest := func() { time.Sleep(sampleInterval) }
	ctx, cancel := context.WithCancel(t.Context())
	var governed sync.WaitGroup
	governed.Go(func() { Govern(ctx) })
	await(least, rest)
	for _, w := range work {
		await(all, w)
		await(least, rest)
	}
	cancel()
	if governed.Wait(); runtime.GOMAXPROCS(0) != all {
		t.Errorf("%d processors at the end", runtime.GOMAXPROCS(0))
	}
}

// A long read that begins during a GC cycle must not run on the only P.
func TestLongReadWaitsForAllPs(t *testing.T) {
	type node struct{ next *node }
	var list *node // slow to mark
	for range 1 << 20 {
		list = &node{list}
	}
	runtime.SetDefaultGOMAXPROCS()
	all, s := runtime.GOMAXPROCS(0), NewReadScheduler()
	governor.needed.Store(false)
	setSingleP(true)
	defer setSingleP(false)
	var collector sync.WaitGroup
	collector.Go(runtime.GC)
	runtime.Gosched()
	s.BeginLong()
	if got := runtime.GOMAXPROCS(0); got != all {
		t.Errorf("the read begins with %d processors, want %d", got, all)
	}
	s.EndLong()
	collector.Wait()
	runtime.KeepAlive(list)
}

func TestGOMAXPROCSVariableWins(t *testing.T) {
	t.Setenv("GOMAXPROCS", "2")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if Govern(ctx); ctx.Err() != nil {
		t.Error("the number of processors was governed")
	}
}
