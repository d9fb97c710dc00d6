//go:build linux

package bench

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// Scale sets the sizes and durations of a run.
type Scale struct {
	Long    time.Duration // duration of one measurement
	Turn    time.Duration // the same for the parts "throughput", "serial" and "documents", which have many more
	Brief   time.Duration // the same for the parts "requests" and "deployed", which have the most
	Bulk    int           // keys of the "bulk" part
	Huge    int           // bytes of its single large value
	Keys    int           // keyspace of the shapes
	Million int           // keys for memory, snapshots and cold starts
	Steady  time.Duration // duration of the overwrite load
	Conns   int           // cap on redis-benchmark's connections; 0 for no cap
	Kills   int           // of the leader
	Window  time.Duration // duration of writes with, and without, a snapshot in progress
	Rate    int           // writes per second during Window
	Clients int           // idle or blocked clients
	Settle  time.Duration // how long an idle server gets to release memory
	Tiering TieringScale
	// Multiplexed is the duration of one load of the part "multiplexed", which runs five in each turn.
	Multiplexed time.Duration
	Collections CollectionsScale
}

// FullScale holds the sizes for which the goals are meant.
var FullScale = Scale{
	Long: 1500 * time.Millisecond, Turn: time.Second, Brief: 350 * time.Millisecond,
	Bulk: 3_000_000, Huge: 300e6, Keys: 100_000, Million: 1_000_000, Steady: 40 * time.Second, Kills: 20,
	Window: 4 * time.Second, Rate: 4000, Clients: 10_000, Settle: 5 * time.Second, Multiplexed: 200 * time.Millisecond,
	Tiering:     TieringScale{Memory: 512 << 20, Keys: 512 << 10, Size: 4 << 10, Turn: 4 * time.Second},
	Collections: CollectionsScale{Memory: 256 << 20, Data: 768 << 20, Turn: 2 * time.Second},
}

// QuickScale is for development.
var QuickScale = Scale{
	Long: 300 * time.Millisecond, Turn: 300 * time.Millisecond, Brief: 50 * time.Millisecond,
	Bulk: 20_000, Huge: 3e6, Keys: 10_000, Million: 50_000, Steady: 2 * time.Second, Kills: 3,
	Window: time.Second, Rate: 2000, Clients: 1000, Settle: 200 * time.Millisecond, Multiplexed: 50 * time.Millisecond,
	Tiering:     TieringScale{Memory: 256 << 20, Keys: 96 << 10, Size: 4 << 10, Turn: 500 * time.Millisecond},
	Collections: CollectionsScale{Memory: 128 << 20, Data: 128 << 20, Turn: 500 * time.Millisecond},
}

// conns returns how many connections redis-benchmark opens for a shape.
func (s *Scale) conns(of shape) int { return min(of.conns, cmp.Or(s.Conns, of.conns)) }

// keyspace returns the keys and values of a shape. Large values get a tenth of the keys.
func (s *Scale) keyspace(of shape) load.Keyspace {
	if of.size > defaultValueSize {
		return load.Keyspace{Keys: s.Keys / 10, Size: of.size}
	}
	return load.Keyspace{Keys: s.Keys, Size: of.size}
}

// A shape describes a closed-loop load.
type shape struct {
	command         string
	conns, pipeline int
	size            int // of a value, in bytes
}

// defaultValueSize is in bytes.
const defaultValueSize = 64

var (
	loneSET       = shape{"SET", 1, 1, defaultValueSize}
	loneGET       = shape{"GET", 1, 1, defaultValueSize}
	manySETs      = shape{"SET", 50, 1, defaultValueSize}
	pipelinedSETs = shape{"SET", 50, 16, defaultValueSize}
	largeSETs     = shape{"SET", 50, 1, 4 << 10}
	manyGETs      = shape{"GET", 50, 1, defaultValueSize}
	pipelinedGETs = shape{"GET", 50, 16, defaultValueSize}
)

func (s shape) String() string {
	words := s.command
	if s.size > defaultValueSize {
		words += fmt.Sprintf(" of %d KB", s.size>>10)
	}
	if s.conns == 1 {
		words += ", 1 client"
	} else {
		words += fmt.Sprintf(", %d clients", s.conns)
	}
	if s.pipeline > 1 {
		words += fmt.Sprintf(", pipelines of %d", s.pipeline)
	}
	return words
}

// appliesTo reports whether a shape is measured on a system. The echo server has only SET and GET,
// etcd also lacks pipelines, and reads do not wait for Redis's replicas.
func (s shape) appliesTo(system string) bool {
	plain := s.command == "SET" || s.command == "GET"
	switch system {
	case peers.Echo:
		return plain
	case peers.Etcd:
		return plain && s.pipeline == 1
	case peers.RedisWait:
		return s.command != "GET"
	}
	return true
}

// closed returns the shape as a load without an address.
func (s shape) closed(over load.Keyspace) load.Closed {
	l := load.Closed{Conns: s.conns, Pipeline: s.pipeline, Over: over}
	if s.command == "GET" {
		l.Reads = 1
	}
	return l
}

// run loads a server with GETs or SETs for the given duration.
func (s shape) run(ctx context.Context, server peers.Server, over load.Keyspace, duration time.Duration) (*load.Outcome, error) {
	addr, err := server.Addr(ctx)
	if err != nil {
		return nil, err
	}
	if server.Name() == peers.Etcd {
		return load.Etcd{Endpoint: addr, Callers: s.conns, Reads: s.command == "GET", Over: over}.Run(ctx, duration)
	}
	l := s.closed(over)
	if l.Addr = addr; server.Name() == peers.RedisWait {
		l.Replicas = peers.Replicas
	}
	return l.Run(ctx, duration)
}

// fill stores a keyspace in a server, except in the echo server.
func fill(ctx context.Context, s peers.Server, over load.Keyspace) error {
	addr, err := s.Addr(ctx)
	if err != nil {
		return err
	}
	switch s.Name() {
	case peers.Echo:
		return nil
	case peers.Etcd:
		return load.FillEtcd(ctx, addr, over)
	}
	return load.Fill(ctx, addr, over)
}
