// Package costly generates random pipelines that are expensive to apply: commands that copy,
// expand or traverse large keys, scripts that run into their limits, and values whose sizes lie on
// the boundaries of the storage and wire formats. It does not send them, and it does not know which
// replies are correct.
package costly

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// Command is a command's name and arguments.
type Command = []any

// Generator makes the same pipelines for the same seed.
type Generator struct {
	rand      *rand.Rand
	maxMemory int
}

// New returns a generator for nodes with the given maxmemory.
func New(seed, client uint64, maxMemory int) *Generator {
	return &Generator{rand.New(rand.NewPCG(seed, client)), maxMemory}
}

// kinds are the pipelines, with their relative frequencies. Endless scripts are rare because each
// takes seconds.
var kinds = []struct {
	name   string
	weight int
	make   func(*Generator) []Command
}{
	{"copies", 6, (*Generator).copies},
	{"boundary values", 6, (*Generator).boundaryValues},
	{"expansions", 4, (*Generator).expansions},
	{"collections", 4, (*Generator).collections},
	{"stream ids", 3, (*Generator).streamIDs},
	{"writing scripts", 4, (*Generator).writingScripts},
	{"greedy script", 2, (*Generator).greedyScript},
	{"endless scripts", 1, (*Generator).endlessScripts},
	{"cleanup", 3, (*Generator).cleanup},
}

// Next returns a pipeline and the name of its kind. One in six is a transaction.
func (g *Generator) Next() (kind string, pipeline []Command) {
	total := 0
	for _, k := range kinds {
		total += k.weight
	}
	i := 0
	for n := g.rand.IntN(total); n >= kinds[i].weight; i++ {
		n -= kinds[i].weight
	}
	kind, pipeline = kinds[i].name, kinds[i].make(g)
	if g.rand.IntN(6) == 0 {
		return kind + " in MULTI", append(append([]Command{{"MULTI"}}, pipeline...), Command{"EXEC"})
	}
	return kind, pipeline
}

func pick[T any](g *Generator, options ...T) T { return options[g.rand.IntN(len(options))] }

func (g *Generator) key(prefix string) string { return fmt.Sprint(prefix, ":", g.rand.IntN(200)) }

// boundary returns a size within a few bytes of one at which an encoding or a code path changes.
func (g *Generator) boundary() int {
	return pick(g, 64, 128, 4096, 8192, 16378, 64<<10, 256<<10, 1<<20, 1<<20+4096, 4<<20) + g.rand.IntN(5) - 2
}

// repeat returns between 1 and n commands. Half of their keys expire, for the volatile policies.
func (g *Generator) repeat(n int, prefix string, command func(key string) Command) (all []Command) {
	for range 1 + g.rand.IntN(n) {
		key := g.key(prefix)
		if all = append(all, command(key)); g.rand.IntN(2) == 0 {
			all = append(all, Command{"EXPIRE", key, 3600})
		}
	}
	return all
}

func (g *Generator) copies() []Command {
	return append([]Command{{"SETBIT", "day", pick(g, 1<<20, 8_000_000, 64_000_000), 1}}, g.repeat(100, "away", func(key string) Command {
		return pick(g, Command{"BITOP", "NOT", key, "day"}, Command{"BITOP", "XOR", key, "day", "day"}, Command{"COPY", "day", key, "REPLACE"})
	})...)
}

func (g *Generator) boundaryValues() []Command {
	return g.repeat(12, "value", func(key string) Command {
		v := strings.Repeat("v", g.boundary())
		return pick(g, Command{"SET", key, v}, Command{"APPEND", key, v}, Command{"HSET", key + "h", v, v}, Command{"SADD", key + "s", v},
			Command{"ZADD", key + "z", 1, v}, Command{"RPUSH", key + "l", v}, Command{"XADD", key + "x", "*", "f", v})
	})
}

// expansions are short commands that create long strings, up to and beyond what maxmemory allows.
func (g *Generator) expansions() []Command {
	return g.repeat(8, "long", func(key string) Command {
		size := pick(g, g.boundary(), g.maxMemory/2, g.maxMemory-1<<20, g.maxMemory+1, 512<<20-1)
		return pick(g, Command{"SETRANGE", key, size, "x"}, Command{"SETBIT", key, 8 * size, 1}, Command{"BITFIELD", key, "SET", "u1", 8 * size, 1})
	})
}

func (g *Generator) collections() []Command {
	const fill = `for i = 1, ARGV[1] do redis.call('SADD', KEYS[1], i) redis.call('ZADD', KEYS[2], i, i) end`
	all := []Command{{"EVAL", fill, 2, "set", "zset", pick(g, 128, 129, 512, 513, 20_000)}, {"SETRANGE", "block1", g.boundary(), "x"}}
	return append(all, g.repeat(30, "result", func(key string) Command {
		return pick(g, Command{"SUNIONSTORE", key, "set", "set"}, Command{"ZUNIONSTORE", key, 2, "set", "zset"},
			Command{"ZRANGESTORE", key, "zset", 0, -1}, Command{"SORT", "set", "DESC", "STORE", key},
			Command{"SORT", "set", "BY", "nosort", "GET", "block*", "GET", "block*", "STORE", key})
	})...)
}

// streamIDs moves a stream's last ID back behind deleted entries, and adds another.
func (g *Generator) streamIDs() []Command {
	s := g.key("stream")
	return []Command{
		{"DEL", s}, {"XADD", s, "5-0", "f", "a"}, {"XADD", s, "6-0", "f", "a"}, {"XDEL", s, "6-0"}, {"XTRIM", s, "MINID", 6},
		{"XSETID", s, "6-0", "MAXDELETEDID", "0-1"}, {"XSETID", s, pick(g, "1-0", "5-0", "18446744073709551615-18446744073709551614")},
		{"XADD", s, pick(g, "5-0", "5-1", "*"), "f", strings.Repeat("v", g.boundary())},
	}
}

func (g *Generator) writingScripts() []Command {
	const script = `for i = 1, ARGV[1] do redis.call('SETRANGE', KEYS[1] .. i, ARGV[2], 'x') end`
	return g.repeat(20, "written", func(key string) Command { return Command{"EVAL", script, 1, key, pick(g, 1, 8, 1000), g.boundary()} })
}

// greedyScript allocates until it is stopped.
func (g *Generator) greedyScript() []Command {
	return []Command{{"EVAL", pick(g,
		`local t = {} for i = 1, 1e9 do t[i] = ('x'):rep(65536) .. i end`,
		`local s = 'x' while true do s = s .. s end`,
		`local s = ('x'):rep(2^20) while true do redis.call('SET', KEYS[1], s) redis.call('DEL', KEYS[1]) end`,
	), 1, "greedy"}}
}

// endlessScripts look for a job that does not exist.
func (g *Generator) endlessScripts() []Command {
	const rotate = `while redis.call('LMOVE', KEYS[1], KEYS[1], 'LEFT', 'RIGHT') ~= ARGV[1] do end`
	return []Command{{"RPUSH", "jobs", "a", "b"}, {"EVAL", rotate, 1, "jobs", "a"}, {"EVAL", rotate, 1, "jobs", "missing"}}
}

// cleanup keeps a keyspace without eviction from staying full.
func (g *Generator) cleanup() []Command { return []Command{{"FLUSHALL"}} }
