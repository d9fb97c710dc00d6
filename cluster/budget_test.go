package cluster

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/system"
)

// outcomeOf is what Done received.
type outcomeOf struct {
	reply string
	err   error
}

// submitAll submits one proposal for each list of commands, and waits for their outcomes. GET is
// submitted as a read. A follower forwards the proposals.
func (tn *testNode) submitAll(lists ...[]string) []outcomeOf {
	outcomes, ps := make([]outcomeOf, len(lists)), make([]api.Proposal, len(lists))
	var done sync.WaitGroup
	done.Add(len(lists))
	for i, lines := range lists {
		ps[i] = api.Proposal{Proto: 2, Forward: !tn.reader.IsLeader(), Done: func(reply []byte, err error) {
			outcomes[i] = outcomeOf{string(reply), err}
			done.Done()
		}}
		for _, line := range lines {
			c := entry.Command{Args: words(line), Read: strings.HasPrefix(line, "GET")}
			if strings.HasPrefix(line, "EVAL") {
				c.Caller = &entry.Caller{Cost: 1} // the script was fast so far
			}
			ps[i].Commands = append(ps[i].Commands, c)
		}
	}
	tn.Submit(ps)
	done.Wait()
	return outcomes
}

// tinyBudgetTrio starts nodes whose entries end after one call of expensive.
func tinyBudgetTrio(t *testing.T) []*testNode {
	nodes := []*testNode{newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3")}
	for _, tn := range nodes {
		tn.entrySteps = 100
	}
	startTrio(t, nodes)
	return nodes
}

// expensive increments a key with a script that takes more than 100 steps.
func expensive(key string) string {
	return "EVAL ('x'):rep(20000):upper()return(redis.call('INCR',KEYS[1])) 1 " + key
}

// Pipelines that span many entries are applied once and in order, on the leader and through
// followers, while leadership moves. An error covers exactly the commands that were not applied.
func TestDeferredCommandsApplyOnceInOrder(t *testing.T) {
	simulate(t, testDeferredCommandsApplyOnceInOrder)
}

func testDeferredCommandsApplyOnceInOrder(t *testing.T) {
	nodes := tinyBudgetTrio(t)
	var partials atomic.Int64
	var stop atomic.Bool
	var clients sync.WaitGroup
	counts := make([]int, 2*len(nodes))
	for c := range counts {
		clients.Go(func() {
			rnd := rand.New(rand.NewPCG(uint64(c), 1))
			for !stop.Load() && !t.Failed() {
				if runPipeline(t, nodes[c%len(nodes)], rnd, fmt.Sprint("n", c), &counts[c]) {
					partials.Add(1)
				}
				time.Sleep(time.Millisecond)
			}
		})
	}
	for round := 0; round < 6 || partials.Load() == 0 && round < 100; round++ {
		time.Sleep(40 * time.Millisecond)
		leader := leaderOf(t, nodes)
		must(t, leader.Transfer(background(t), othersOf(nodes, leader)[0].cfg.NodeID))
	}
	stop.Store(true)
	clients.Wait()
	for _, tn := range nodes {
		for c, n := range counts {
			if got := tn.read(t, fmt.Sprint("GET n", c)); got != bulkOf(n) {
				t.Errorf("%s has %q for client %d, which was acknowledged %d increments", tn.cfg.NodeID, got, c, n)
			}
		}
	}
	if partials.Load() == 0 {
		t.Error("no proposal was interrupted between two entries")
	}
}

func bulkOf(n int) string {
	if n == 0 {
		return "$-1\r\n"
	}
	return fmt.Sprintf("$%d\r\n%d\r\n", len(fmt.Sprint(n)), n)
}

// runPipeline submits random increments and reads of a key, and checks the replies against its
// count. It reports whether a proposal was applied only in part.
func runPipeline(t *testing.T, tn *testNode, rnd *rand.Rand, key string, count *int) (interrupted bool) {
	lists := make([][]string, 1+rnd.IntN(3))
	for i := range lists {
		for range 1 + rnd.IntN(8) {
			lists[i] = append(lists[i], []string{expensive(key), "INCR " + key, "GET " + key}[rnd.IntN(3)])
		}
	}
	failed := false
	for i, got := range tn.submitAll(lists...) {
		applied, err := lists[i], got.err
		if partial, is := errors.AsType[*api.PartialError](err); is {
			applied, err, interrupted = applied[:partial.Applied], partial.Err, true
		} else if err != nil {
			applied = nil
		}
		want := ""
		for _, line := range applied {
			if strings.HasPrefix(line, "GET") {
				want += bulkOf(*count)
			} else {
				*count++
				want += fmt.Sprintf(":%d\r\n", *count)
			}
		}
		if got.reply != want || failed && len(applied) > 0 || errors.Is(err, api.ErrUnknownOutcome) {
			t.Errorf("%s: proposal %d of %q: got %q, %v; want %q", tn.cfg.NodeID, i, lists, got.reply, got.err, want)
		}
		failed = failed || err != nil
	}
	return interrupted
}

// A plain write does not wait for the slow scripts that were queued before it.
func TestWriteOvertakesSlowScripts(t *testing.T) { simulate(t, testWriteOvertakesSlowScripts) }

func testWriteOvertakesSlowScripts(t *testing.T) {
	leader := leaderOf(t, tinyBudgetTrio(t))
	const scripts = 99
	var clients sync.WaitGroup
	for range scripts {
		clients.Go(func() { leader.submitAll([]string{expensive("ran")}) })
	}
	time.Sleep(5 * entryTime)
	var ran int
	reply := leader.write(t, "INCRBY ran 0")
	if _, err := fmt.Sscanf(reply, ":%d", &ran); err != nil || ran > 10 {
		t.Errorf("the write ran after %q of %d scripts", reply, scripts)
	}
	clients.Wait()
	if got := leader.read(t, "GET ran"); got != bulkOf(scripts) {
		t.Errorf("got %q scripts, want %d", got, scripts)
	}
}

// One pipeline cannot take the keyspace past maxmemory by more than one command's growth.
func TestPipelineKeepsMaxMemory(t *testing.T) {
	for n, policy := range system.Policies {
		t.Run(policy, simulated(func(t *testing.T) {
			const limit, size, copies = 640_000, 80_000, 100
			tn := newNode(t, "n1")
			tn.evicting(limit)
			var peak atomic.Int64
			tn.onBatch = func() { task.StoreMax(&peak, tn.machine.Bytes()) }
			tn.run(t, "n1")
			tn.write(t, fmt.Sprint("SETBIT day ", 8*size, " 1"))
			must(t, tn.proposer.ProposeSystem(background(t), system.SettingsSet(system.Value{Name: system.MaxMemoryPolicy, N: int64(n)})))
			var lines []string
			for i := range copies {
				lines = append(lines, fmt.Sprintf("EVAL redis.call('SETRANGE',KEYS[1],%d,'x')redis.call('EXPIRE',KEYS[1],100) 1 away:%d", size, i))
				lines = append(lines, fmt.Sprintf("SETEX text:%d 100 %s", i, strings.Repeat("x", 2000)))
			}
			got := tn.submitAll(lines)[0]
			task.StoreMax(&peak, tn.machine.Bytes())
			if rejected := strings.Contains(got.reply, "OOM"); got.err != nil || rejected != (policy == system.NoEviction) {
				t.Errorf("got %.200q, %v", got.reply, got.err)
			}
			if peak.Load() > limit+size*11/10 {
				t.Errorf("the keyspace had %d bytes; maxmemory is %d, and a command adds %d", peak.Load(), limit, size)
			}
		}))
	}
}
