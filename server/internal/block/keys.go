package block

import (
	"context"
	"sync"
	"time"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/shard/guard"
)

// leaderCheckInterval is how often a KeyWatcher verifies that the node still receives changes.
const leaderCheckInterval = 5 * time.Second

// Barrier is used to verify that this node can reach a leader.
type Barrier interface {
	FollowerBarrier(ctx context.Context) (now int64, err error)
}

// A KeyWatcher wakes clients that are blocked on a follower when one of their keys changes. It
// subscribes to the state machine only while such clients exist. It is safe for concurrent use.
type KeyWatcher struct {
	Machine *fsm.Machine
	Cluster Barrier
	Context context.Context // bounds the background goroutine
	// Captures must be passed to Machine.SetCaptures.
	Captures Captures

	// subMu guards count and unsubscribe. It is never acquired under the state machine's lock.
	subMu       sync.Mutex
	count       int
	unsubscribe func()

	mu      sync.Mutex
	waiting map[dbKey]map[*Wait]struct{} // guarded by mu
}

type dbKey struct {
	db  int
	key string
}

// Watch ends the wait b with Served when one of the keys changes or disappears. It ends b with Aborted if
// this node loses contact with the leader, since it would then miss changes. The caller must call stop.
func (kw *KeyWatcher) Watch(b *Wait, keys [][]byte) (stop func()) {
	watched := make([]dbKey, len(keys))
	for i, key := range keys {
		watched[i] = dbKey{b.DB, string(key)}
	}
	kw.mu.Lock()
	if kw.waiting == nil {
		kw.waiting = make(map[dbKey]map[*Wait]struct{})
	}
	for _, k := range watched {
		if kw.waiting[k] == nil {
			kw.waiting[k] = make(map[*Wait]struct{})
		}
		kw.waiting[k][b] = struct{}{}
	}
	kw.mu.Unlock()

	kw.subMu.Lock()
	defer kw.subMu.Unlock()
	if kw.count++; kw.count == 1 {
		ctx, cancel := context.WithCancel(kw.Context)
		stopListening := kw.Machine.Listen(kw.onEvents)
		kw.unsubscribe = func() {
			cancel()
			stopListening()
		}
		go kw.checkLeader(ctx)
	}
	return func() { kw.remove(b, watched) }
}

func (kw *KeyWatcher) remove(b *Wait, watched []dbKey) {
	kw.mu.Lock()
	for _, k := range watched {
		if delete(kw.waiting[k], b); len(kw.waiting[k]) == 0 {
			delete(kw.waiting, k)
		}
	}
	kw.mu.Unlock()

	kw.subMu.Lock()
	defer kw.subMu.Unlock()
	if kw.count--; kw.count == 0 {
		kw.unsubscribe()
	}
}

// onEvents runs under the state machine's lock.
func (kw *KeyWatcher) onEvents(events []fsm.Event) {
	kw.mu.Lock()
	defer kw.mu.Unlock()
	for i := range events {
		switch e := &events[i]; e.Kind {
		case fsm.Changed, fsm.Removed, fsm.Expired:
			for b := range kw.waiting[dbKey{e.DB, string(e.Key)}] {
				b.End(Served)
			}
		case fsm.Flushed, fsm.Replaced:
			kw.endAllLocked(Served)
		}
	}
}

// OnShards wakes all clients if their slots may have left. It is a callback for Machine.OnShards.
func (kw *KeyWatcher) OnShards(before, after *shard.State) {
	kw.mu.Lock()
	defer kw.mu.Unlock()
	if len(kw.waiting) > 0 && guard.WakesBlocked(before, after) {
		kw.endAllLocked(Served)
	}
}

func (kw *KeyWatcher) endAllLocked(reason Reason) {
	for _, waits := range kw.waiting {
		for b := range waits {
			b.End(reason)
		}
	}
}

// checkLeader aborts all waits whenever a read barrier fails.
func (kw *KeyWatcher) checkLeader(ctx context.Context) {
	ticker := time.NewTicker(leaderCheckInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		if _, err := kw.Cluster.FollowerBarrier(ctx); err != nil && ctx.Err() == nil {
			kw.mu.Lock()
			kw.endAllLocked(Aborted)
			kw.mu.Unlock()
		}
	}
}
