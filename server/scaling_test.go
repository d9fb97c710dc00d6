//go:build integration

package server

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"net"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/session"
	"github.com/raftkv/raftkv/tests/support/cputime"
	"github.com/raftkv/raftkv/tests/support/gen"
	"github.com/raftkv/raftkv/tests/support/respclient"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// These tests compare the CPU time of commands at some size and at ten times that size. With -v they log the figures of
// the handwritten requests.

// A dimension is something that can grow on a server.
type dimension struct {
	name string
	// grow adds n items.
	grow func(s *testServer, n int)
	// only restricts the sweep to the commands of one group, because others would remove the items.
	only spec.Group
	// linear lists the commands that visit every item in Redis too.
	linear string
	// without lists the options that generated commands must not have.
	without []string
	// requests are swept in addition to the generated commands. See expand.
	requests []string
	// divisor scales down the sizes.
	divisor int
	// quick is the condition for the quick tier, if not the plain one.
	quick condition
	// nightly leaves the dimension out of the quick tier.
	nightly bool
}

const (
	clientListers = "client|list"
	slotListers   = "cluster|slots cluster|shards cluster|nodes cluster|info"
	// These hash the ID of every node to find the one with a given name. There are at most 256 groups.
	nodeFinders = "cluster|replicas cluster|slaves cluster|count-failure-reports"
	library     = `FUNCTION LOAD "#!lua name=lib#\nredis.register_function('f#', function() return 1 end)"`
)

var dimensions = []dimension{
	{
		name: "idle clients", grow: connections("PING"), linear: clientListers,
		requests: []string{"INFO", "CLIENT LIST ID 5", "SLOWLOG GET 0", scrape},
	}, {
		name: "blocked clients", grow: blockedConnections("BLPOP queue queue# 0"), linear: clientListers,
		requests: []string{"INFO", "BLPOP other 0.000001", scrape},
	}, {
		name: "tracking clients", grow: connections("HELLO 3; CLIENT TRACKING ON; GET cached#"), linear: clientListers,
		requests: []string{"INFO"},
	}, {
		name: "broadcast clients", grow: connections("HELLO 3; CLIENT TRACKING ON BCAST PREFIX all: PREFIX own#:"), linear: clientListers,
		requests: []string{"CLIENT TRACKING ON BCAST PREFIX all:; CLIENT TRACKING OFF"},
	}, {
		name: "watched keys", grow: connections("WATCH watched watched#"), linear: clientListers,
		requests: []string{"WATCH watched; MULTI; SET {watched}s0 v; EXEC"},
	}, {
		name: "subscribers", grow: connections("SUBSCRIBE all own#; SSUBSCRIBE own#"), linear: clientListers + " pubsub|channels pubsub|shardchannels",
		requests: []string{"INFO", "SUBSCRIBE all; UNSUBSCRIBE"},
	}, {
		name: "patterns", grow: connections("PSUBSCRIBE own#:*"), linear: clientListers + " publish",
	}, {
		name: "consumer groups", grow: items("XGROUP CREATE x0 n# 0; XREADGROUP GROUP n# c STREAMS x0 >"), only: spec.Stream, linear: "xinfo|groups xinfo|stream",
		// Every group holds the first entry, so DELREF of it has to visit all of them.
		without:  []string{"DELREF"},
		requests: []string{"XACKDEL x0 n# ACKED IDS 1 1", "XDELEX x0 ACKED IDS 1 1", "XADD x0 ACKED MAXLEN 1 * f v", "XINFO STREAM x0"},
	}, {
		name: "unrelated consumer groups", grow: unrelatedGroups, only: spec.Stream, linear: "xinfo|groups xinfo|stream",
		requests: []string{
			"XDELEX x0 ACKED IDS 1 5", "XDELEX x0 DELREF IDS 1 5", "XADD x0 ACKED MAXLEN 1 * f v", "XADD x0 DELREF MAXLEN 1 * f v",
			"XACKDEL x0 n# ACKED IDS 1 5; XACKDEL x0 m# DELREF IDS 1 5",
		},
	}, {
		name: "spanning consumer groups", grow: spanningGroups, only: spec.Stream, nightly: true, linear: "xinfo|groups xinfo|stream",
		requests: []string{"XDELEX x0 ACKED IDS 1 5", "XDELEX x0 DELREF IDS 1 5-#", "XACKDEL x0 n# DELREF IDS 1 5"},
	}, {
		name: "consumers", grow: items("XGROUP CREATECONSUMER x0 g1 n#"), only: spec.Stream, linear: "xinfo|consumers xinfo|stream xpending",
		requests: []string{"XINFO STREAM x0", "XPENDING x0 g1 - + 10", "XPENDING x0 g1 - + 10 n#"},
	}, {
		name: "libraries", grow: items(library), divisor: 2, linear: "function|list function|dump",
		requests: []string{"FCALL f# 0", "INFO", "FUNCTION DELETE lib#; " + library},
	}, {
		name: "scripts", grow: items(`SCRIPT LOAD "return #"; EVAL "return -#" 0`),
		requests: []string{`EVAL "return #" 0`, `MULTI; EVAL "return 1" 0; SET s0 v; EXEC`},
	}, {
		name: "users", grow: items("ACL SETUSER user# on >secret +ping +@read ~*"), linear: "acl|list acl|users",
		requests: []string{"AUTH user# secret; RESET", "ACL SETUSER user# +set", "INFO", "ACL DELUSER user#; ACL SETUSER user# on"},
	}, {
		name: "databases", grow: items("SELECT #; SET plain v; SET volatile v EX 100000; HSETEX h EX 100000 FIELDS 1 f v"), linear: "info memory|stats",
		requests: []string{"SET s0 v", "SET s0 v; PING; GET s0", "SELECT #; SET short v PX 1; PING; GET plain"},
		quick:    fullCache,
	}, {
		name: "keys", grow: items("SET key# v; SET volatile# v EX 100000; HSET hash# a 2"), nightly: true, linear: "keys scan",
		requests: []string{"INFO", "DBSIZE", "RANDOMKEY", "SCAN 0"},
	}, {
		name: "indexes", grow: items("FT.CREATE index# PREFIX 1 own#: SCHEMA a TAG; HSET own#:1 a x; FT.SEARCH index# *"), nightly: true, divisor: 20,
		requests: []string{"HSET own#:1 a y; FT.SEARCH index# @a:{y}", "SET s0 v EX 100", "INFO keyspace"}, linear: "keys info",
	}, {
		name: "groups", grow: addGroups, nightly: true, divisor: 40, linear: slotListers + " " + nodeFinders,
		requests: []string{"INFO", "SET s0 v", "GET s0"},
	}, {
		name: "pinned slots", grow: pinSlots, nightly: true, divisor: 10, linear: slotListers,
		requests: []string{"INFO", "SET {w} v", "GET {w}", "DBSIZE", "RANDOMKEY", "SCAN 0"},
	},
}

// unrelatedGroups adds groups that need no entry. Their pending IDs are those of deleted entries, before or after ID 5.
func unrelatedGroups(s *testServer, n int) {
	items("XADD x0 5 f v; XADD x0 9 f v; XGROUP SETID x0 g1 9999999999999")(s, 1)
	items("XGROUP CREATE x0 n# 9999999999999; XGROUP CREATE x0 m# 9999999999999; XCLAIM x0 n# c 0 1 FORCE; XCLAIM x0 m# c 0 9 FORCE")(s, n)
	items("XTRIM x0 MAXLEN 0")(s, 1)
}

// spanningGroups is like unrelatedGroups, but each group has a pending ID on both sides of ID 5.
func spanningGroups(s *testServer, n int) {
	items("XADD x0 5 f v; XADD x0 9 f v; XGROUP SETID x0 g1 9999999999999")(s, 1)
	items("XGROUP CREATE x0 n# 9999999999999; XCLAIM x0 n# c 0 1 9 FORCE")(s, n)
	items("XDELEX x0 DELREF IDS 1 5")(s, 2) // indexes the groups before a cache is full
	items("XTRIM x0 MAXLEN 0")(s, 1)
}

// scrape stands for a request for the clients' metrics.
const scrape = "/metrics"

// unswept lists the commands that would remove the items, end the connection, or wait.
const unswept = "flushall flushdb swapdb function|flush function|restore script|flush acl|load acl|save client|kill client|pause " +
	"config|set config|rewrite debug shutdown quit sync psync replconf save bgsave bgrewriteaof memory|purge lolwut xgroup|destroy"

func TestCommandsIgnoreWhatTheyDoNotUse(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // idle processors spin
	swept := slices.DeleteFunc(slices.Clone(dimensions), func(d dimension) bool { return tier.Size(d.nightly, false) })
	for j, d := range swept {
		for _, c := range tier.Size([]condition{d.quick}, conditions) {
			// The quick tier has one dimension for each command.
			sampled := func(i int) bool { return (i+j)%tier.Size(len(swept), 1) == 0 }
			t.Run(d.name+"/"+cmp.Or(c.name, plain.name), func(t *testing.T) { d.sweep(t, &c, sampled) })
		}
	}
}

// sweep compares the dimension's requests, and the sampled commands, at two sizes.
func (d *dimension) sweep(t *testing.T, under *condition, sampled func(command int) bool) {
	n := tier.Size(120, 1000) / max(d.divisor, 1)
	small, large := d.newServer(t, under, n), d.newServer(t, under, 10*n)
	for _, request := range d.requests {
		const times = 20
		a, b := compareCosts(t, request, 2, repeater(small, under.work, request, n, times), repeater(large, under.work, request, 10*n, times))
		t.Logf("%s: %v with %d, %v with %d", request, a/times, n, b/times, 10*n)
	}
	for i, c := range sweptCommands(small) {
		if d.only == "" && !sampled(i) || d.only != "" && c.Group != d.only || listed(d.linear+" "+under.linear, c) {
			continue
		}
		g := gen.New(uint64(i), []spec.Command{*c}, func(_, token string) bool { return !slices.Contains(d.without, token) })
		var request []byte
		for range tier.Size(3, 20) {
			_, args := g.Command()
			request = append(request, withoutWaiting(c, args)...)
		}
		compareCosts(t, c.FullName(), 2, sender(small, under.work, sampleData, request), sender(large, under.work, sampleData, request))
	}
}

func (d *dimension) newServer(t *testing.T, under *condition, n int) *testServer {
	s := newConfiguredServer(t, &Startup{})
	s.commit(system.ClusterInit("test"), system.ClusterVersion(feature.Newest),
		system.SettingsSet(system.Value{Name: system.Databases, N: int64(max(n, keyspace.BaseDatabases))}))
	items("XADD x0 1 f v; XGROUP CREATE x0 g1 0")(s, 1)
	if d.grow(s, n); under.enter != nil {
		under.enter(s)
	}
	return s
}

var sampleData = expand("SET s0 1; HSET h0 a 1; RPUSH l0 a; SADD t0 a; ZADD z0 1 a; PFADD p0 a; XADD x0 * f v", 0)

func TestCommandsAreLinearInTheirArguments(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	// These compare each argument with the others in Redis too.
	const quadratic = "client|tracking acl|setuser"
	n, s := tier.Size(100, 1000), newTestServer(t)
	creators := map[spec.Group]string{
		spec.String: "SET k# 1", spec.Bitmap: "SET k# 1", spec.Hash: "HSET k# m# 1", spec.List: "RPUSH k# m#", spec.SetGroup: "SADD k# m#",
		spec.SortedSet: "ZADD k# 1 m#", spec.HyperLogLog: "PFADD k# m#", spec.Stream: "XGROUP CREATE k# m0 0 MKSTREAM",
	}
	commands := sweptCommands(s)
	slices.SortStableFunc(commands, func(a, b *spec.Command) int { return strings.Compare(string(a.Group), string(b.Group)) })
	var group spec.Group
	for _, c := range commands {
		if c.Group != group {
			group = c.Group
			s.pipeline(expand("FLUSHALL", 0))
			if creator := creators[group]; creator != "" {
				items(creator)(s, 10*n)
			}
		}
		narrow, wide := widen(c, n), widen(c, 10*n)
		if len(wide) > len(narrow) && !listed(quadratic, c) {
			compareCosts(t, c.FullName(), 25, sender(s, plain.work, nil, withoutWaiting(c, narrow)), sender(s, plain.work, nil, withoutWaiting(c, wide)))
		}
	}
}

func TestBlockingIsLinearInTheKeys(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	n, leader, follower := tier.Size(500, 1000), newTestServer(t), newTestServer(t)
	follower.fake.set(func(f *fake) { f.leader, f.self = node2, false })
	for s, line := range map[*testServer]string{leader: "BLPOP {{k}#} 0.000001", follower: "XREAD BLOCK 1 STREAMS {{k}#} {$}"} {
		measure := func(n int) func() time.Duration {
			request := slices.Concat(expand("READONLY", 0), repeatBraces(line, n))
			return func() time.Duration { return cputime.Of(func() { s.wantNoError(s.pipeline(request)) }) }
		}
		a, b := compareCosts(t, line, 25, measure(n), measure(10*n))
		t.Logf("%s: %v with %d, %v with %d", line, a, n, b, 10*n)
	}
}

func TestPatternCountIgnoresThePatternsOfAllNodes(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	measure := func(n int) func() time.Duration {
		m := newMesh(t, session.Standalone)
		for _, s := range m.servers {
			s.wantNoError(s.exchange(s.dialPipe().conn, slices.Concat(repeatBraces("PSUBSCRIBE {p#}", n), expand("PING "+endMarker, 0))))
		}
		return repeater(m.servers[0], plain.work, "PUBSUB NUMPAT", n, 5)
	}
	compareCosts(t, "PUBSUB NUMPAT", 2, measure(500), measure(5000))
}

// compareCosts fails the test if large costs more than factor times as much as small. It takes the best of several
// attempts, because noise, such as a garbage collection, only adds time.
func compareCosts(t *testing.T, what string, factor time.Duration, small, large func() time.Duration) (a, b time.Duration) {
	t.Helper()
	const attempts, slack = 12, 100 * time.Microsecond
	a, b = small(), large()
	for i := range attempts {
		if i == attempts/2 {
			runtime.GC() // with thousands of clients, one cycle can outlast all attempts
		}
		if a, b = min(a, small()), min(b, large()); b <= factor*a+slack {
			return a, b
		}
	}
	t.Errorf("%s: takes %v, and %v at ten times the size", what, a, b)
	return a, b
}

// sender returns a function that sends setup, and measures a condition's work followed by request.
func sender(s *testServer, work string, setup, request []byte) func() time.Duration {
	return func() time.Duration {
		if setup != nil {
			s.pipeline(setup)
		}
		all := slices.Concat(nextWork(work), request)
		return cputime.Of(func() { s.pipeline(all) })
	}
}

// repeater returns a function that measures a request for the next few of n items. It first calls all
// functions, which loads their libraries.
func repeater(s *testServer, work, request string, n, times int) func() time.Duration {
	if request == scrape {
		return func() time.Duration {
			return cputime.Of(func() {
				for range times {
					s.blockedClients()
					s.ClientMemory()
				}
			})
		}
	}
	if strings.HasPrefix(request, "FCALL") {
		items(request)(s, n)
	}
	next := 0
	return func() time.Duration {
		s.pipeline(expand("INFO", 0)) // the first report measures all new clients
		var all []byte
		for range times {
			all = append(all, nextWork(work)...)
			all, next = append(all, expand(request+"; PING", next%n)...), next+1 // PING ends a batch
		}
		return cputime.Of(func() { s.wantNoError(s.pipeline(all)) })
	}
}

func listed(names string, c *spec.Command) bool {
	return slices.Contains(strings.Fields(names), c.FullName()) || slices.Contains(strings.Fields(names), strings.ToLower(c.Container))
}

func sweptCommands(s *testServer) (list []*spec.Command) {
	for i := range s.shared.Catalog.All {
		c := &s.shared.Catalog.All[i]
		if len(c.Subcommands) == 0 {
			list = append(list, c)
		}
		for j := range c.Subcommands {
			list = append(list, &c.Subcommands[j])
		}
	}
	return slices.DeleteFunc(list, func(c *spec.Command) bool {
		return c.Group == spec.RaftGroup || c.Group == spec.Search && !c.HasKeys() || listed(unswept, c) // package gen omits these groups
	})
}

// withoutWaiting encodes a command, inside a transaction if it could block.
func withoutWaiting(c *spec.Command, args [][]byte) []byte {
	b := []byte(respclient.Encode(args...))
	if c.Flags&spec.Blocking != 0 || strings.HasPrefix(c.Name, "WAIT") {
		return fmt.Appendf(nil, "MULTI\r\n%sEXEC\r\n", b)
	}
	return b
}

// widen returns a call of c in which every argument that may be repeated has n distinct values.
func widen(c *spec.Command, n int) [][]byte {
	line := strings.Split(c.FullName(), "|")
	var add func(list []spec.Argument, repeats, i int)
	add = func(list []spec.Argument, repeats, i int) {
		for _, a := range list {
			times, inner := 1, repeats
			if a.Multiple {
				times, inner = repeats, 1
			} else if a.Optional {
				continue
			}
			for j := range times {
				if a.Token != "" && (j == 0 || a.MultipleToken) {
					line = append(line, a.Token)
				}
				switch {
				case a.Type == spec.PureToken:
				case a.Type == spec.Block:
					add(a.Arguments, inner, i+j)
				case a.Type == spec.OneOf:
					add(a.Arguments[:1], inner, i+j)
				case a.Type == spec.Key:
					line = append(line, fmt.Sprint("k", i+j))
				case strings.HasPrefix(a.Name, "num"):
					line = append(line, fmt.Sprint(n))
				case a.Name == "id":
					line = append(line, fmt.Sprint(i+j+1))
				case a.Type == spec.Str || a.Type == spec.Pattern:
					line = append(line, fmt.Sprint("m", i+j))
				default:
					line = append(line, "1")
				}
			}
		}
	}
	add(c.Arguments(), n, 0)
	return bytes.Fields([]byte(strings.Join(line, " ")))
}

// repeatBraces encodes a command in which each word in braces occurs n times.
func repeatBraces(line string, n int) []byte {
	var args [][]byte
	for _, word := range strings.Fields(line) {
		times := 1
		if word[0] == '{' {
			times, word = n, word[1:len(word)-1]
		}
		for i := range times {
			args = append(args, bytes.TrimSpace(expand(word, i)))
		}
	}
	return withoutWaiting(new(spec.Command), args)
}

// expand encodes commands that are separated by semicolons, with i in place of each # that starts no shebang.
func expand(commands string, i int) []byte {
	return []byte(strings.NewReplacer("#!", "#!", "#", fmt.Sprint(i), "; ", "\r\n").Replace(commands) + "\r\n")
}

// items returns a function that runs commands once for each item.
func items(commands string) func(*testServer, int) {
	return func(s *testServer, n int) {
		var all []byte
		for i := range n {
			all = append(all, expand(commands, i)...)
		}
		s.wantNoError(s.pipeline(all))
	}
}

// connections returns a function that opens a connection for each item, and leaves it idle after commands.
func connections(commands string) func(*testServer, int) {
	return func(s *testServer, n int) {
		for i := range n {
			s.wantNoError(s.exchange(s.dialPipe().conn, expand(commands+"; PING "+endMarker, i)))
		}
	}
}

// blockedConnections is like connections for a command that blocks.
func blockedConnections(command string) func(*testServer, int) {
	return func(s *testServer, n int) {
		s.shared.Clients.RandomizeIDs() // out of the reach of a generated CLIENT UNBLOCK
		waiters := &s.fake.waiters
		waiters.stalled.Store(true)
		for i := range n {
			s.dialPipe().send(string(expand(command, i)))
		}
		until(s.t, "the clients to block", func() bool { return s.blockedClients() == int64(n) })
		// The fake would retry all of them after every entry.
		waiters.mu.Lock()
		defer waiters.mu.Unlock()
		hidden := waiters.list
		waiters.list = nil
		waiters.stalled.Store(false)
		s.t.Cleanup(func() {
			waiters.stalled.Store(true)
			waiters.mu.Lock()
			defer waiters.mu.Unlock()
			slices.Reverse(hidden) // the order in which they are closed
			waiters.list = hidden
		})
	}
}

const endMarker = "end-of-request"

// pipeline runs commands on a new connection, and returns the first error reply.
func (s *testServer) pipeline(commands []byte) (failure string) {
	here, there := net.Pipe()
	ended := s.serveConn(session.Port{Mode: s.shared.Mode}, there)
	failure = s.exchange(here, slices.Concat(commands, expand("RESET; PING "+endMarker, 0)))
	here.Close()
	<-ended
	return failure
}

func (s *testServer) wantNoError(failure string) {
	s.t.Helper()
	if failure != "" {
		s.t.Fatal(failure)
	}
}

// exchange sends a request, and reads up to endMarker. It returns the first error reply.
func (s *testServer) exchange(conn net.Conn, request []byte) (failure string) {
	_ = conn.SetDeadline(time.Now().Add(10 * waitLimit(s.t)))
	go func() { _, _ = conn.Write(request) }() // a failure also ends the read
	for in := bufio.NewReader(conn); ; {
		line, err := in.ReadSlice('\n')
		if string(line) == endMarker+"\r\n" {
			return failure
		}
		if failure == "" && bytes.HasPrefix(line, []byte("-")) {
			failure = string(line)
		}
		if err != nil && err != bufio.ErrBufferFull {
			s.t.Fatalf("%.200q: %v", request, err)
		}
	}
}
