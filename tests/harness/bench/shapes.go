//go:build linux

package bench

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// Shape describes a load: its command, number of connections and pipeline depth.
type Shape struct {
	Name     string `json:"name"`
	Part     string `json:"part"`
	Command  string `json:"command"` // uppercase, or MIX; typed loads may add qualifiers
	Conns    int    `json:"conns"`
	Pipeline int    `json:"pipeline"`
	Size     int    `json:"size"` // of a value, in bytes
	Keys     int    `json:"keys"`
	// Group is the data type of a typed load.
	Group string     `json:"group,omitempty"`
	typed *typedLoad // set for typed loads
}

// Description describes the shape without abbreviations.
func (s Shape) Description() string {
	words := s.Command
	if s.Command == mix {
		words = "90 % GET, 10 % SET"
	}
	switch {
	case s.Command == publish:
		return fmt.Sprintf("%s, subscribers: %d", words, s.Conns)
	case s.Command == handover && s.Conns > 1:
		return fmt.Sprintf("%s, %d pairs", words, s.Conns)
	case s.Part == "waiting":
		return s.Name
	}
	switch s.Size {
	case 4 << 10:
		words += " of 4 KB"
	case 1 << 20:
		words += " of 1 MB"
	}
	if s.Conns == 1 {
		words += ", 1 client"
	} else {
		words += fmt.Sprintf(", %d clients", s.Conns)
	}
	if s.Pipeline > 1 {
		words += fmt.Sprintf(", pipelines of %d", s.Pipeline)
	}
	return words
}

// mix is the load of 90 % GET and 10 % SET.
const mix = "MIX"

// mixReads is its share of GETs.
const mixReads = 0.9

// Scale sets the sizes and durations of a run.
type Scale struct {
	Long      time.Duration // duration of one measurement
	Turn      time.Duration // the same for the "disks" part, which has many more
	Brief     time.Duration // the same for the "requests" part, which has the most
	Bulk      int           // keys of the "bulk" part
	Huge      int           // bytes of its single large value
	Keys      int           // keyspace of the throughput shapes
	Million   int           // keys for memory, snapshots and cold starts
	Many      int           // keys and members for growth, compared with Million
	Steady    time.Duration // duration of the overwrite load
	Conns     int           // cap on redis-benchmark's connections; 0 for no cap
	Kills     int           // leader kills, and as many SIGTERMs
	PeerKills int           // the same for etcd
	Window    time.Duration // duration of writes with, and without, a snapshot in progress
	Rate      int           // writes per second during Window
	Around    time.Duration // shown before and after a kill
	Waiting   int           // idle blocked clients; also the maximum number of connections
	Idle      time.Duration // how long those clients stay blocked
}

// duration returns the length of one measurement of a shape. Typed loads are shorter, because there
// are many.
func (s *Scale) duration(shape Shape) time.Duration {
	if shape.typed != nil {
		return s.Long / 2
	}
	return s.Long
}

// conns returns how many connections redis-benchmark opens for a shape.
func (s *Scale) conns(shape Shape) int { return min(shape.Conns, cmp.Or(s.Conns, shape.Conns)) }

// FullScale holds the sizes for which the goals are meant.
var FullScale = Scale{
	Long: 1500 * time.Millisecond, Turn: time.Second, Keys: 100_000, Million: 1_000_000, Many: 10_000_000, Kills: 20, PeerKills: 5,
	Window: 4 * time.Second, Rate: 4000, Around: 3 * time.Second, Waiting: 10_000, Idle: time.Minute, Steady: 40 * time.Second,
	Brief: 350 * time.Millisecond, Bulk: 3_000_000, Huge: 300e6,
}

// QuickScale is for development.
var QuickScale = Scale{
	Long: 300 * time.Millisecond, Turn: 300 * time.Millisecond, Keys: 10_000, Million: 50_000, Many: 500_000, Kills: 3, PeerKills: 2,
	Window: time.Second, Rate: 2000, Around: 2 * time.Second, Waiting: 1000, Idle: 2 * time.Second, Steady: 2 * time.Second,
	Brief: 50 * time.Millisecond, Bulk: 20_000, Huge: 3e6,
}

// defaultValueSize is in bytes.
const defaultValueSize = 64

// shapes returns all shapes of throughput, in the order of the tables.
func (s *Scale) shapes() (all []Shape) {
	add := func(part, command string, conns, pipeline int) {
		all = append(all, Shape{
			Name: fmt.Sprintf("%s c=%d P=%d", command, conns, pipeline),
			Part: part, Command: command, Conns: conns, Pipeline: pipeline, Size: defaultValueSize, Keys: s.Keys,
		})
	}
	for _, command := range []string{"SET", "GET"} {
		part := strings.ToLower(command)
		for _, conns := range []int{1, 50, 200} {
			add(part, command, conns, 1)
		}
		for _, pipeline := range []int{16, 128} {
			add(part, command, 50, pipeline)
		}
	}
	add("mix", mix, 50, 1)
	add("mix", mix, 50, 16)
	all = append(append(all, s.typedShapes()...), s.scriptedShapes()...)
	all = append(all, waitingShapes()...)
	return append(all,
		Shape{Name: "SET 4 KB c=50 P=1", Part: "large", Command: "SET", Conns: 50, Pipeline: 1, Size: 4 << 10, Keys: 10_000},
		Shape{Name: "SET 1 MB c=4 P=1", Part: "large", Command: "SET", Conns: 4, Pipeline: 1, Size: 1 << 20, Keys: 100},
	)
}

// shapesOf returns the shapes of one part.
func (s *Scale) shapesOf(part string) (some []Shape) {
	for _, shape := range s.shapes() {
		if shape.Part == part {
			some = append(some, shape)
		}
	}
	return some
}

// appliesTo reports whether a shape is measured on a system. The echo server has only SET and GET,
// etcd has neither pipelines nor Redis types, and reads do not depend on Redis's fsync policy.
// Typed loads are compared with one Redis only.
func (s Shape) appliesTo(system string) bool {
	if s.typed != nil || s.waits() {
		return system == peers.RaftKV || system == peers.RedisAlways
	}
	plain := s.Command == "SET" || s.Command == "GET"
	switch system {
	case peers.Echo:
		return plain || s.Command == mix
	case peers.Etcd:
		return plain && s.Pipeline == 1
	case peers.RedisEverysec, peers.RedisWait:
		return s.Command != "GET"
	}
	return true
}
