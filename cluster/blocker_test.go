package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// waitTest is a blocked client.
type waitTest struct {
	t       *testing.T
	call    string
	outcome chan string // its reply with the line ends as spaces, "canceled", or an error
	cancel  func()
}

// waiter starts a blocking command.
func (tn *testNode) waiter(t *testing.T, call string) *waitTest {
	t.Helper()
	w := &waitTest{t: t, call: call, outcome: make(chan string, 2)}
	w.cancel = tn.Wait(api.Proposal{
		Proposal: entry.Proposal{Commands: []entry.Command{{Args: words(call), Read: strings.HasPrefix(call, "XREAD ")}}},
		Proto:    2,
		Done: func(reply []byte, err error) {
			switch {
			case err != nil:
				w.outcome <- err.Error()
			case len(reply) == 0:
				w.outcome <- "canceled"
			default:
				w.outcome <- strings.TrimSpace(strings.ReplaceAll(string(reply), "\r\n", " "))
			}
		},
	})
	return w
}

// want waits for the client's reply.
func (w *waitTest) want(want string) {
	w.t.Helper()
	select {
	case got := <-w.outcome:
		if !strings.Contains(got, want) {
			w.t.Errorf("%s: got %q, want %q", w.call, got, want)
		}
	case <-time.After(20 * time.Second):
		w.t.Errorf("%s: still waits, want %q", w.call, want)
	}
}

// wantNone makes sure that the client has no reply yet.
func (w *waitTest) wantNone() {
	w.t.Helper()
	select {
	case got := <-w.outcome:
		w.t.Errorf("%s: got %q, and should wait", w.call, got)
	default:
	}
}

func TestWait(t *testing.T) { simulate(t, testWait) }
func testWait(t *testing.T) {
	a := newNode(t, "n1")
	a.run(t, "n1")
	first, second := a.waiter(t, "BLPOP q 0"), a.waiter(t, "BRPOP other q 0")
	a.write(t, "RPUSH q a")
	first.want("*2 $1 q $1 a")
	second.wantNone()
	a.write(t, "RPUSH q b c d")
	second.want("*2 $1 q $1 d")

	a.waiter(t, "BLPOP q 0").want("*2 $1 q $1 b") // it is there already
	a.waiter(t, "BLMOVE q z LEFT LEFT 0").want("$1 c")
	a.waiter(t, "BZPOPMIN z 0").want("-WRONGTYPE")
	a.waiter(t, "BLPOP q soon").want("-ERR timeout is not a float")
	a.waiter(t, "LPOP q").want("$-1")

	chain := a.waiter(t, "BLMOVE from to LEFT LEFT 0")
	end := a.waiter(t, "BLPOP to 0")
	a.write(t, "SET s x")
	a.write(t, "LPUSH l x")
	a.write(t, "RENAME l from")
	chain.want("$1 x")
	end.want("*2 $2 to $1 x")
}

func TestWaitForStreams(t *testing.T) { simulate(t, testWaitForStreams) }
func testWaitForStreams(t *testing.T) {
	a := newNode(t, "n1")
	a.run(t, "n1")
	a.write(t, "XADD s 1-0 f v")
	a.write(t, "XGROUP CREATE s g $")
	a.waiter(t, "XREAD BLOCK 0 STREAMS s 0").want("*1 *2 $1 s *1 *2 $3 1-0 *2 $1 f $1 v")
	a.waiter(t, "XREAD STREAMS s 1-0").want("*-1")
	a.waiter(t, "XREAD BLOCK 0 STREAMS s >").want("-ERR")
	a.waiter(t, "XREADGROUP GROUP none c BLOCK 0 STREAMS s >").want("-NOGROUP")
	var readers []*waitTest
	for range 5 {
		readers = append(readers, a.waiter(t, "XREAD BLOCK 0 STREAMS s $"))
	}
	c1, c2 := a.waiter(t, "XREADGROUP GROUP g c1 BLOCK 0 STREAMS s >"), a.waiter(t, "XREADGROUP GROUP g c2 BLOCK 0 STREAMS s >")
	a.write(t, "XADD s 2-0 f v")
	for _, r := range readers {
		r.want("2-0")
	}
	c1.want("2-0")
	c2.wantNone()
	a.write(t, "DEL s")
	c2.want("-NOGROUP")
}

// A follower may acknowledge a write before the leader has applied it. A later command must not
// block on a key whose type that write changed.
func TestWaitAtALeaderThatIsBehind(t *testing.T) { simulate(t, testWaitAtALeaderThatIsBehind) }
func testWaitAtALeaderThatIsBehind(t *testing.T) {
	nodes := heldTrio(t)
	leader, follower := nodes[0], nodes[1]
	held, goOn := make(chan struct{}), make(chan struct{})
	release := sync.OnceFunc(func() { close(goOn) })
	defer release()
	leader.Submit([]api.Proposal{{
		Proposal: entry.Proposal{Commands: []entry.Command{{Args: words("SET k v")}}}, Proto: 2,
		Done: func([]byte, error) { // the applier calls it
			close(held)
			<-goOn
		},
	}})
	<-held
	index := leader.state.Raft.Load().LastIndex() + 1
	set := leader.proposer.NewBatch([]entry.Proposal{{Commands: []entry.Command{{Args: words("SET text x")}}}})
	leader.state.Raft.Load().Apply(entry.Append(nil, &set), 0)
	eventually(t, "a follower applies the write", func() bool { return follower.machine.Applied().Index >= index })

	wrong, empty := leader.waiter(t, "BLPOP text 0"), leader.waiter(t, "BLPOP q 0")
	release()
	wrong.want("-WRONGTYPE")
	leader.write(t, "SET q x") // as in Redis, this does not end a wait that has begun
	leader.write(t, "DEL q")
	empty.wantNone()
	leader.write(t, "RPUSH q a")
	empty.want("*2 $1 q $1 a")
}

// Blocked clients add no log entries.
func TestWaitingIsFree(t *testing.T) { simulate(t, testWaitingIsFree) }
func testWaitingIsFree(t *testing.T) {
	a := newNode(t, "n1")
	a.run(t, "n1")
	a.write(t, "XGROUP CREATE s g $ MKSTREAM")
	a.waiter(t, "XREADGROUP GROUP g c BLOCK 0 STREAMS s >")
	a.write(t, "SET k v")
	before := a.state.Raft.Load().LastIndex()
	var ws []*waitTest
	for i := range 100 {
		ws = append(ws, a.waiter(t, fmt.Sprintf("BLPOP q%d q 0", i%7)), a.waiter(t, "XREAD BLOCK 0 STREAMS s $"),
			a.waiter(t, "XREADGROUP GROUP g c BLOCK 0 STREAMS s >"), a.waiter(t, "BZMPOP 0 1 z MIN"))
	}
	for _, w := range ws {
		w.cancel()
		w.want("canceled")
		w.cancel()
	}
	if n := a.state.Raft.Load().LastIndex() - before; n != 0 {
		t.Errorf("%d entries were logged", n)
	}
	if a.outbox.Waiters.Any() == false { // the first one
		t.Error("no client is blocked")
	}
}

func TestCanceledWaitConsumesNothing(t *testing.T) { simulate(t, testCanceledWaitConsumesNothing) }
func testCanceledWaitConsumesNothing(t *testing.T) {
	a := newNode(t, "n1")
	a.run(t, "n1")
	gone, there := a.waiter(t, "BLPOP q 0"), a.waiter(t, "BLPOP q 0")
	gone.cancel()
	a.write(t, "RPUSH q a")
	gone.want("canceled")
	there.want("*2 $1 q $1 a")
}

// Blocked clients are redirected to the new leader and consume nothing.
func TestWaitEndsWithLeadership(t *testing.T) { simulate(t, testWaitEndsWithLeadership) }
func testWaitEndsWithLeadership(t *testing.T) {
	nodes := trio(t)
	list, stream := nodes[0].waiter(t, "BLPOP q 0"), nodes[0].waiter(t, "XREAD BLOCK 0 STREAMS s $")
	nodes[1].waiter(t, "BLPOP q 0").want("not the leader; n1 is")
	nodes[1].waiter(t, "XREAD BLOCK 0 STREAMS s $").want("not the leader; n1 is")
	eventually(t, "n2 leads", func() bool { return nodes[0].Transfer(background(t), "n2") == nil }) // a busy machine needs a second try
	list.want("not the leader; n2 is")
	stream.want("not the leader; n2 is")
	leaderOf(t, nodes).write(t, "RPUSH q a")
	nodes[1].waiter(t, "BLPOP q 0").want("*2 $1 q $1 a")
}

// Blocked clients stay blocked if the leader steps down and is reelected.
func TestWaitOutlivesALeaderlessMoment(t *testing.T) { simulate(t, testWaitOutlivesALeaderlessMoment) }
func testWaitOutlivesALeaderlessMoment(t *testing.T) {
	a := newNode(t, "n1")
	a.run(t, "n1")
	a.write(t, "SET k v")
	w := a.waiter(t, "BLPOP q 0")
	a.outbox.SetPaused(true) // as during a transfer, which then fails
	push := make(chan string, 1)
	go func() {
		reply, _ := a.do(0, words("RPUSH q a"))
		push <- string(reply)
	}()
	eventually(t, "the push waits", func() bool { return a.outbox.Queue.Len() == 1 })
	w.wantNone()
	a.outbox.SetPaused(false)
	a.state.Changed.Broadcast()
	w.want("*2 $1 q $1 a")
	if got := <-push; got != ":1\r\n" {
		t.Errorf("the push got %q", got)
	}
}

func TestWaitWithoutLeader(t *testing.T) { simulate(t, testWaitWithoutLeader) }
func testWaitWithoutLeader(t *testing.T) {
	nodes := []*testNode{newNode(t, "n1"), newNode(t, "n2")}
	for _, tn := range nodes {
		tn.wait = time.Second
	}
	startTrio(t, nodes)
	leader := leaderOf(t, nodes)
	w := leader.waiter(t, "BLPOP q 0")
	for _, tn := range nodes {
		if tn != leader {
			tn.stop(t)
		}
	}
	w.want(api.ErrNoLeader.Error())
}

func TestWaitEndsWithTheNode(t *testing.T) { simulate(t, testWaitEndsWithTheNode) }
func testWaitEndsWithTheNode(t *testing.T) {
	a := newNode(t, "n1")
	a.run(t, "n1")
	w := a.waiter(t, "BLPOP q 0")
	a.stop(t)
	w.want(api.ErrShutdown.Error())
	a.waiter(t, "BLPOP q 0").want(api.ErrShutdown.Error())
}

// A blocked client is served without waiting for all chunks of another client's value.
func TestWaitDuringChunkedWrite(t *testing.T) { simulate(t, testWaitDuringChunkedWrite) }
func testWaitDuringChunkedWrite(t *testing.T) {
	a := newNode(t, "n1")
	a.diskLatency = 2 * time.Millisecond
	a.run(t, "n1")
	a.write(t, "RPUSH q a")
	before := a.state.Raft.Load().LastIndex()
	stored := make(chan error, 1)
	a.Submit([]api.Proposal{{
		Proposal: entry.Proposal{Commands: []entry.Command{{Args: [][]byte{[]byte("SET"), []byte("large"), text(1, tier.Size(16<<20, 64<<20))}}}},
		Done:     func(_ []byte, err error) { stored <- err },
	}})
	eventually(t, "the first chunks are logged", func() bool { return a.state.Raft.Load().LastIndex() > before+2 })
	a.waiter(t, "BLPOP q 0").want("*2 $1 q $1 a")
	select {
	case err := <-stored:
		t.Errorf("the large value was stored first (%v)", err)
	default:
		must(t, <-stored)
	}
}

// A blocking command that does not fit into one entry still waits, and is served after the others.
func TestLargeWait(t *testing.T) { simulate(t, testLargeWait) }
func testLargeWait(t *testing.T) {
	a := newNode(t, "n1")
	a.run(t, "n1")
	call := "BLPOP " + strings.Repeat("k", 2<<20) + " q 0"
	canceled, large, small := a.waiter(t, call), a.waiter(t, call), a.waiter(t, "BLPOP q 0")
	canceled.cancel()
	canceled.want("canceled")
	a.write(t, "RPUSH q a")
	small.want("*2 $1 q $1 a")
	large.wantNone()
	a.write(t, "RPUSH q b")
	large.want("*2 $1 q $1 b")
}

// queue is a list that several clients push to and pop from while the leader changes.
type queue struct {
	t     *testing.T
	nodes []*testNode
	over  atomic.Bool

	mu      sync.Mutex
	pushed  map[string]bool // by value: whether the push was acknowledged
	popped  map[string]int
	unknown int // pops without a known outcome
}

// ask retries a command at the leader until it gets an outcome.
func (q *queue) ask(run func(tn *testNode) error) error {
	for i := 0; ; i++ {
		err := run(q.nodes[i%len(q.nodes)])
		var moved *api.NotLeaderError
		if errors.As(err, &moved) || errors.Is(err, api.ErrNoLeader) || errors.Is(err, api.ErrShutdown) {
			time.Sleep(time.Millisecond)
			continue
		}
		return err
	}
}

func (q *queue) push(value string) {
	err := q.ask(func(tn *testNode) error {
		_, err := tn.do(0, words("RPUSH q "+value))
		return err
	})
	q.mu.Lock()
	q.pushed[value] = err == nil
	q.mu.Unlock()
}

// pop blocks for an element, canceling after timeout.
func (q *queue) pop(timeout time.Duration) {
	err := q.ask(func(tn *testNode) error {
		done := make(chan error, 1)
		cancel := tn.Wait(api.Proposal{
			Proposal: entry.Proposal{Commands: []entry.Command{{Args: words("BLPOP q 0")}}}, Proto: 2,
			Done: func(reply []byte, err error) {
				if parts := strings.Split(string(reply), "\r\n"); len(parts) > 4 {
					q.mu.Lock()
					q.popped[parts[4]]++
					q.mu.Unlock()
				}
				done <- err
			},
		})
		defer time.AfterFunc(timeout, cancel).Stop()
		return <-done
	})
	if err != nil {
		q.mu.Lock()
		q.unknown++
		q.mu.Unlock()
	}
}

// Each element is delivered once or remains in the list, unless its consumer got an unknown
// outcome.
func TestQueueWhileTheLeaderChanges(t *testing.T) { simulate(t, testQueueWhileTheLeaderChanges) }
func testQueueWhileTheLeaderChanges(t *testing.T) {
	nodes := trio(t)
	q := &queue{t: t, nodes: slices.Clone(nodes), pushed: map[string]bool{}, popped: map[string]int{}}
	var work sync.WaitGroup
	for i := range 3 {
		work.Go(func() {
			for n := 0; !q.over.Load(); n++ {
				q.push(fmt.Sprintf("%d-%d", i, n))
			}
		})
	}
	for i := range 12 {
		work.Go(func() {
			for !q.over.Load() {
				q.pop(time.Duration(1+i*i) * time.Millisecond)
			}
		})
	}
	more := func(n int) {
		before := q.found()
		eventually(t, "more elements", func() bool { return q.found() > before+n })
	}
	for _, next := range []string{"n2", "n3", "n1", "n2"} {
		more(20)
		if err := nodes[0].Transfer(background(t), next); err != nil {
			t.Log(err) // as on a busy machine
		}
	}
	more(20)
	gone := leaderOf(t, nodes)
	gone.stop(t) // without transferring leadership
	more(20)
	q.over.Store(true)
	work.Wait()
	q.check(leaderOf(t, slices.DeleteFunc(nodes, func(tn *testNode) bool { return tn == gone })))
}

func (q *queue) found() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.popped)
}

func (q *queue) check(leader *testNode) {
	left := leader.read(q.t, "LRANGE q 0 -1")
	for i, part := range strings.Split(left, "\r\n") {
		if i > 0 && i%2 == 0 {
			q.popped[part]++
		}
	}
	lost := 0
	for value, acknowledged := range q.pushed {
		if q.popped[value] > 1 {
			q.t.Errorf("%s was delivered %d times", value, q.popped[value])
		}
		if acknowledged && q.popped[value] == 0 {
			lost++
		}
	}
	if lost > q.unknown {
		q.t.Errorf("%d elements are lost, but only %d pops have an unknown outcome", lost, q.unknown)
	}
	q.t.Logf("%d pushed, %d found, %d lost with %d unknown outcomes", len(q.pushed), len(q.popped), lost, q.unknown)
}
