//go:build integration

package sharding

import (
	"context"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
	"github.com/raftkv/raftkv/tests/support/tmpdir"
)

const (
	largeKey  = "{b}" // in the first half of the slots, which the home group keeps
	pageItems = 1000
	pageBytes = 256 << 10
)

// largeValue describes the contents of a slot, which are written and read in numbered pages.
type largeValue struct {
	name        string
	fullPages   int // in the nightly tier
	write, read func(page int) [][]any
	length      []any
}

var largeValues = []largeValue{
	{"string", 2048, writeStringPage, rangeOfPage("GETRANGE", pageBytes), []any{"STRLEN", largeKey}},
	{"hash", 512, itemsOfPage("HSET", "f%d", "v%d"), itemsOfPage("HMGET", "f%d"), []any{"HLEN", largeKey}},
	{"set", 512, itemsOfPage("SADD", "m%d"), itemsOfPage("SMISMEMBER", "m%d"), []any{"SCARD", largeKey}},
	{"zset", 512, itemsOfPage("ZADD", "%d.5", "m%d"), rangeOfPage("ZRANGE", pageItems, "WITHSCORES"), []any{"ZCARD", largeKey}},
	{"list", 512, itemsOfPage("RPUSH", "element%d"), rangeOfPage("LRANGE", pageItems), []any{"LLEN", largeKey}},
	{"stream", 512, writeStreamPage, readStreamPage, []any{"XPENDING", largeKey, "group"}},
	{"keys", 1024, keysOfPage("MSET", largeKey+"%d", "v%d"), keysOfPage("MGET", largeKey+"%d"), []any{"CLUSTER", "COUNTKEYSINSLOT", resp.Slot(largeKey)}},
}

// A slot arrives unchanged, and is sent only once, however large it is. The nightly tier moves a string of
// 512 MiB, collections of half a million members, and as many keys. Set PAGES to compare the cost of other sizes.
func TestLargeSlotsMove(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if tier.Size(false, true) {
		dir = tmpdir.OnDisk(t)
	}
	home, g2 := proc.NewNode(t, "node1"), proc.NewNode(t, "node1", "--group", "g2")
	home.Dir, g2.Dir = filepath.Join(dir, "home"), filepath.Join(dir, "g2")
	s := proc.ShardedOf(t, proc.StartClusterOf(t, home))
	s.Groups["g2"] = proc.StartClusterOf(t, g2)
	s.Admin("RAFT.GROUP", "ADD", "g2", g2.Raft)
	s.Admin("CONFIG", "SET", "move-rate", "1gb")
	for _, v := range tier.Sample(6, largeValues) {
		t.Run(v.name, func(t *testing.T) {
			pages := proc.EnvInt(t, "PAGES", tier.Size(40, v.fullPages))
			source, target, slot := home, g2, resp.Slot(largeKey)
			s.Reset()
			s.Move(slot, slot, "home")
			before := s.WaitBalanced()[1].MovedBytes
			runPages(t, source, pages, v.write)
			want := v.checksum(t, source, pages)

			stopSource, stopTarget, start := probeNode(t, source, "bar"), probeNode(t, target, "foo"), time.Now()
			s.Move(slot, slot, "g2")
			took, groups := time.Since(start), s.WaitBalanced()
			sent, size := groups[1].MovedBytes-before, groups[0].Bytes
			t.Logf("sent %d MiB in %s; source: %s; target: %s", sent>>20, took.Round(time.Millisecond), stopSource(), stopTarget())

			if got := v.checksum(t, target, pages); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
			if sent > size*3/2 {
				t.Errorf("sent %d bytes for %d bytes of data", sent, size)
			}
		})
	}
}

func (v largeValue) checksum(t *testing.T, n *proc.Node, pages int) string {
	return fmt.Sprintf("length %v and checksum %x", n.MustDo(v.length...), runPages(t, n, pages, v.read))
}

// runPages pipelines the commands of all pages, and returns a checksum of the replies.
func runPages(t *testing.T, n *proc.Node, pages int, commands func(int) [][]any) uint32 {
	const pagesPerPipeline = 32
	sum, pipe := crc32.NewIEEE(), n.Client().Pipeline()
	for first := 0; first < pages; first += pagesPerPipeline {
		for page := first; page < min(first+pagesPerPipeline, pages); page++ {
			for _, args := range commands(page) {
				pipe.Do(ctx, args...)
			}
		}
		cmds, err := pipe.Exec(ctx)
		proc.Must(t, err)
		for _, cmd := range cmds {
			reply := cmd.(*redis.Cmd).Val()
			if cmd.Name() == "xpending" {
				for _, entry := range reply.([]any) {
					entry.([]any)[2] = nil // the idle time
				}
			}
			fmt.Fprintln(sum, reply)
		}
	}
	return sum.Sum32()
}

// probeNode keeps writing a key. stop describes the slowest write and the node's use of memory and CPU.
func probeNode(t *testing.T, n *proc.Node, key string) (stop func() string) {
	info := func(section, field string) float64 {
		value, _ := strconv.ParseFloat(n.Client().InfoMap(ctx, section).Item(section, field), 64)
		return value
	}
	rss := func() int { return int(info("Memory", "used_memory_rss") / (1 << 20)) }
	running, cancel := context.WithCancel(ctx)
	initial, cpu, result := rss(), info("CPU", "used_cpu_user"), make(chan string)
	go func() {
		peak, stall := initial, time.Duration(0)
		for tick := time.Tick(10 * time.Millisecond); running.Err() == nil; <-tick {
			start := time.Now()
			if _, err := n.Do("INCR", key); err != nil {
				t.Errorf("INCR %s: %v", key, err)
				break
			}
			peak = max(peak, rss())
			stall = max(stall, time.Since(start))
		}
		result <- fmt.Sprintf("longest stall %s, RSS from %d to at most %d MiB, user CPU %.2fs",
			stall.Round(time.Millisecond), initial, peak, info("CPU", "used_cpu_user")-cpu)
	}()
	stop = sync.OnceValue(func() string { cancel(); return <-result })
	t.Cleanup(func() { stop() })
	return stop
}

func itemsOfPage(command string, formats ...string) func(int) [][]any {
	return func(page int) [][]any {
		return [][]any{appendItems([]any{command, largeKey}, page, pageItems, formats)}
	}
}

func keysOfPage(command string, formats ...string) func(int) [][]any {
	return func(page int) [][]any { return [][]any{appendItems([]any{command}, page, pageItems/2, formats)} }
}

// appendItems appends the number of each item of a page in all formats.
func appendItems(args []any, page, size int, formats []string) []any {
	for i := range size {
		for _, format := range formats {
			args = append(args, fmt.Sprintf(format, page*size+i))
		}
	}
	return args
}

func rangeOfPage(command string, size int, options ...any) func(int) [][]any {
	return func(page int) [][]any {
		return [][]any{append([]any{command, largeKey, page * size, (page+1)*size - 1}, options...)}
	}
}

func writeStringPage(page int) [][]any {
	data := make([]byte, pageBytes)
	rand.NewChaCha8([32]byte{byte(page), byte(page >> 8)}).Read(data)
	return [][]any{{"APPEND", largeKey, data}}
}

// writeStreamPage leaves every entry pending, with one of three consumers.
func writeStreamPage(page int) (commands [][]any) {
	if page == 0 {
		commands = append(commands, []any{"XGROUP", "CREATE", largeKey, "group", 0, "MKSTREAM"})
	}
	for i := range pageItems {
		commands = append(commands, []any{"XADD", largeKey, fmt.Sprintf("%d-%d", page, i+1), "field", page + i})
	}
	return append(commands, []any{"XREADGROUP", "GROUP", "group", page % 3, "STREAMS", largeKey, ">"})
}

func readStreamPage(page int) [][]any {
	return [][]any{{"XRANGE", largeKey, page, page}, {"XPENDING", largeKey, "group", page, page, pageItems}}
}
