//go:build integration

package cluster

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// maxStaleness is the manual's bound on the age of a value in a client-side cache.
const maxStaleness = time.Second

// acked records when each value of a counter was acknowledged.
type acked struct {
	mu sync.Mutex
	at []time.Time // guarded by mu; indexed by value
}

func (a *acked) add() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.at = append(a.at, time.Now())
}

func (a *acked) count() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.at)
}

// age returns the staleness of a read that started at the given time and returned value: the time
// since the next value was acknowledged, or 0 if there was no newer value.
func (a *acked) age(value int, read time.Time) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	if value+1 >= len(a.at) {
		return 0
	}
	return max(0, read.Sub(a.at[value+1]))
}

// rueidis caches reads at the leader and at followers while leaders are killed. Every write
// invalidates the cached value. The timing tier checks the staleness bound given in the manual.
func (lim limits) testCachedValuesAreFresh(t *testing.T, c *proc.Cluster) {
	writer := fastReloadClient(t, c)
	proc.Must(t, writer.Set(ctx, "counter", 0, 0).Err())
	a := &acked{}
	a.add()

	stop := make(chan struct{})
	var work sync.WaitGroup
	stopOnce := sync.OnceFunc(func() { close(stop); work.Wait() })
	defer stopOnce()
	running := func() bool {
		select {
		case <-stop:
			return false
		default:
			return true
		}
	}
	var lastWrite atomic.Bool
	written := make(chan struct{})
	work.Go(func() {
		defer close(written)
		for value := 1; running(); {
			if writer.Set(ctx, "counter", value, 0).Err() == nil { // on error, retry the same value
				a.add()
				value++
				if lastWrite.Load() {
					return
				}
			}
			time.Sleep(5 * time.Millisecond)
		}
	})
	readers := map[string]func(rueidis.Completed) bool{"leader": nil, "followers": func(cmd rueidis.Completed) bool { return cmd.IsReadOnly() }}
	var hits, reads, oldest atomic.Int64
	lastHit := map[string]*atomic.Int64{} // the value of each reader's latest cache hit
	for name, toReplicas := range readers {
		hit := new(atomic.Int64)
		lastHit[name] = hit
		client, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: c.Addrs(), SendToReplicas: toReplicas})
		proc.Must(t, err)
		defer client.Close()
		work.Go(func() {
			for running() {
				start := time.Now()
				r := client.DoCache(ctx, client.B().Get().Key("counter").Cache(), time.Hour)
				value, err := r.AsInt64()
				if err != nil {
					continue
				}
				reads.Add(1)
				if r.IsCacheHit() {
					hits.Add(1)
					hit.Store(value)
				}
				age := a.age(int(value), start)
				if oldest.Store(max(oldest.Load(), int64(age))); lim == strict && age > maxStaleness {
					t.Errorf("%s: a value was %v old", name, age)
				}
				time.Sleep(time.Millisecond)
			}
		})
	}
	progress := func() {
		want := a.count() + lim.size(50, 200)
		proc.Eventually(t, proc.Timeout, "writes make progress", func() error {
			if got := a.count(); got < want {
				return fmt.Errorf("%d of %d writes", got, want)
			}
			return nil
		})
	}
	for range lim.size(1, 2) {
		progress()
		victim := c.Leader()
		victim.Kill()
		progress()
		victim.Start()
		c.WaitCaughtUp(victim)
	}
	progress()
	lastWrite.Store(true)
	for name, hit := range lastHit {
		proc.Eventually(t, proc.Timeout, name+": the last value comes from the cache", func() error {
			select {
			case <-written:
			default:
				return errors.New("the last write is in flight")
			}
			if got, want := hit.Load(), int64(a.count()-1); got != want {
				return fmt.Errorf("got %d, want %d", got, want)
			}
			return nil
		})
	}
	stopOnce()
	t.Logf("%d reads, %d from the client's memory, the oldest value %v", reads.Load(), hits.Load(), time.Duration(oldest.Load()))
	if lim == strict && hits.Load() < reads.Load()/10 {
		t.Error("nearly nothing came from the client's memory: this proves nothing")
	}
}
