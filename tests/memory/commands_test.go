//go:build integration

package memory

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

func TestEveryCommandHasACall(t *testing.T) {
	called := map[string]bool{}
	for _, s := range readSections(t) {
		for _, c := range s.calls {
			for _, words := range c.commands {
				called[words[0]], called[strings.Join(words[:min(2, len(words))], " ")] = true, true
			}
		}
	}
	for _, c := range fsm.New().Specs() {
		if !called[c.Name] {
			t.Errorf("%s has no call in %s", c.Name, callsFile)
		}
		for _, sub := range c.Subcommands {
			if name := c.Name + " " + sub.Name; !called[name] && sub.Name != "HELP" {
				t.Errorf("%s has no call in %s", name, callsFile)
			}
		}
	}
}

// shortSections are the sections that TestEveryCommand runs outside the nightly tier.
var shortSections = []string{"hash", "list", "more arguments"}

// TestEveryCommand runs each data command on as much data as a node accepts, and with the largest count
// that it accepts. The nightly tier also fills the node partly, which leaves room for the largest results.
func TestEveryCommand(t *testing.T) {
	t.Parallel()
	limit := int64(proc.EnvInt(t, limitEnv, tier.Size(128, 192))) * mib
	sections := readSections(t)
	short := slices.DeleteFunc(slices.Clone(sections), func(s section) bool { return !slices.Contains(shortSections, s.name) })
	if len(short) != len(shortSections) {
		t.Fatalf("%s lacks one of the sections %q", callsFile, shortSections)
	}
	for _, s := range tier.Size(short, sections) {
		percents := tier.Size([]int64{100}, []int64{100, 30})
		if s.fill == "" {
			percents = []int64{0}
		}
		for _, percent := range percents {
			t.Run(fmt.Sprintf("%s/%d%%", s.name, percent), func(t *testing.T) {
				t.Parallel()
				node := proc.StartClusterOf(t, limitedNode(t, "node1", limit, "--enable-debug-command", "yes")).Leader()
				node.MustDo("FUNCTION", "LOAD", keysLibrary)
				if s.name == "search" {
					node.MustDo("FT.CREATE", "docs", "PREFIX", 1, "doc:", "SCHEMA", "n", "NUMERIC", "tag", "TAG",
						"v", "VECTOR", "FLAT", 6, "TYPE", "UINT8", "DIM", 1, "DISTANCE_METRIC", "L2")
					node.MustDo("FT.CONFIG", "SET", "TIMEOUT", 0)
				}
				r := &commandRun{t: t, node: node, section: s, limit: limit, target: limit * percent / 100}
				r.session = fmt.Sprint(node.MustDo("RAFT.SESSION", "EX", 3600))
				r.run()
			})
		}
	}
}

// A transaction must not delete a value that it has no memory to return.
func TestTransactionWithReplyTooLarge(t *testing.T) {
	t.Parallel()
	const size = 80 * mib
	node := proc.StartClusterOf(t, limitedNode(t, "node1", 192*mib)).Leader()
	node.MustDo("SETRANGE", "k", size-1, "x")
	proc.Eventually(t, proc.Timeout, "a measurement that includes the value", func() error {
		if used, capacity := memoryField(t, node, "memory_limit_used"), memoryField(t, node, "memory_capacity"); min(used, capacity) <= size {
			return fmt.Errorf("%d bytes are in use, and the capacity is %d", used, capacity)
		}
		return nil
	})
	for _, text := range []string{"MULTI ; GET k ; DEL k ; EXEC", "MULTI ; RENAME k out ; GET out ; DEL out ; EXEC"} {
		c := parseCall(text)
		if got := firstError(node.RESP, c.encode(0, 0, ""), len(c.commands)); !strings.HasPrefix(got, "EXECABORT") {
			t.Fatalf("%s: got error %q, want EXECABORT", text, got)
		}
		if got := node.MustDo("STRLEN", "k"); got != int64(size) {
			t.Fatalf("after %s: got length %v, want %d", text, got, size)
		}
	}
}

// The replies of pipelined writes are sent as they come, rather than held until the last one.
func TestPipelineWithLargeReplies(t *testing.T) {
	t.Parallel()
	const limit = 160 * mib
	node := proc.StartClusterOf(t, limitedNode(t, "node1", limit)).Leader()
	node.MustDo("SETRANGE", "k", 2*mib, "x")
	c := parseCall("GETEX k" + strings.Repeat(" ; GETEX k", 100))
	if got := firstError(node.RESP, c.encode(0, 0, ""), len(c.commands)); got != "" {
		t.Fatalf("got error %q", got)
	}
	if got := takePeak(t, node); got > limit {
		t.Errorf("the node took %d MiB of %d", got/mib, limit/mib)
	}
}

// A commandRun runs the calls of one section on one node.
type commandRun struct {
	section
	t             *testing.T
	node          *proc.Node
	limit, target int64 // of the process and of the data
	session       string

	elements int   // added so far
	filled   int64 // size of the data after the first fill
}

// A peak is a node's largest resident size during a call, without its binary.
type peak struct {
	bytes int64
	text  string
}

func (r *commandRun) run() {
	var worst peak
	for _, c := range r.calls {
		r.refill()
		takePeak(r.t, r.node)
		start, outcome := time.Now(), r.runLargest(c)
		p := peak{takePeak(r.t, r.node) - r.mappedFiles(), fmt.Sprintf("%s (%s, %.1f s)", c.text, outcome, time.Since(start).Seconds())}
		r.t.Logf("%4d MiB  %s", p.bytes/mib, p.text)
		if p.bytes > worst.bytes {
			worst = p
		}
		if p.bytes > r.limit+r.unlimitedBytes() {
			r.t.Errorf("%s took %d MiB of %d", p.text, p.bytes/mib, r.limit/mib)
		}
	}
	r.t.Logf("%d MiB of data; the highest peak is %d MiB, for %s", r.filled/mib, worst.bytes/mib, worst.text)
}

// mappedFiles returns the resident part of the binary, which the kernel can drop and other processes share.
func (r *commandRun) mappedFiles() (bytes int64) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", r.node.PID()))
	proc.Must(r.t, err)
	_, rest, _ := strings.Cut(string(text), "RssFile:")
	_, err = fmt.Sscan(rest, &bytes)
	proc.Must(r.t, err)
	return bytes << 10
}

// unlimitedBytes returns the part of the resident size that the limit does not cover: GOMEMLIMIT excludes
// what a node in a cgroup sets aside for the collector's lag.
func (r *commandRun) unlimitedBytes() int64 {
	if slices.Contains(r.node.Env, fmt.Sprint("GOMEMLIMIT=", r.limit)) {
		return 16*mib + r.limit/25
	}
	return 0
}

// refill adds elements until the data has reached its target, or the node is full.
func (r *commandRun) refill() {
	if r.fill == "" || r.filled > 0 && r.dataSize() > r.filled*9/10 {
		return
	}
	const batch, maxRefusals = 500, 20
	script := fmt.Sprintf(`local call = redis.call
for i = ARGV[1] + 0, ARGV[1] + %d - 1 do local m = i .. ARGV[2]; %s end
return 1`, batch, r.fill)
	for refusals := 0; refusals < maxRefusals && r.dataSize() < r.target; {
		switch _, err := r.node.Do("EVAL", script, 0, r.elements, padding); {
		case err == nil:
			r.elements += batch
		case isRefusal(err.Error()):
			refusals++
			time.Sleep(10 * time.Millisecond) // the capacity is an estimate until the next collection
		default:
			r.t.Fatal(err)
		}
	}
	r.filled = cmp.Or(r.filled, r.dataSize())
	if r.name == "search" { // on a busy machine, indexing takes longer than a query waits
		proc.Eventually(r.t, 5*proc.Timeout, "the index is current", func() error {
			_, err := r.node.Do("FT.SEARCH", "docs", "*", "LIMIT", 0, 0)
			return err
		})
	}
}

func (r *commandRun) dataSize() int64 { return memoryField(r.t, r.node, "used_memory_dataset") }

// runLargest runs c with decreasing counts until the node accepts it, and describes the result.
func (r *commandRun) runLargest(c call) string {
	const minCount = 500
	n := r.elements
	if r.fill == "" {
		n = int(r.limit / 320)
		if strings.Contains(c.text, "$n*") {
			n = tier.Size(100_000, 1_048_000) // a command has at most 2^20 arguments
		}
	}
	if r.name == "more arguments" {
		n = tier.Size(10_000, n)
	}
	for ; r.refused(c, n); n /= tier.Size(16, 2) {
		if n < minCount || !strings.Contains(c.text, "$n") && !strings.Contains(c.text, "$text") && !strings.Contains(c.text, "$zeros") {
			return "refused"
		}
	}
	return fmt.Sprint("n = ", n)
}

// refused runs c and reports whether every client was refused memory.
func (r *commandRun) refused(c call, n int) bool {
	request, failures := c.encode(n, r.elements, r.session), make([]string, c.clients)
	var clients sync.WaitGroup
	for i := range failures {
		clients.Go(func() { failures[i] = firstError(r.node.RESP, request, len(c.commands)) })
	}
	clients.Wait()
	if _, err := r.node.Do("DEL", "out"); err != nil {
		r.t.Fatalf("DEL after %s with n = %d: %v", c.text, n, err)
	}
	all := true
	for _, text := range failures {
		if all = all && isRefusal(text); text != "" && !isRefusal(text) && !c.mayFail {
			r.t.Errorf("%s with n = %d: %s", c.text, n, text)
		}
	}
	return all
}

// isRefusal reports whether an error comes from a limit on memory. A full node also disconnects the clients
// with the largest replies.
func isRefusal(text string) bool {
	signs := []string{
		"OOM ", "memory", "would be longer than", "would be larger than", "EMPTY would add more than",
		"Too many large commands", "invalid multibulk length", "EOF", "connection reset",
	}
	return slices.ContainsFunc(signs, func(s string) bool { return strings.Contains(text, s) })
}
