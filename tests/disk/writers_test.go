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

func (w *writers) run(nodes []*proc.Node, prefix string) {
	o := &redis.UniversalOptions{ReadTimeout: 30 * time.Second, DialTimeout: time.Second, MaxRetries: -1, MaxRedirects: 3, IsClusterMode: len(nodes) > 1}
	for _, n := range nodes {
		o.Addrs = append(o.Addrs, n.RESP)
	}
	w.wg.Go(func() {
		client := redis.NewUniversalClient(o)
		defer client.Close()
		for i := 0; ; i++ {
			select {
			case <-w.stop:
				return
			default:
			}
			key := fmt.Sprint(prefix, i)
			if client.Set(ctx, key, key, 0).Err() != nil {
				continue // unacknowledged, so either outcome is valid
			}
			w.mu.Lock()
			w.keys = append(w.keys, key)
			w.mu.Unlock()
			w.acked.Add(1)
		}
	})
}
