//go:build integration && nightly

package programs

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

const (
	// backlogTimes is the size of the jobs' payloads, as a multiple of a node's memory limit.
	backlogTimes = 5
	// backlogTimeout bounds each step that handles the whole queue.
	backlogTimeout = 20 * time.Minute
)

// BullMQ keeps a hash for each job, a list of the waiting jobs and a stream of events. Its hash tag puts them into one
// slot, so a cluster client drains the queue at the slot's new owner.
func TestBullMQBacklogExceedsMemory(t *testing.T) {
	b := newBacklog(t, "{bull}:backlog:wait", backlogSize{limitMiB: 192, jobBytes: 32 << 10})
	b.env = append(b.env, "CLUSTER=1")
	b.fill("node", "bullmq_backlog.js", "add")
	b.moveToNewGroup()
	b.drain("node", "bullmq_backlog.js", "work")
	b.await("BullMQ records every job as completed", func() error {
		if got := b.owner.Leader().MustDo("ZCARD", "{bull}:backlog:completed"); got != b.queued {
			return fmt.Errorf("got %d, want %d", got, b.queued)
		}
		return nil
	})
}

// Sidekiq keeps all jobs in one list. It does not work with several groups, so the list moves to a second group and back
// before the worker starts.
func TestSidekiqBacklogExceedsMemory(t *testing.T) {
	b := newBacklog(t, "queue:default", backlogSize{limitMiB: 128, jobBytes: 4 << 10}, "--follower-mode", "forward")
	b.fill("ruby", "-r", "./sidekiq_backlog.rb", "-e", "add")
	b.moveToNewGroup()
	b.removeNewGroup()
	b.drain("sidekiq", "-r", "./sidekiq_backlog.rb", "-c", "50")
}

// A backlog is a job queue on nodes that have data tiering and a hard memory limit.
//
// The producer numbers its jobs from 0, and prints "added COUNT" after each acknowledged batch. The worker prints
// "ran NUMBER" or "damaged NUMBER" for each job. These records are outside the cluster, so they cannot be lost with a job.
type backlog struct {
	t        *testing.T
	list     string // the key of the list of waiting jobs
	limit    int64  // each node's memory limit
	jobBytes int64  // the size of each job's payload
	flags    []string
	env      []string // for the producer and the worker

	nodes       []*limitedNode // of all groups
	home, owner *proc.Cluster  // owner is the group that has the list
	groups      *proc.Sharded  // nil until the first move

	acknowledged int64
	queued       int64 // also counts jobs whose acknowledgment was lost
	stepStart    time.Time
}

// A backlogSize holds a test's default sizes, which the environment can override.
type backlogSize struct{ limitMiB, jobBytes int }

func newBacklog(t *testing.T, list string, size backlogSize, flags ...string) *backlog {
	b := &backlog{
		t: t, list: list,
		limit:    int64(proc.EnvInt(t, "RAFTKV_TEST_LIMIT_MB", size.limitMiB)) << 20,
		jobBytes: int64(proc.EnvInt(t, "RAFTKV_TEST_JOB_BYTES", size.jobBytes)),
		flags:    append(flags, "--data-tiering", "yes"),
	}
	b.env = []string{fmt.Sprint("JOB_BYTES=", b.jobBytes)}
	b.home = b.startGroup("home")
	b.owner, b.stepStart = b.home, time.Now()
	t.Logf("the limit is %d MiB, and each job has a payload of %d bytes", b.limit>>20, b.jobBytes)
	return b
}

func (b *backlog) startGroup(name string, flags ...string) *proc.Cluster {
	var nodes []*proc.Node
	for i := range 3 {
		n := newLimitedNode(b.t, fmt.Sprint(name, "-", i+1), b.limit, slices.Concat(b.flags, flags)...)
		b.nodes, nodes = append(b.nodes, n), append(nodes, n.Node)
	}
	return proc.StartClusterOf(b.t, nodes...)
}

// fill runs the producer until the queue has its full size. It then kills the leader while the producer keeps writing.
func (b *backlog) fill(command ...string) {
	producer := worker(b.t, b.program(command))
	b.awaitAcknowledged(producer, backlogTimes*b.limit/b.jobBytes+1)
	b.endStep("fill")

	const jobsAfterFailover = 1000
	old := b.home.Leader()
	old.Kill()
	b.home.Leader()
	old.Start()
	b.awaitAcknowledged(producer, b.lastAcknowledged(producer)+jobsAfterFailover)
	producer.KillProcess()
	b.acknowledged = b.lastAcknowledged(producer)
	b.checkSize()
	b.endStep("failover")
	b.logErrors(producer)
}

// awaitAcknowledged waits until the producer has added count jobs. The producer retries after errors, but a queue that
// fits on the disks must never get OOM.
func (b *backlog) awaitAcknowledged(producer *proc.Process, count int64) {
	b.await("the producer adds its jobs", func() error {
		proc.Must(b.t, producer.Exited())
		got := b.lastAcknowledged(producer)
		if producer.Logged("error ", "OOM ") == nil {
			b.t.Fatalf("the producer got OOM after %d of %d jobs:\n%s", got, count, b.home.Leader().MustDo("INFO", "memory"))
		}
		if got < count {
			return fmt.Errorf("%d of %d are acknowledged", got, count)
		}
		return nil
	})
}

func (b *backlog) lastAcknowledged(producer *proc.Process) int64 {
	return slices.Max(append(b.printedNumbers(producer, "added "), 0))
}

// moveToNewGroup adds the group g2, and moves the list's slot there.
func (b *backlog) moveToNewGroup() {
	b.groups = proc.ShardedOf(b.t, b.home)
	b.owner = b.startGroup("g2", "--group", "g2")
	b.groups.Admin("RAFT.GROUP", "ADD", "g2", b.owner.Nodes[0].Raft)
	b.pinSlot("g2")
	b.awaitBalanced()
	b.checkSize()
	b.endStep("move")
}

// removeNewGroup moves all slots back to the home group, and allows commands to mix slots again.
func (b *backlog) removeNewGroup() {
	b.pinSlot("home")
	b.groups.Admin("RAFT.GROUP", "REMOVE", "g2")
	b.awaitBalanced()
	b.groups.Admin("CONFIG", "SET", "cross-slot", "allow")
	b.owner = b.home
	b.checkSize()
	b.endStep("move back")
}

func (b *backlog) pinSlot(group string) {
	slot := resp.Slot(b.list)
	b.groups.Admin("RAFT.GROUP", "MOVE", slot, slot, group)
}

func (b *backlog) awaitBalanced() {
	b.await("the slots move", func() error {
		groups, err := b.home.Leader().Groups()
		if err != nil {
			return err
		}
		return proc.Balanced(groups)
	})
}

// drain runs the worker until the queue is empty, and checks that every acknowledged job has run with its payload.
func (b *backlog) drain(command ...string) {
	b.queued = b.length()
	w := worker(b.t, b.program(command))
	b.await("the worker empties the queue", func() error {
		proc.Must(b.t, w.Exited())
		if left := b.length(); left > 0 {
			return fmt.Errorf("%d jobs are left", left)
		}
		return nil
	})
	var ran []int64
	proc.Eventually(b.t, proc.Timeout, "the last jobs run", func() error {
		if damaged := b.printedNumbers(w, "damaged "); len(damaged) > 0 {
			b.t.Fatalf("%d jobs had a wrong payload, first job %d", len(damaged), damaged[0])
		}
		if ran = b.printedNumbers(w, "ran "); int64(len(ran)) != b.queued {
			return fmt.Errorf("%d jobs ran, but the queue had %d", len(ran), b.queued)
		}
		return nil
	})
	slices.Sort(ran)
	ran = slices.Compact(ran)
	for number := range b.acknowledged {
		if _, found := slices.BinarySearch(ran, number); !found {
			b.t.Fatalf("job %d was acknowledged, but never ran", number)
		}
	}
	b.endStep("drain")
	b.logErrors(w)
	b.t.Logf("%d jobs were acknowledged, with %d MiB of payloads; %d ran, of which %d were repeats",
		b.acknowledged, b.acknowledged*b.jobBytes>>20, b.queued, b.queued-int64(len(ran)))
}

// program returns a command that connects to a follower of the home group, or to all its nodes.
func (b *backlog) program(command []string) *exec.Cmd {
	cmd := programAt(b.home.Follower().RESP, b.home.Addrs(), command[0], command[1:]...)
	cmd.Env = append(cmd.Env, b.env...)
	return cmd
}

// length returns the number of waiting jobs.
func (b *backlog) length() int64 { return b.owner.Leader().MustDo("LLEN", b.list).(int64) }

// checkSize checks that each node of the owner holds the full queue, which must be mostly on disk.
func (b *backlog) checkSize() {
	if got := b.length(); got < b.acknowledged {
		b.t.Fatalf("the queue has %d jobs, but %d were acknowledged", got, b.acknowledged)
	}
	for _, n := range b.owner.Nodes {
		b.owner.WaitCaughtUp(n)
		data, cold := memoryField(b.t, n, "used_memory_dataset"), memoryField(b.t, n, "cold_data")
		if data < backlogTimes*b.limit || cold < data-b.limit {
			b.t.Fatalf("%s has %d MiB of data, of which %d MiB are cold; its limit is %d MiB", n.ID, data>>20, cold>>20, b.limit>>20)
		}
	}
}

// await waits until check succeeds. It fails at once if a node exits.
func (b *backlog) await(what string, check func() error) {
	b.t.Helper()
	proc.Eventually(b.t, backlogTimeout, what, func() error {
		time.Sleep(200 * time.Millisecond) // frequent polling would take CPU time from the nodes
		b.checkNodes()
		return check()
	})
}

func (b *backlog) checkNodes() {
	b.t.Helper()
	for _, n := range b.nodes {
		proc.Must(b.t, n.check())
	}
}

// endStep logs a step's duration, the data at the owner's leader, and each node's peak memory during the step.
func (b *backlog) endStep(name string) {
	b.t.Helper()
	b.checkNodes()
	var peaks []int64
	for _, n := range b.nodes {
		peaks = append(peaks, n.takePeak(b.t)>>20)
	}
	mib := func(field string) int64 { return memoryField(b.t, b.owner.Leader(), field) >> 20 }
	b.t.Logf("%-9s %6.1f s; in MiB: data %d, cold %d, pinned %d, peak RSS %d", name, time.Since(b.stepStart).Seconds(),
		mib("used_memory_dataset"), mib("cold_data"), mib("cold_pinned_data"), peaks)
	b.stepStart = time.Now()
}

func (b *backlog) logErrors(p *proc.Process) {
	if errs := b.printed(p, "error "); len(errs) > 0 {
		b.t.Logf("%s reported %d errors, first: %s", p.Name, len(errs), errs[0])
	}
}

// printed returns the rest of each complete line of p's output that starts with prefix.
func (b *backlog) printed(p *proc.Process, prefix string) (rests []string) {
	text, err := os.ReadFile(p.LogPath)
	proc.Must(b.t, err)
	for line := range strings.Lines(string(text)) {
		if rest, found := strings.CutPrefix(line, prefix); found && strings.HasSuffix(rest, "\n") {
			rests = append(rests, strings.TrimSpace(rest))
		}
	}
	return rests
}

func (b *backlog) printedNumbers(p *proc.Process, prefix string) (numbers []int64) {
	for _, text := range b.printed(p, prefix) {
		number, err := strconv.ParseInt(text, 10, 64)
		proc.Must(b.t, err)
		numbers = append(numbers, number)
	}
	return numbers
}
