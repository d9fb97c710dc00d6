//go:build integration

package disk

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// writers are clients that write distinct keys, each with its name as the value.
type writers struct {
	stop  chan struct{}
	wg    sync.WaitGroup
	acked atomic.Int64

	mu   sync.Mutex
	keys []string // acknowledged; guarded by mu
}

func newWriterClient(nodes []*proc.Node) redis.UniversalClient {
	o := &redis.UniversalOptions{ReadTimeout: proc.Timeout, DialTimeout: time.Second, MaxRetries: -1, MaxRedirects: 3}
	for _, n := range nodes {
		o.Addrs = append(o.Addrs, n.RESP)
	}
	if len(nodes) == 1 {
		return redis.NewClient(o.Simple())
	}
	cluster := o.Cluster()
	// Before 9.24, go-redis keeps dialing a dead leader until it reloads the slots, by default after a minute.
	cluster.ClusterStateReloadInterval, cluster.DialerRetries = 250*time.Millisecond, 1
	return redis.NewClusterClient(cluster)
}

func (w *writers) run(nodes []*proc.Node, prefix string) {
	w.wg.Go(func() {
		client := newWriterClient(nodes)
		defer client.Close()
		for i := 0; ; i++ {
			select {
			case <-w.stop:
				return
			default:
			}
			key := fmt.Sprint(prefix, i)
			if client.Set(ctx, key, key, 0).Err() != nil {
				time.Sleep(10 * time.Millisecond)
				continue // unacknowledged, so either outcome is valid
			}
			w.mu.Lock()
			w.keys = append(w.keys, key)
			w.mu.Unlock()
			w.acked.Add(1)
		}
	})
}
