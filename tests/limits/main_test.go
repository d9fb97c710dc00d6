//go:build integration

package limits

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/attack"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/executable"
)

// fullEnv selects the large sizes.
const fullEnv = "RAFTKV_LIMITS"

// full reports whether the large sizes are selected.
func full() bool { return os.Getenv(fullEnv) == "full" }

// size returns long if the large sizes are selected, and short otherwise.
func size(short, long int) int {
	if full() {
		return long
	}
	return short
}

// parallelUnlessFull keeps the machine quiet for the limits on wall time.
func parallelUnlessFull(t *testing.T) {
	if !full() {
		t.Parallel()
	}
}

func TestMain(m *testing.M) {
	code := proc.Main(m)
	table.Print()
	os.Exit(code)
}

// target is a cluster under attack.
type target struct {
	*proc.Cluster
	leader *proc.Node
	term   int64
	timed  bool // enforce wall-time limits
}

// start starts three nodes, and targets their leader. binary may be empty. A timed target has the default timeouts.
func start(t *testing.T, binary string, timed bool) *target {
	t.Helper()
	var nodes []*proc.Node
	for i := range 3 {
		n := proc.NewNode(t, fmt.Sprint("node", i+1))
		if n.Binary = binary; timed {
			n.Flags = append(n.Flags, proc.ShortTimeouts...)
		}
		nodes = append(nodes, n)
	}
	c := proc.StartClusterOf(t, nodes...)
	leader := c.Leader()
	status, err := leader.Status()
	proc.Must(t, err)
	return &target{c, leader, status.Term, timed}
}

// bounds are the limits during an attack.
type bounds struct {
	memory int           // permitted memory growth, in MiB
	p99    time.Duration // bystander latency
	reads  bool          // the bystander only reads, because writes are refused
}

// defaultBounds applies to low-volume attacks.
var defaultBounds = bounds{memory: 96, p99: time.Second}

// atMost returns defaultBounds with a different memory limit.
func atMost(memory int) bounds {
	b := defaultBounds
	b.memory = memory
	return b
}

// attack runs fn alongside a bystander, then checks the bounds and that the leader is unchanged. fn
// returns descriptions of the attack and of the node's response.
func (tg *target) attack(t *testing.T, name string, b bounds, fn func(t *testing.T) (tried, did string)) {
	t.Run(name, func(t *testing.T) {
		before := resident(tg.leader)
		if before == 0 {
			t.Fatal("cannot read process memory usage on this system")
		}
		other := attack.StartBystander(t, dial(t, tg.leader.RESP), attack.Load{OnlyReads: b.reads, Dense: tg.timed})
		memory := tg.watchMemory(t)
		if tg.timed {
			other.AtLeast(t, 400) // collect enough samples even if the attack is short
		}
		tried, did := fn(t)
		other.AtLeast(t, other.Replies()+20) // meanwhile the node reads what fn has sent
		peak := memory()
		other.Stop()
		waits := other.Latencies()
		p99 := waits[len(waits)*99/100]
		grown := (peak - before) >> 20
		leader := tg.Leader()
		status, err := leader.Status()
		if err != nil || leader != tg.leader || status.Term != tg.term {
			t.Errorf("%s led in term %d; now %s does in term %d (%v)", tg.leader.ID, tg.term, leader.ID, status.Term, err)
		}
		if grown > b.memory {
			t.Errorf("the node took %d MiB more, at most %d are allowed", grown, b.memory)
		}
		if tg.timed && p99 > b.p99 {
			t.Errorf("bystander p99 = %s, want at most %s", p99, b.p99)
		}
		addRow(name, tried, did, fmt.Sprintf("%d → %d MiB", before>>20, peak>>20), waits)
	})
}

// resident returns n's resident memory in bytes, or 0 if unknown.
func resident(n *proc.Node) int {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", n.PID()))
	fields := strings.Fields(string(text))
	if err != nil || len(fields) < 2 {
		return 0
	}
	pages, _ := strconv.Atoi(fields[1])
	return pages * os.Getpagesize()
}

// watchMemory samples the node's memory until peak is called.
func (tg *target) watchMemory(t *testing.T) (peak func() int) {
	highest := resident(tg.leader)
	ending, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for {
			select {
			case <-ending:
				return
			case <-time.After(10 * time.Millisecond):
				highest = max(highest, resident(tg.leader))
			}
		}
	}()
	end := sync.OnceFunc(func() {
		close(ending)
		<-ended
	})
	t.Cleanup(end)
	return func() int {
		end()
		return highest
	}
}

// logged counts the occurrences of text in n's log.
func logged(t *testing.T, n *proc.Node, text string) int {
	t.Helper()
	log, err := os.ReadFile(n.LogPath)
	proc.Must(t, err)
	return strings.Count(string(log), text)
}

// wrapper returns a launcher that runs raftkv with a file descriptor limit that even root cannot
// raise.
func wrapper(t *testing.T, descriptors int) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "raftkv")
	run := proc.Build(t)
	if os.Getuid() == 0 {
		if _, err := exec.LookPath("setpriv"); err != nil {
			t.Fatalf("%v: run make deps", err)
		}
		run = "setpriv --bounding-set=-sys_resource " + run
	}
	script := fmt.Sprintf("#!/bin/sh\nulimit -n %d || exit 1\nexec %s \"$@\"\n", descriptors, run)
	proc.Must(t, executable.Write(path, script))
	return path
}

// table is printed at the end.
var table = attack.Table{
	Above: "The waits are another client's, a SET and a GET in turn. Leadership moved in none of those that passed.",
	Head:  []string{"limit", "tried", "what the node did", "its memory", "p50", "p99", "max"},
}

// addRow records an attack in the table.
func addRow(name, tried, did, memory string, waits []time.Duration) {
	at := func(percent int) string {
		return waits[min(len(waits)-1, len(waits)*percent/100)].Round(10 * time.Microsecond).String()
	}
	table.Add(name, tried, did, memory, at(50), at(99), at(100))
}
