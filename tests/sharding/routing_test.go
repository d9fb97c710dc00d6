//go:build integration

package sharding

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestClientsFollowAMovingSlot(t *testing.T) {
	t.Parallel()
	s := proc.ShardedOf(t, proc.StartCluster(t, 1, "--leader-wait", "30s"), "--leader-wait", "30s")
	home, g2 := s.Home.Nodes[0], s.StartGroup("g2", 1).Nodes[0]
	if _, err := g2.Do("SET", "b", 1); err == nil || !strings.HasPrefix(err.Error(), "CLUSTERDOWN Group g2 has not been added") {
		t.Errorf("SET in a waiting group: got %v", err)
	}
	s.Admin("RAFT.GROUP", "ADD", "g2", g2.Raft)
	s.WaitBalanced()

	// These clients neither retry nor time out, so they show every reply.
	clients := map[string]*redis.Client{}
	for _, n := range []*proc.Node{home, g2} {
		c := redis.NewClient(&redis.Options{Addr: n.RESP, MaxRetries: -1, ReadTimeout: proc.Timeout, PoolSize: 16})
		defer c.Close()
		clients[n.RESP] = c
	}
	var wg sync.WaitGroup
	var stop atomic.Bool
	defer wg.Wait()
	defer stop.Store(true)

	slot := resp.Slot("b")
	home.MustDo("XGROUP", "CREATE", "{b}stream", "g", "$", "MKSTREAM")
	for _, args := range [][]any{
		{"BLPOP", "{b}list", 0},
		{"XREAD", "BLOCK", 0, "STREAMS", "{b}stream", "$"},
		{"XREADGROUP", "GROUP", "g", "c", "BLOCK", 0, "STREAMS", "{b}stream", ">"},
	} {
		wg.Go(func() {
			if err, want := clients[home.RESP].Do(ctx, args...).Err(), fmt.Sprintf("MOVED %d %s", slot, g2.RESP); fmt.Sprint(err) != want {
				t.Errorf("%v: got %v, want %s", args, err, want)
			}
		})
	}
	proc.Eventually(t, proc.Timeout, "blocked clients", func() error {
		if info := fmt.Sprint(home.MustDo("INFO", "clients")); !strings.Contains(info, "blocked_clients:3") {
			return fmt.Errorf("got %s", info)
		}
		return nil
	})
	s.Move(slot, slot, "g2")
	wg.Wait()

	for i := range 4 {
		wg.Go(func() {
			if err := countAcrossMoves(clients, g2.RESP, fmt.Sprint("{b}", i), &stop); err != nil {
				t.Error(err)
			}
		})
	}
	for range 3 {
		s.Move(slot, slot, "home")
		s.Move(slot, slot, "g2")
	}
}

// countAcrossMoves increments and reads a key in pipelines. Each reply must be the exact count, or MOVED.
func countAcrossMoves(clients map[string]*redis.Client, addr, key string, stop *atomic.Bool) error {
	for count := int64(0); !stop.Load(); {
		p := clients[addr].Pipeline()
		var cmds []*redis.Cmd
		for range 4 {
			cmds = append(cmds, p.Do(ctx, "INCR", key), p.Do(ctx, "GET", key))
		}
		_, _ = p.Exec(ctx) // each command has its own error
		for _, cmd := range cmds {
			got, err := cmd.Int64()
			if err != nil && strings.HasPrefix(err.Error(), "MOVED ") {
				addr = strings.Fields(err.Error())[2]
				continue
			}
			if cmd.Name() == "incr" {
				count++
			}
			if got != count || err != nil {
				return fmt.Errorf("got %v, want %d", cmd, count)
			}
		}
	}
	return nil
}
