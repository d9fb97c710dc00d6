package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/batch"
	"github.com/raftkv/raftkv/cluster/internal/snapshot"
	"github.com/raftkv/raftkv/cluster/internal/write"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// text returns n bytes that depend only on n and seed.
func text(seed uint64, n int) []byte {
	var key [32]byte
	key[0], key[1], key[2] = byte(seed), byte(seed>>8), byte(seed>>16)
	b := make([]byte, n)
	_, _ = rand.NewChaCha8(key).Read(b)
	return b
}

// bulk returns the reply with b as a bulk string.
func bulk(b []byte) string { return fmt.Sprintf("$%d\r\n%s\r\n", len(b), b) }

// sameState waits until all nodes have applied the same entries, and compares their states.
func sameState(t *testing.T, nodes []*testNode) {
	t.Helper()
	leader := leaderOf(t, nodes)
	leader.write(t, "SET last write")
	at := leader.machine.Applied()
	var digests [][32]byte
	for _, tn := range nodes {
		eventually(t, tn.cfg.NodeID+" has caught up", func() bool { return tn.machine.Applied() == at })
		digests = append(digests, tn.machine.Digest())
	}
	for i, d := range digests {
		if d != digests[0] {
			t.Errorf("%s has another state than %s", nodes[i].cfg.NodeID, nodes[0].cfg.NodeID)
		}
	}
}

// Values of all sizes around the limits are stored, and other clients are served meanwhile.
func TestLargeCommands(t *testing.T) { simulate(t, testLargeCommands) }
func testLargeCommands(t *testing.T) {
	nodes := slowDiskTrio(t)
	var small sync.WaitGroup
	stop, wrote := make(chan struct{}), 0
	small.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
				nodes[0].write(t, fmt.Sprintf("SET small %d", wrote))
				wrote++
			}
		}
	})
	var large sync.WaitGroup
	sizes := []int{batch.MaxUnchunked - 30, batch.MaxUnchunked, batch.MaxUnchunked + 1, batch.MaxUnchunked + write.KeyAllowance, write.ChunkSize * 5, write.MaxCommand}
	for i, size := range append(sizes, tier.Size(nil, []int{write.MaxCommand - 1, 2*write.MaxCommand + 7})...) {
		large.Go(func() {
			key := fmt.Appendf(nil, "k%d", i)
			want := text(uint64(i), size)
			if reply, err := nodes[0].do(0, [][]byte{[]byte("SET"), key, want}); err != nil || string(reply) != "+OK\r\n" {
				t.Errorf("SET of %d bytes: %q, %v", size, reply, err)
			}
			if got := nodes[1].read(t, "GET "+string(key)); got != bulk(want) {
				t.Errorf("another value came back than that of %d bytes", size)
			}
		})
	}
	large.Wait()
	close(stop)
	small.Wait()
	if wrote < 20 {
		t.Errorf("another client had %d SETs done meanwhile", wrote)
	}
	sameState(t, nodes)
}

func TestValueOfOneMebibyteTakesOneEntry(t *testing.T) {
	simulate(t, testValueOfOneMebibyteTakesOneEntry)
}
func testValueOfOneMebibyteTakesOneEntry(t *testing.T) {
	a := trio(t)[0]
	for range 3 { // the cluster may log something of its own
		before := a.machine.Applied().Index
		if _, err := a.do(0, [][]byte{[]byte("SET"), []byte("k"), text(1, 1<<20)}); err != nil {
			t.Fatal(err)
		}
		if a.machine.Applied().Index == before+1 {
			return
		}
	}
	t.Error("it took more than one")
}

// A transaction's reads run, and its watches are checked, when its last chunk is applied.
func TestLargeTransaction(t *testing.T) { simulate(t, testLargeTransaction) }
func testLargeTransaction(t *testing.T) {
	nodes := trio(t)
	a := nodes[0]
	a.write(t, "SET n 1")
	version := a.machine.Versions(0, words("n"))[0]
	exec := func() string {
		t.Helper()
		p := entry.Proposal{Atomic: true, Watches: []entry.Watch{{Key: []byte("n"), Version: version}}}
		p.Commands = []entry.Command{
			{Args: words("INCR n")}, {Args: words("GET n"), Read: true},
			{Args: [][]byte{[]byte("SET"), []byte("k"), text(1, 3<<20)}},
			{Args: words("STRLEN k"), Read: true}, {Args: words("APPEND k x")},
		}
		answer := make(chan string, 1)
		a.Submit([]api.Proposal{{Proposal: p, Proto: 2, Done: func(b []byte, err error) {
			answer <- fmt.Sprintf("%s%v", b, err)
		}}})
		return <-answer
	}
	if got := exec(); got != "*5\r\n:2\r\n$1\r\n2\r\n+OK\r\n:3145728\r\n:3145729\r\n<nil>" {
		t.Errorf("EXEC = %q", got)
	}
	if got := exec(); got != "*-1\r\n<nil>" {
		t.Errorf("EXEC with a changed key = %q", got)
	}
	sameState(t, nodes)
}

// Across failovers between chunks, a value is stored completely or not at all, and acknowledged
// values survive. All replicas agree, including those restored from a snapshot taken between
// chunks.
func TestChunksAndFailovers(t *testing.T) { simulate(t, testChunksAndFailovers) }
func testChunksAndFailovers(t *testing.T) {
	const writers = 3
	rounds := tier.Size(2, 6)
	nodes := slowDiskTrio(t)
	for _, tn := range nodes {
		tn.snapshotPolicy = &snapshot.Policy{}
	}
	var (
		work  sync.WaitGroup
		stop  = make(chan struct{})
		ends  atomic.Int64 // completed commands, including unknown outcomes
		acked atomic.Int64 // bit w is set once writer w has had a value acknowledged
		swap  sync.RWMutex // held while a node in nodes is being restarted
	)
	at := func(i int) *testNode {
		swap.RLock()
		defer swap.RUnlock()
		return nodes[i]
	}
	type outcome struct {
		seed    uint64
		size    int
		certain bool
	}
	written := make([][]outcome, writers)
	for w := range writers {
		work.Go(func() {
			rnd := rand.New(rand.NewPCG(uint64(w), 7))
			for seed := uint64(1); ; seed++ {
				size := batch.MaxUnchunked + rnd.IntN(tier.Size(3<<20, 8<<20))
				value := text(seed<<4+uint64(w), size)
				for {
					select {
					case <-stop:
						return
					default:
					}
					_, err := at(rnd.IntN(3)).do(0, [][]byte{[]byte("SET"), fmt.Appendf(nil, "w%d", w), value})
					if err == nil {
						acked.Or(1 << w)
					}
					if errors.Is(err, api.ErrUnknownOutcome) || err == nil {
						written[w] = append(written[w], outcome{seed<<4 + uint64(w), size, err == nil})
						ends.Add(1)
						break
					}
					time.Sleep(time.Millisecond)
				}
			}
		})
	}
	for round := range rounds {
		seen := ends.Load()
		eventually(t, "a value is stored", func() bool { return ends.Load() > seen })
		leader := leaderOf(t, nodes)
		eventually(t, "a proposal is under way", func() bool {
			_, some := leader.machine.PendingChunks()
			return some
		})
		for _, tn := range nodes {
			if tn != leader {
				_ = tn.Snapshot(background(t))
				break
			}
		}
		id := leader.cfg.NodeID
		if round%2 == 0 {
			_ = leader.Transfer(background(t), "")
			continue
		}
		leader.stop(t)
		restarted := &testNode{dir: leader.dir, addr: leader.addr, wall: leader.wall, wait: leader.wait, snapshotPolicy: leader.snapshotPolicy, diskLatency: leader.diskLatency}
		restarted.run(t, id)
		swap.Lock()
		nodes[slices.Index(nodes, leader)] = restarted
		swap.Unlock()
	}
	eventually(t, "each writer has stored a value", func() bool { return acked.Load() == 1<<writers-1 })
	close(stop)
	work.Wait()
	sameState(t, nodes)
	leader := leaderOf(t, nodes)
	for w, list := range written {
		got, ok := leader.read(t, fmt.Sprintf("GET w%d", w)), false
		for i := len(list) - 1; i >= 0 && !ok; i-- {
			ok = got == bulk(text(list[i].seed, list[i].size))
			if list[i].certain {
				break
			}
		}
		if !ok {
			t.Errorf("writer %d: after %d values the last one is not there whole (%d bytes are)", w, len(list), len(got))
		}
		t.Logf("writer %d stored %d values", w, len(list))
	}
}

// The old size limit applies below the cluster version that introduced chunking.
func TestLargeCommandsNeedTheVersion(t *testing.T) { simulate(t, testLargeCommandsNeedTheVersion) }
func testLargeCommandsNeedTheVersion(t *testing.T) {
	a := newNode(t, "n1")
	a.maxVersion = feature.Chunks - 1
	a.run(t, "n1")
	set := func(n int) error {
		_, err := a.do(0, [][]byte{[]byte("SET"), []byte("k"), bytes.Repeat([]byte("x"), n)})
		return err
	}
	if err := set(write.MaxCommand); !errors.Is(err, api.ErrTooLarge) {
		t.Errorf("a value of %d bytes: %v, want ErrTooLarge", write.MaxCommand, err)
	}
	if err := set(write.MaxCommand - 100); err != nil {
		t.Errorf("a value of %d bytes: %v", write.MaxCommand-100, err)
	}
}
