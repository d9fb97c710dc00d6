//go:build integration

package server

import (
	"fmt"
	"io"
	"net"
	"regexp"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/tests/support/allocs"
	"github.com/raftkv/raftkv/tests/support/respclient"
	"github.com/raftkv/raftkv/tests/support/tier"
)

const (
	// Each call has one word of longWord bytes. A variant is repeated manyCalls times if its command keeps some of fewCalls.
	longWord, fewCalls, manyCalls = 48 << 10, 4, 160
	// A full node has retentionFree bytes left in its heap, and one variant may keep maxRetained.
	retentionFree, maxRetained = 1 << 20, 4 << 20
)

// TestRetention repeats every declared command on one connection to a full node, with ever new, long words. The live heap
// must stop growing, because the calls are refused, their state is evicted or the client is disconnected. Only the nightly
// tier uses more than one sample of a command other than CLIENT and ACL.
// -run TestRetention/subscribe selects a command.
func TestRetention(t *testing.T) {
	if !allocs.CanMeasure() {
		rerunForAudit(t)
		return
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))   // a forced collection wakes idle processors for each span
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // for speed
	seen := map[string]bool{}
	for _, s := range auditSamples(t) {
		c := s.Command
		if seen[c.FullName()] {
			continue
		}
		seen[c.FullName()] = tier.Size(c.Container != "CLIENT" && c.Container != "ACL", false)
		if c.Flags&spec.DenyOOM != 0 && c.Kind != spec.Session { // a full node refuses it
			continue
		}
		// Tracking and stored replies treat all commands alike, so the first of each kind stands for the others.
		kind := fmt.Sprint(c.Kind, c.HasKeys(), c.Group == spec.Scripting)
		modes := []clientMode{plainClient}
		if !seen[kind] && c.HasKeys() {
			seen[kind], modes = true, append(modes, trackingClient, onceClient)
		}
		t.Run(c.FullName(), func(t *testing.T) {
			for _, mode := range modes {
				repetition{s, mode}.check(t)
			}
		})
	}
}

// A clientMode is a state of a connection in which the server remembers more of each call.
type clientMode string

const (
	plainClient    clientMode = "plain"
	trackingClient clientMode = "CLIENT TRACKING"
	onceClient     clientMode = "RAFT.ONCE"
)

// A repetition repeats variants of a sample.
type repetition struct {
	allocs.Sample
	mode clientMode
}

// A wordEnd is the place at which a variant extends its sample.
type wordEnd struct{ arg, offset int }

var sampleWord = regexp.MustCompile(`\w+`)

func (r repetition) check(t *testing.T) {
	var variants []wordEnd
	for arg := 1 + strings.Count(r.Command.FullName(), "|"); arg < min(len(r.Args), 12); arg++ {
		for _, at := range sampleWord.FindAllStringIndex(r.Args[arg], 3) {
			variants = append(variants, wordEnd{arg, at[1]})
		}
	}
	if len(variants) == 0 || !r.retains(t, variants, fewCalls, fewCalls/2*longWord) {
		return
	}
	for _, v := range variants {
		if r.retains(t, []wordEnd{v}, manyCalls, maxRetained) {
			t.Errorf("%.60q (%s) keeps over %d KiB if it is repeated with new words after %.60q", r.Args, r.mode, maxRetained>>10, r.Args[v.arg][:v.offset])
			return
		}
	}
}

// retains reports whether the given number of calls of each variant grow a new server's live heap by more than limit.
func (r repetition) retains(t *testing.T, variants []wordEnd, calls int, limit int64) (exceeded bool) {
	t.Run("", func(t *testing.T) {
		node := &fullNode{audited: startAudited(t).(*audited)}
		node.Limit(64 << 20)
		setup := dialAudited(t, node.audited)
		for i := range 1 + calls {
			for _, args := range r.Setup {
				setup.send(r.withKey(args, i))
			}
		}
		setup.wait()
		c := dialAudited(t, node.audited, r.mode)
		node.fill()
		round := func(i int) {
			for _, v := range variants {
				args := r.withKey(r.Args, i)
				args[v.arg] = args[v.arg][:v.offset] + strconv.Itoa(i) + strings.Repeat("x", longWord) + args[v.arg][v.offset:]
				c.send(args)
			}
		}
		round(0) // grows the buffers
		c.wait()
		runtime.GC() // empties the pools
		before := liveHeap()
		node.claimed.Store(before)
		for i := 1; i <= calls; i++ {
			round(i)
			if i == 4*fewCalls && c.wait() && liveHeap()-before < 2*fewCalls*longWord {
				return
			}
		}
		c.wait()
		if liveHeap()-before > limit { // a second collection empties the pools
			exceeded = liveHeap()-before > limit
		}
		// During a blocking command the server reads ahead, so some calls may not have run yet.
		for end := time.Now().Add(waitLimit(t)); exceeded && calls == manyCalls && time.Now().Before(end); {
			time.Sleep(10 * time.Millisecond)
			exceeded = liveHeap()-before > limit
		}
	})
	return exceeded
}

// withKey gives call i its own copy of the sample's first key, because a call may use up its data.
func (r repetition) withKey(args []string, i int) []string {
	args = slices.Clone(args)
	if len(r.Setup) == 0 || len(r.Setup[0]) < 2 || !r.Command.HasKeys() {
		return args
	}
	if at := slices.Index(args, r.Setup[0][1]); at > 0 && slices.Contains(r.Args, args[at]) {
		args[at] += strconv.Itoa(i)
	}
	return args
}

func liveHeap() int64 {
	runtime.GC()
	return heapObjects()
}

func heapObjects() int64 {
	sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64())
}

// A fullNode measures its heap like a real node. claimed holds the live heap before the calls, or 0.
type fullNode struct{ *audited }

func (n *fullNode) fill() {
	filler := dialAudited(n.server.t, n.audited)
	filler.send([]string{"SET", "filler", "a keyspace above its capacity"})
	filler.wait()
	n.Limit(-1)
	n.server.LimitRequests(retentionFree)
	n.server.shared.Machine.SetHeap(n)
}

func (n *fullNode) Claim(bytes int64) bool {
	before := n.claimed.Load()
	fits := func(heap int64) bool { return heap-before+bytes <= retentionFree }
	return before == 0 || bytes <= retentionFree && (fits(heapObjects()) || fits(liveHeap()))
}

// A blindClient sends calls and discards their replies. It gives up once the server has blocked or disconnected it.
type blindClient struct {
	conn    net.Conn
	session string // for RAFT.ONCE, or ""
	seq     int
	stopped bool
}

func dialAudited(t *testing.T, a *audited, modes ...clientMode) *blindClient {
	near, far := net.Pipe()
	go a.Serve(far)
	t.Cleanup(func() { near.Close() })
	c, client := &blindClient{conn: near}, respclient.New(near, time.Minute)
	var err error
	switch {
	case slices.Contains(modes, trackingClient):
		err = client.RoundTrip("CLIENT TRACKING ON\r\n", "+OK\r\n")
	case slices.Contains(modes, onceClient):
		if err = client.RoundTrip("RAFT.SESSION\r\n", "$"); err == nil {
			_, _ = client.ReadLine() // the length; an error repeats
			c.session, err = client.ReadLine()
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	go io.Copy(io.Discard, near)
	return c
}

func (c *blindClient) send(args []string) {
	if c.seq++; c.session != "" {
		args = append([]string{"RAFT.ONCE", strings.TrimSpace(c.session), strconv.Itoa(c.seq)}, args...)
	}
	c.write(respclient.Encode(args...))
}

// wait returns once the earlier calls have run: a pipe has no buffer, and the server reads again only then. It reports
// whether the server still reads.
func (c *blindClient) wait() bool {
	c.write("PING\r\n")
	c.write("PING\r\n")
	return !c.stopped
}

func (c *blindClient) write(text string) {
	if !c.stopped {
		c.conn.SetWriteDeadline(time.Now().Add(time.Second))
		_, err := io.WriteString(c.conn, text)
		c.stopped = err != nil
	}
}
