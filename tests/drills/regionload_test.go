//go:build integration

package drills

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// ack is an acknowledged write. Its value is its key.
type ack struct {
	key string
	at  time.Time
}

// newClient returns a cluster client that cannot connect to the addresses for which blocked returns true.
func newClient(t *testing.T, seeds []*proc.Node, blocked func(addr string) bool) *redis.ClusterClient {
	client := redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: proc.ClusterOf(t, seeds...).Addrs(), PoolSize: 64, DisableIdentity: true, ReadTimeout: proc.Timeout,
		Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			if blocked != nil && blocked(addr) {
				return nil, errors.New("the address is in the lost region")
			}
			return new(net.Dialer).DialContext(ctx, network, addr)
		},
	})
	t.Cleanup(func() { client.Close() })
	return client
}

// A steadyLoad writes new keys at a fixed rate, and remembers which were acknowledged.
type steadyLoad struct {
	count   atomic.Int64
	stopped atomic.Bool
	writers sync.WaitGroup
	acks    [50][]ack // by writer
}

func startSteadyLoad(t *testing.T, client *redis.ClusterClient, prefix string, rate int) *steadyLoad {
	l, start := new(steadyLoad), time.Now()
	t.Cleanup(func() { l.stop() })
	for w := range l.acks {
		l.writers.Go(func() {
			for n := w; ; n += len(l.acks) {
				if time.Sleep(time.Until(start.Add(time.Duration(n) * time.Second / time.Duration(rate)))); l.stopped.Load() {
					return
				}
				key := fmt.Sprint(prefix, ":", n)
				if err := client.Set(t.Context(), key, key, 0).Err(); err != nil {
					client.ReloadState(t.Context())
					continue
				}
				l.acks[w] = append(l.acks[w], ack{key, time.Now()})
				l.count.Add(1)
			}
		})
	}
	return l
}

// await waits until count more writes are acknowledged.
func (l *steadyLoad) await(t *testing.T, count int) {
	t.Helper()
	want := l.count.Load() + int64(count)
	proc.Eventually(t, 5*proc.Timeout, "acknowledged writes", func() error {
		if got := l.count.Load(); got < want {
			return fmt.Errorf("%d of %d", got, want)
		}
		return nil
	})
}

// stop waits for the writes in flight, and returns all acknowledged writes, oldest first.
func (l *steadyLoad) stop() []ack {
	l.stopped.Store(true)
	l.writers.Wait()
	all := slices.Concat(l.acks[:]...)
	slices.SortFunc(all, func(a, b ack) int { return a.at.Compare(b.at) })
	return all
}

// missing returns the writes that the cluster does not have.
func missing(t *testing.T, client *redis.ClusterClient, acks []ack) (lost []ack) {
	t.Helper()
	for batch := range slices.Chunk(acks, 1000) {
		gets := make([]*redis.StringCmd, len(batch))
		proc.Eventually(t, proc.Timeout, "reading the acknowledged keys", func() error {
			pipe := client.Pipeline()
			for i, a := range batch {
				gets[i] = pipe.Get(t.Context(), a.key)
			}
			_, _ = pipe.Exec(t.Context()) // each command has its own error
			for _, get := range gets {
				if err := get.Err(); err != nil && !errors.Is(err, redis.Nil) {
					client.ReloadState(t.Context())
					return err
				}
			}
			return nil
		})
		for i, get := range gets {
			if get.Err() != nil {
				lost = append(lost, batch[i])
			} else if get.Val() != batch[i].key {
				t.Fatalf("GET %s = %q, want the key", batch[i].key, get.Val())
			}
		}
	}
	return lost
}

// A loadShape is a way of writing as fast as the cluster allows.
type loadShape struct {
	name                          string
	clients, pipeline, valueBytes int
}

var loadShapes = []loadShape{
	{"1 client, 100 B", 1, 1, 100}, // the most entries
	{"50 clients, 100 B", 50, 1, 100},
	{"8 clients, pipelines of 100, 100 B", 8, 100, 100},
	{"4 clients, 256 KiB", 4, 1, 256 << 10},
}

// run overwrites a few keys until ctx is done, and returns the number of acknowledged writes.
func (s loadShape) run(ctx context.Context, client *redis.ClusterClient) int64 {
	var count atomic.Int64
	var wg sync.WaitGroup
	value := strings.Repeat("x", s.valueBytes)
	for c := range s.clients {
		wg.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				pipe := client.Pipeline()
				for i := range s.pipeline {
					pipe.Set(ctx, fmt.Sprint("full:", c, ":", (n+i)%100), value, 0)
				}
				if _, err := pipe.Exec(ctx); err == nil {
					count.Add(int64(s.pipeline))
				}
			}
		})
	}
	wg.Wait()
	return count.Load()
}

// acceptsWrite reports whether n acknowledges a SET of key. It uses a new connection, because a
// client's pool backs off while the port is closed.
func acceptsWrite(ctx context.Context, n *proc.Node, key string) bool {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", n.RESP)
	if err != nil {
		return false
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	return respclient.New(conn, 0).RoundTrip("SET "+key+" 1\r\n", "+OK\r\n") == nil
}
