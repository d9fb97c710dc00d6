//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A clientState is how the clients of the "connections" part wait.
type clientState struct {
	name    string
	counter string // the field of INFO clients that counts them
	enter   func(c *load.Conn, number int) error
}

var clientStates = []clientState{
	{"idle client", "connected_clients", func(c *load.Conn, _ int) error { return c.Do([]byte("GET"), []byte("key")) }},
	{"blocked client", "blocked_clients", func(c *load.Conn, number int) error {
		c.Queue([]byte("BLPOP"), []byte("empty:"+strconv.Itoa(number)), []byte("0"))
		return c.Flush()
	}},
}

// connections measures the memory of waiting clients. Each measurement gets a new lone node, which
// has no freed memory to reuse.
func (r *runner) connections(ctx context.Context) error {
	opts := startOptions{nodes: 1, clients: r.Scale.Clients + 100}
	for round := range r.Rounds {
		for _, state := range clientStates {
			err := r.withEach(ctx, append(r.builds(), peers.RedisAlways), opts, func(system string, s peers.Server) error {
				settled, purged, err := r.memoryOfClients(ctx, s, state)
				if err != nil {
					return err
				}
				table, count := fmt.Sprintf("Resident bytes per client, with %d of them", r.Scale.Clients), float64(r.Scale.Clients)
				r.record(Comparison{Table: table, What: state.name}, system, round, float64(settled)/count)
				r.record(Comparison{Table: table, What: state.name + ", without garbage"}, system, round, float64(purged)/count)
				return nil
			})
			if err != nil {
				return fmt.Errorf("%s: %w", state.name, err)
			}
		}
	}
	return nil
}

// memoryOfClients returns the growth of a new server's resident memory once its clients have been
// quiet for a while, and once it has also released its garbage.
func (r *runner) memoryOfClients(ctx context.Context, s peers.Server, state clientState) (settled, purged int64, err error) {
	if err := fill(ctx, s, load.Keyspace{Keys: 1, Size: 1}); err != nil { // a lone node bootstraps at its first write
		return 0, 0, err
	}
	addr, err := s.Addr(ctx)
	if err != nil {
		return 0, 0, err
	}
	empty, err := r.purgedMemory(ctx, s, addr)
	if err != nil {
		return 0, 0, err
	}
	for number := range r.Scale.Clients {
		c, err := load.Dial(ctx, addr)
		if err != nil {
			return 0, 0, err
		}
		defer c.Close()
		if err := errors.Join(c.Deadline(time.Now().Add(time.Minute)), state.enter(c, number)); err != nil {
			return 0, 0, err
		}
	}
	err = proc.Poll(time.Minute, func() error {
		count, err := infoNumber(ctx, addr, "clients", state.counter)
		if err == nil && int(count) < r.Scale.Clients {
			err = fmt.Errorf("%s is %.0f, want %d", state.counter, count, r.Scale.Clients)
		}
		return err
	})
	if err = errors.Join(err, r.settle(ctx, s)); err != nil {
		return 0, 0, err
	}
	if settled, err = largest(s); err != nil {
		return 0, 0, err
	}
	purged, err = r.purgedMemory(ctx, s, addr)
	return max(settled-empty, 1), max(purged-empty, 1), err
}
