//go:build integration

package cluster

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// walk is a full SCAN, HSCAN, SSCAN or ZSCAN iteration. It tracks the permanent keys or members
// returned, whose names end in permanentPrefix and a number.
type walk struct {
	name  string
	words []any // the command, with %cursor and %count placeholders
	wants func(number int) bool
	each  int // reply items per element

	// passes reports whether the command's filter should match a name. nil matches all names.
	passes  func(name string) bool
	corrupt func(cursor uint64) uint64 // injected fault

	rnd     *rand.Rand
	seen    []int // times returned, by number
	found   int   // numbers seen at least once
	cursor  uint64
	over    bool
	calls   int
	took    time.Duration
	longest time.Duration // slowest call
}

// permanentPrefix marks keys and members that exist throughout the test.
const permanentPrefix = "lasting:"

// maxScanCount is the largest COUNT that a walk uses.
const maxScanCount = 1000

// allWalks returns walks over the data written by fillScanned.
func allWalks(total int) []*walk {
	any := func(int) bool { return true }
	make := func(name, line string, each int) *walk {
		w := &walk{name: name, each: each, wants: any, seen: make([]int, total), rnd: rand.New(rand.NewPCG(1, uint64(len(line))))}
		for _, word := range strings.Fields(line) {
			w.words = append(w.words, word)
		}
		return w
	}
	match := make("SCAN MATCH", "SCAN %cursor MATCH lasting:*7 COUNT %count", 1)
	match.wants = func(n int) bool { return n%10 == 7 }
	match.passes = func(name string) bool {
		return strings.HasPrefix(name, permanentPrefix) && strings.HasSuffix(name, "7")
	}
	typed := make("SCAN TYPE", "SCAN %cursor COUNT %count TYPE zset", 1)
	typed.wants = func(n int) bool { return scannedType(n) == "zset" }
	typed.passes = func(name string) bool {
		n, is := numberOf(name)
		return !is || typed.wants(n)
	}
	hmatch := make("HSCAN MATCH", "HSCAN big:hash %cursor MATCH lasting:*3* COUNT %count", 2)
	hmatch.wants = func(n int) bool { return strings.Contains(strconv.Itoa(n), "3") }
	hmatch.passes = func(name string) bool { n, is := numberOf(name); return is && hmatch.wants(n) }
	return []*walk{
		make("SCAN", "SCAN %cursor COUNT %count", 1), match, typed,
		make("HSCAN", "HSCAN big:hash %cursor COUNT %count", 2), hmatch,
		make("SSCAN", "SSCAN big:set %cursor COUNT %count", 1),
		make("ZSCAN", "ZSCAN big:zset %cursor COUNT %count", 2),
	}
}

// numberOf returns the number in a permanent name, and whether the name is permanent.
func numberOf(name string) (n int, is bool) {
	digits, is := strings.CutPrefix(name, permanentPrefix)
	if !is {
		return 0, false
	}
	n, err := strconv.Atoi(digits)
	return n, err == nil
}

// run scans until the given share of permanent names is found. A share of 1 completes the scan.
func (w *walk) run(via *route, share float64) error {
	start := time.Now()
	defer func() { w.took += time.Since(start) }()
	want := 0
	for n := range w.seen {
		if w.wants(n) {
			want++
		}
	}
	for !w.over && (share == 1 || float64(w.found) < share*float64(want)) {
		args := append([]any{}, w.words...)
		for i, word := range args {
			switch word {
			case "%cursor":
				args[i] = strconv.FormatUint(w.cursor, 10)
			case "%count":
				args[i] = 1 + w.rnd.IntN(maxScanCount)
			}
		}
		asked := time.Now()
		reply, err := via.do(args)
		if err != nil {
			return fmt.Errorf("%s: %w", w.name, err)
		}
		w.longest = max(w.longest, time.Since(asked))
		if err := w.take(reply); err != nil {
			return fmt.Errorf("%v: %w", args, err)
		}
	}
	return nil
}

// take counts the names in a reply.
func (w *walk) take(reply any) (err error) {
	pair, _ := reply.([]any)
	if len(pair) != 2 {
		return fmt.Errorf("the reply is %v", reply)
	}
	if w.cursor, err = strconv.ParseUint(fmt.Sprint(pair[0]), 10, 64); err != nil {
		return err
	}
	w.calls++
	w.over = w.cursor == 0
	if w.corrupt != nil && !w.over {
		w.cursor = w.corrupt(w.cursor)
	}
	items, _ := pair[1].([]any)
	for i := 0; i < len(items); i += w.each {
		name := fmt.Sprint(items[i])
		if w.passes != nil && !w.passes(name) {
			return fmt.Errorf("the filter let %q pass", name)
		}
		n, is := numberOf(name)
		if !is {
			continue
		}
		if n >= len(w.seen) {
			return fmt.Errorf("scan returned %q, which never existed", name)
		}
		if w.seen[n]++; w.seen[n] == 1 {
			w.found++
		}
	}
	return nil
}

// result counts the permanent names that were missed or returned more than once.
func (w *walk) result() (wanted, missing, twice int, first string) {
	for n, times := range w.seen {
		if !w.wants(n) {
			continue
		}
		wanted++
		if times > 1 {
			twice++
		}
		if times == 0 {
			if missing++; missing == 1 {
				first = fmt.Sprint(permanentPrefix, n)
			}
		}
	}
	return wanted, missing, twice, first
}

// route directs a walk's commands. It either follows MOVED, like redis-cli -c, and fails over to
// another node, or stays on one follower.
type route struct {
	t       *testing.T
	c       *proc.Cluster
	at      *proc.Node
	client  *redis.Client // READONLY client, for a follower route
	retries int           // retried commands
}

// throughLeader begins at the leader and follows it.
func throughLeader(t *testing.T, c *proc.Cluster) *route { return &route{t: t, c: c, at: c.Leader()} }

// throughFollower reads from one follower, even across its restart.
func throughFollower(t *testing.T, c *proc.Cluster, n *proc.Node) *route {
	return &route{t: t, c: c, at: n, client: n.ReadOnly()}
}

func (r *route) do(args []any) (reply any, err error) {
	for deadline := time.Now().Add(2 * proc.Timeout); time.Now().Before(deadline); r.retries++ {
		client := r.client
		if client == nil {
			client = r.at.Client()
		}
		if reply, err = client.Do(ctx, args...).Result(); err == nil {
			return reply, nil
		}
		text := err.Error()
		switch moved, isMoved := strings.CutPrefix(text, "MOVED "); {
		case isMoved && r.client != nil:
			return nil, fmt.Errorf("follower redirected a READONLY read: %w", err)
		case isMoved:
			r.follow(moved[strings.IndexByte(moved, ' ')+1:])
		case strings.HasPrefix(text, "ERR"), strings.HasPrefix(text, "WRONGTYPE"):
			return nil, err
		case r.client == nil:
			r.next()
		default:
			time.Sleep(10 * time.Millisecond) // the node is restarting; retry
		}
	}
	return nil, errors.Join(errors.New("no node responded"), err)
}

func (r *route) follow(addr string) {
	for _, n := range r.c.Nodes {
		if n.RESP == addr {
			r.at = n
		}
	}
}

// next changes to the next node.
func (r *route) next() {
	for i, n := range r.c.Nodes {
		if n == r.at {
			r.at = r.c.Nodes[(i+1)%len(r.c.Nodes)]
			break
		}
	}
	time.Sleep(10 * time.Millisecond) // back off during the election
}
