//go:build linux

package bench

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// Shape is a load: a command, a number of connections, and a length of pipelines.
type Shape struct {
	Name     string `json:"name"`
	Part     string `json:"part"`
	Command  string `json:"command"` // in capitals; MIX for the mix; for the types, with a few more words
	Conns    int    `json:"conns"`
	Pipeline int    `json:"pipeline"`
	Size     int    `json:"size"` // of a value, in bytes
	Keys     int    `json:"keys"`
	// Group is the type that the command belongs to, if the shape is one of the types.
	Group string `json:"group,omitempty"`
	typed *typed // what is sent there
}

// Words describes the shape without abbreviations.
func (s Shape) Words() string {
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

// Scale says how large everything is.
type Scale struct {
	Long      time.Duration // of one measurement
	Turn      time.Duration // of one in the part "disks", which has many more
	Keys      int           // keyspace of the throughput shapes
	Million   int           // keys for memory, snapshots and cold starts
	Many      int           // keys and members for growth, compared with Million
	Steady    time.Duration // of overwrites
	Conns     int           // the most that redis-benchmark opens; 0 for as many as a shape has
	Kills     int           // of the leader, and as many SIGTERMs
	PeerKills int           // of etcd's
	Window    time.Duration // of writes without, and with a snapshot in progress
	Rate      int           // of these writes, a second
	Around    time.Duration // shown before and after a kill
	Waiting   int           // clients that wait while nothing happens, and the most connections
	Idle      time.Duration // for how long
}

// long is how long one measurement of a shape takes. It is shorter for the types, because
// there are many.
func (s *Scale) long(shape Shape) time.Duration {
	if shape.typed != nil {
		return s.Long / 2
	}
	return s.Long
}

// conns is how many connections redis-benchmark opens for a shape.
func (s *Scale) conns(shape Shape) int { return min(shape.Conns, cmp.Or(s.Conns, shape.Conns)) }

// FullScale has the sizes for which the goals are meant.
var FullScale = Scale{
	Long: 1500 * time.Millisecond, Turn: time.Second, Keys: 100_000, Million: 1_000_000, Many: 10_000_000, Kills: 20, PeerKills: 5,
	Window: 4 * time.Second, Rate: 4000, Around: 3 * time.Second, Waiting: 10_000, Idle: time.Minute, Steady: 40 * time.Second,
}

// QuickScale is for development.
var QuickScale = Scale{
	Long: 300 * time.Millisecond, Turn: 300 * time.Millisecond, Keys: 10_000, Million: 50_000, Many: 500_000, Kills: 3, PeerKills: 2,
	Window: time.Second, Rate: 2000, Around: 2 * time.Second, Waiting: 1000, Idle: 2 * time.Second, Steady: 2 * time.Second,
}

// usual is the size of values.
const usual = 64

// shapes are all shapes of throughput, in the order of the tables.
func (s *Scale) shapes() (all []Shape) {
	add := func(part, command string, conns, pipeline int) {
		all = append(all, Shape{
			Name: fmt.Sprintf("%s c=%d P=%d", command, conns, pipeline),
			Part: part, Command: command, Conns: conns, Pipeline: pipeline, Size: usual, Keys: s.Keys,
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

// shapesOf are those of one part.
func (s *Scale) shapesOf(part string) (some []Shape) {
	for _, shape := range s.shapes() {
		if shape.Part == part {
			some = append(some, shape)
		}
	}
	return some
}

// fits says whether a shape makes sense for a system. The echo has only SET and GET, etcd has
// neither pipelines nor Redis's types, and reads do not depend on how Redis syncs. The types
// are compared with one Redis only.
func (s Shape) fits(system string) bool {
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
