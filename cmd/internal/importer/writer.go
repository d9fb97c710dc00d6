package importer

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

const (
	// stepSize is the target size in bytes of a step, a batch of commands sent in one RAFT.IMPORT
	// call. With the command that fills it, a step stays below the 256 KiB from which a leader gives a
	// proposal its own log entry, so consecutive steps share an entry and a sync.
	stepSize = 120 << 10
	// stepCapacity leaves space for the command that fills a step.
	stepCapacity = stepSize + stepSize/8
	// Limits on the calls awaiting a reply: the steps of two entries. The most recent call may exceed
	// maxInFlightBytes.
	maxInFlight      = 16
	maxInFlightBytes = 8 << 20
	// retryTimeout is how long to keep retrying a cluster that is unreachable or has no quorum.
	retryTimeout = 5 * time.Minute
	// oomTimeout is how long to keep retrying after OOM. A node that is short of memory because of a
	// snapshot or a slow client frees it within ten seconds.
	oomTimeout = 12 * time.Second
	// A call times out after callTimeout plus timeoutPerMiB for each MiB in flight.
	callTimeout, timeoutPerMiB = 10 * time.Second, time.Second
	retryInterval              = 100 * time.Millisecond
)

// maxStepSize is the largest step that a cluster accepts, equal to a node's maximum argument
// length. It is a variable for testing.
var maxStepSize = 512 << 20

// writer sends the steps of one import to one group. It retains each step until the reply arrives and
// resends it after reconnecting, which is safe because the cluster deduplicates steps. A writer is not
// safe for concurrent use.
type writer struct {
	ctx   context.Context
	to    Destination
	out   *reporter
	name  string
	group string // empty unless the cluster is sharded

	owner        string
	link         link // nil while disconnected
	step         uint64
	nextCommands []byte     // encoded commands of the next step
	calls        [][][]byte // calls awaiting a reply
	size         int        // total bytes in calls
	reply        resp.Value // the most recent reply
	spare        []byte     // an empty buffer of stepCapacity, or nil
	onStep       func()     // optional; called after each reply

	nextAtomic bool   // the next step contains a transaction
	version    uint64 // of the group; set by open

	// clearFirst, if set, selects keys to delete just before the next step. Deferring the deletion
	// leaves the cluster unchanged if the source fails early.
	clearFirst *scope
}

// newWriter connects to the destination, without retrying. The caller sets the owner.
func newWriter(ctx context.Context, to Destination, out *reporter, name string) (*writer, error) {
	l, err := to.connect(ctx)
	return &writer{ctx: ctx, to: to, out: out, name: name, link: l}, err
}

// disconnect closes the connection but leaves the import open.
func (w *writer) disconnect() {
	if w.link != nil {
		w.link.Close()
		w.link = nil
	}
}

// do runs a RAFT.IMPORT subcommand after all pending steps. It may be retried, so it must be
// idempotent.
func (w *writer) do(words ...string) (resp.Value, error) {
	err := w.call(client.Args(words...), 0)
	return w.reply, err
}

// open starts the import or takes it over. force permits a non-empty cluster.
func (w *writer) open(mode system.ImportMode, force bool) error {
	words := []string{"OPEN", w.name, w.owner, system.ImportModes[mode]}
	if force {
		words = append(words, "FORCE")
	}
	reply, err := w.do(words...)
	w.version = versionOf(reply)
	if client.Code(err) == "NOTEMPTY" {
		return fmt.Errorf("the cluster has keys, functions or search indexes, which this import would delete: use --flush to allow this")
	}
	return err
}

// versionOf returns the cluster version according to a reply to OPEN. Below feature.AtomicLimits, it is an upper bound.
func versionOf(opened resp.Value) uint64 {
	switch version := intField(opened, "version"); {
	case version > 0:
		return uint64(version)
	case intField(opened, "atomic") == 1:
		return feature.ImportVersion - 1
	}
	return feature.AtomicLimits - 1
}

// exclusiveImports returns the names of the open imports that block writes to the group.
func (w *writer) exclusiveImports() (names []string, err error) {
	list, err := w.do("LIST")
	for _, entry := range list.Elems {
		if err == nil && stringField(entry, "mode") != system.ImportModes[system.SharedImport] {
			names = append(names, stringField(entry, "name"))
		}
	}
	return names, err
}

// closeImport closes an import unless it has another owner.
func (w *writer) closeImport(name, owner string) error {
	_, err := w.do("CLOSE", name, owner)
	return err
}

// forceClose closes the named imports regardless of their owners.
func (w *writer) forceClose(names []string) error {
	for _, name := range names {
		if _, err := w.do("CLOSE", name); err != nil {
			return err
		}
	}
	return nil
}

func (w *writer) hasSentStep() bool { return w.step > 0 }

// position returns the position of the last acknowledged step.
func (w *writer) position() string { return stringField(w.reply, "position") }

// add appends a command to the next step.
func (w *writer) add(c importstep.Command) {
	if w.nextCommands == nil {
		w.nextCommands = make([]byte, 0, 1<<10)
	}
	w.nextCommands = importstep.Append(w.nextCommands, c)
}

// addReplayed is add for a command from the source's log, which may be part of a transaction.
func (w *writer) addReplayed(c importstep.Command, inMulti bool) {
	w.add(c)
	w.nextAtomic = w.nextAtomic || inMulti
}

func (w *writer) full() bool { return len(w.nextCommands) >= stepSize }

// put adds a command and sends the step once it is full. It is for commands that need no
// transaction boundaries or resume position. A large value gets its own step, so that nodes need
// not copy it.
func (w *writer) put(c importstep.Command) error {
	if argsSize(c.Args) > stepSize && len(w.nextCommands) > 0 {
		if err := w.commit(""); err != nil {
			return err
		}
	}
	if w.add(c); w.full() {
		return w.commit("")
	}
	return nil
}

// commit sends the next step. position is the source position after the step's commands.
func (w *writer) commit(position string) error {
	if s := w.clearFirst; s != nil {
		w.clearFirst = nil
		if err := w.clear(*s); err != nil {
			return err
		}
	}
	b := w.nextCommands
	if w.nextCommands = nil; len(b) >= stepSize { // more full steps are likely
		if w.nextCommands, w.spare = w.spare, nil; w.nextCommands == nil {
			w.nextCommands = make([]byte, 0, stepCapacity)
		}
	}
	if w.nextAtomic && w.version >= feature.AtomicLimits {
		b = importstep.Atomic(b)
	}
	w.nextAtomic = false
	if _, local := w.to.(Local); !local && len(b) > maxStepSize {
		return fmt.Errorf("a transaction from the source exceeds %d MB", maxStepSize>>20)
	}
	return w.call(append(w.nextStep("RUN", position), b), maxInFlight)
}

func (w *writer) nextStep(sub, position string) [][]byte {
	w.step++
	return client.Args(sub, w.name, w.owner, strconv.FormatUint(w.step, 10), position)
}

// scope selects a subset of the keyspace.
type scope struct {
	databases importstep.Databases
	slots     []slotRange
	prefix    string
}

// slotsPerClear is how many slots one step clears when keys must be deleted one by one. With ten
// million keys, that is about 5,000 keys per step.
const slotsPerClear = 8

// maxClearsInFlight replaces maxInFlight for such steps, which take longer to apply than others.
const maxClearsInFlight = 8

// clear deletes the keys in s and resets the import's position.
func (w *writer) clear(s scope) error {
	atOnce := slotsPerClear
	if slices.Equal(s.slots, allSlots) && s.prefix == "" {
		atOnce = resp.Slots
	}
	for _, r := range s.slots {
		for first := r.first; first <= r.last; first += atOnce {
			what := client.Args(fmt.Sprint(s.databases), strconv.Itoa(first), strconv.Itoa(min(r.last, first+atOnce-1)), s.prefix)
			if err := w.call(append(w.nextStep("CLEAR", ""), what...), maxClearsInFlight); err != nil {
				return err
			}
		}
	}
	return nil
}

// flush sends the pending step, waits for all steps, and returns the number of failed commands.
func (w *writer) flush() (int64, error) {
	err := w.commit("")
	if err == nil {
		err = w.sync()
	}
	return intField(w.reply, "failed"), err
}

// sync waits until all steps are applied.
func (w *writer) sync() error { return w.await(0) }

// call sends a RAFT.IMPORT call, then waits until at most limit calls are in flight.
func (w *writer) call(args [][]byte, limit int) error {
	args = append([][]byte{[]byte("RAFT.IMPORT")}, args...)
	w.calls, w.size = append(w.calls, args), w.size+argsSize(args)
	if w.link != nil {
		w.send(args)
	}
	return w.await(limit)
}

// send writes calls to the link. The next Receive reports any error.
func (w *writer) send(calls ...[][]byte) {
	w.link.SetTimeout(callTimeout + time.Duration(w.size>>20)*timeoutPerMiB)
	for _, args := range calls {
		w.link.Send(args...)
	}
	_ = w.link.Flush()
}

func (w *writer) await(limit int) error {
	var since time.Time // start of the current run of failures
	for logged := false; len(w.calls) > limit || len(w.calls) > 0 && w.size > maxInFlightBytes; {
		err := w.inGroup(w.receive())
		if err == nil {
			since = time.Time{}
			continue
		}
		w.disconnect()
		if since.IsZero() {
			since = time.Now()
		}
		switch waited := time.Since(since); {
		case w.ctx.Err() != nil:
			return context.Cause(w.ctx)
		case waited >= retryTime(err):
			w.calls, w.size = nil, 0
			return clusterError(err)
		case waited > time.Second && !logged:
			logged = true
			w.out.printf("Waiting for the cluster: %v", err)
		}
		sleep.For(w.ctx, retryInterval)
	}
	return w.ctx.Err()
}

// receive reads the reply to the oldest call, first reconnecting and resending if necessary.
func (w *writer) receive() (err error) {
	if w.link == nil {
		if w.link, err = w.to.connect(w.ctx); err != nil {
			return err
		}
		w.send(w.calls...)
	}
	reply, err := w.link.Receive()
	if err != nil {
		return err
	}
	w.reply, w.size = reply, w.size-argsSize(w.calls[0])
	w.recycle(w.calls[0])
	w.calls = slices.Delete(w.calls, 0, 1)
	if w.onStep != nil {
		w.onStep()
	}
	return nil
}

// recycle keeps the buffer of an answered step. A Local may still refer to it.
func (w *writer) recycle(call [][]byte) {
	if _, local := w.to.(Local); !local && cap(call[len(call)-1]) == stepCapacity {
		w.spare = call[len(call)-1][:0]
	}
}

// inGroup adds the name of w's group, if it has one, to a non-nil error.
func (w *writer) inGroup(err error) error {
	if err == nil || w.group == "" {
		return err
	}
	return fmt.Errorf("group %s: %w", w.group, err)
}

// clusterError wraps an error from the cluster, adding advice for the operator where possible.
func clusterError(err error) error {
	if client.Code(err) == "OOM" {
		return fmt.Errorf("destination cluster: %w Raise maxmemory with CONFIG SET, or add memory if INFO shows memory_short:1. Eviction is suspended during a live or AOF import", err)
	}
	if client.Code(err) == "EXECABORT" {
		return fmt.Errorf("destination cluster: %w. The import stopped before the source's transaction; raise the limit and run it again", err)
	}
	return fmt.Errorf("destination cluster: %w", err)
}

// retryTime returns how long to keep retrying while the cluster fails with err.
func retryTime(err error) time.Duration {
	switch {
	case isTransient(err):
		return retryTimeout
	case client.Code(err) == "OOM":
		return oomTimeout
	}
	return 0
}

// isTransient reports whether a retry may succeed after err.
func isTransient(err error) bool {
	return slices.Contains([]string{"", "UNKNOWN", "CLUSTERDOWN", "TRYAGAIN", "LOADING", "MOVED", "NOMASTERLINK", "MASTERDOWN", "BUSY"}, client.Code(err))
}

func argsSize(args [][]byte) (n int) {
	for _, a := range args {
		n += len(a)
	}
	return n
}
