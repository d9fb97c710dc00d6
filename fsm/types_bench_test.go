package fsm

import (
	"flag"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
)

var benchMembers = flag.Int("members", 1_000_000, "the size of the big collections in BenchmarkTypes")

// typesLoads are the main commands of each type. %k is one of 5000 keys, %K one of 100,000, %m one
// of 5000 members, and %b one of the members of the single collection that fill makes.
var typesLoads = []struct{ name, command, fill string }{
	{"SET", "SET key:%K %v", ""},
	{"SET-EX", "SET key:%K %v EX 1%m", ""},
	{"INCR", "INCR i:%k", ""},
	{"APPEND", "APPEND a:%k 0123456789abcdef", ""},
	{"HSET", "HSET h:%k f:%m %v", ""},
	{"HSET-one", "HSET myhash element:%K %v", ""},
	{"HINCRBY", "HINCRBY h:%k f:%m 1", ""},
	{"LPUSH", "LPUSH l:%k %v", ""},
	{"LPUSH-one", "LPUSH mylist %v", ""},
	{"SADD", "SADD s:%k m:%m", ""},
	{"ZADD", "ZADD z:%k %m m:%m", ""},
	{"ZADD-one", "ZADD myzset %K element:%K", ""},
	{"ZADD-tied", "ZADD myzset 0 element:%K", ""},
	{"ZINCRBY", "ZINCRBY z:%k 1 m:%m", ""},
	{"GEOADD", "GEOADD g:%k %me-2 %me-2 m:%m", ""},
	{"BITFIELD", "BITFIELD b:%k INCRBY u32 4320 1", ""},
	{"PFADD", "PFADD p:%k m:%m", ""},
	{"XADD", "XADD x:%k * f %v", ""},
	{"HSET-small", "HSET h:%K f %m", ""},
	{"SADD-small", "SADD s:%K a b c", ""},
	{"ZADD-small", "ZADD z:%K %m a 1 b", ""},
	{"RPUSH-small", "RPUSH l:%K %m", ""},
	{"SET-big", "SET key:%b %v", "SET key:%b %v"},
	{"SET-EX-big", "SET key:%b %v PX 1%b", "SET key:%b %v PX 1%b"},
	{"HSET-big", "HSET big f:%b 0123456789abcdef", "HSET big f:%b 0123456789abcdef"},
	{"SADD-big", "SADD big n:%b", "SADD big m:%b"},
	{"ZADD-big", "ZADD big %b m:%b", "ZADD big %b m:%b"},
	{"ZINCRBY-big", "ZINCRBY big %m m:%b", "ZADD big %b m:%b"},
	{"LSET-big", "LSET big 40000 %v", "RPUSH big value:%b"},
	{"XADD-big", "XADD big * f %v", "XADD big * f 0123456789abcdef"},
}

// BenchmarkTypes applies typesLoads as a leader does, in entries of 800 commands. It reports CPU
// time, which includes the garbage collector and varies less than elapsed time on a busy machine.
func BenchmarkTypes(b *testing.B) {
	const flushEvery = 512 // entries
	for _, load := range typesLoads {
		b.Run(load.name, func(b *testing.B) {
			r := newRig(b)
			if load.fill != "" {
				g := newLoadGenerator(load.fill)
				for first := 0; first < *benchMembers; first += loadEntrySize {
					g.apply(r, func(command, _ int) int { return first + command })
				}
			}
			r.m.EnableBacklog(*benchBacklog)
			g, rnd := newLoadGenerator(load.command), rand.NewPCG(1, 2)
			began := processTime(b)
			benchEntry(b, loadEntrySize, func(i int) {
				if load.fill == "" && i%flushEvery == 0 {
					r.do("FLUSHALL") // so that the commands create their keys again
				}
				g.apply(r, func(_, limit int) int { return int(rnd.Uint64() >> 32 * uint64(limit) >> 32) })
			})
			b.ReportMetric(float64(processTime(b)-began)/float64(b.N*loadEntrySize), "cpu-ns/cmd")
		})
	}
}

func processTime(tb testing.TB) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		tb.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

const (
	loadPipeline  = 16
	loadEntrySize = benchCallers * loadPipeline
)

// loadGenerator holds one entry of a load, and rewrites its numbers in place as redis-benchmark
// does.
type loadGenerator struct {
	batch   entry.Batch
	writers []*resp.Writer
	numbers []loadNumber
}

// loadNumber is a place in an argument for a number below limit.
type loadNumber struct {
	digits         []byte
	command, limit int
}

func newLoadGenerator(line string) *loadGenerator {
	const width = 12
	limits := map[byte]int{'k': 5000, 'K': 100_000, 'm': 5000, 'b': *benchMembers}
	g := &loadGenerator{batch: entry.Batch{Version: feature.Newest, Now: start, Budget: entry.Limits{Steps: 1 << 40}}}
	line = strings.ReplaceAll(line, "%v", string(benchValue))
	buf := make([]byte, 0, loadEntrySize*len(line)*width)
	for i := range loadEntrySize {
		if i%loadPipeline == 0 {
			g.batch.Proposals = append(g.batch.Proposals, entry.Proposal{})
			g.writers = append(g.writers, resp.NewWriter(2, nil))
		}
		var args [][]byte
		for word := range strings.FieldsSeq(line) {
			from := len(buf)
			before, after, found := strings.Cut(word, "%")
			if buf = append(buf, before...); found {
				buf = append(buf, strings.Repeat("0", width)...)
				g.numbers = append(g.numbers, loadNumber{buf[len(buf)-8:], i, limits[after[0]]})
				buf = append(buf, after[1:]...)
			}
			args = append(args, buf[from:len(buf):len(buf)])
		}
		p := &g.batch.Proposals[i/loadPipeline]
		p.Commands = append(p.Commands, entry.Command{Args: args})
	}
	return g
}

// apply draws new numbers and applies the entry.
func (g *loadGenerator) apply(r *rig, draw func(command, limit int) int) {
	for _, number := range g.numbers {
		n := uint32(draw(number.command, number.limit))
		for i := len(number.digits) - 1; i >= 0; i-- {
			number.digits[i], n = '0'+byte(n%10), n/10
		}
	}
	for _, w := range g.writers {
		w.Reset(2)
	}
	r.index++
	r.m.Apply(Position{Index: r.index, Term: 1}, &g.batch, g.writers)
}
