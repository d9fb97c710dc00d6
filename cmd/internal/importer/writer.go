package importer

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/fsm/work"
	"github.com/raftkv/raftkv/resp"
)

const (
	// stepSize is how many bytes of commands make a step. A node applies them in some milliseconds.
	stepSize = 256 << 10
	// window is how many calls may be on their way, and windowSize how many bytes besides the last.
	window     = 8
	windowSize = 8 << 20
	// giveUp is how long a cluster may stay without a majority or out of reach.
	giveUp = 5 * time.Minute
	// answerTime is how long a node may take for a call, and for each MiB of it.
	answerTime, timePerMiB = 10 * time.Second, time.Second
	// retryPause is the time between two tries to reach a server.
	retryPause = 100 * time.Millisecond
)

// mostStep is the size of the largest step for a cluster: the longest argument that a node takes.
// Tests lower it.
var mostStep = 512 << 20

// writer sends the steps of one import. It keeps each until it has its reply, and sends it again
// over another connection if need be: the cluster does a step once. One goroutine may use it.
type writer struct {
	ctx  context.Context
	to   Destination
	tell *teller
	name string

	owner  string
	link   link // nil while there is none
	step   uint64
	work   []byte     // of the next step
	calls  [][][]byte // that have no reply yet
	size   int        // of these
	reply  resp.Value // the last one
	onStep func()     // is called after a reply, if set

	// clearFirst, if set, is cleared before the next step. So a source that fails early changes nothing.
	clearFirst *scope
}

// connect makes a writer. It fails at once if the destination cannot be reached.
func connect(ctx context.Context, to Destination, tell *teller, name string) (*writer, error) {
	l, err := to.connect(ctx)
	return &writer{ctx: ctx, to: to, tell: tell, name: name, owner: rand.Text(), link: l}, err
}

// hangUp closes the connection. The import stays open.
func (w *writer) hangUp() {
	if w.link != nil {
		w.link.Close()
		w.link = nil
	}
}

// do runs a subcommand of RAFT.IMPORT behind all steps so far. It must do no harm to run it twice.
func (w *writer) do(words ...string) (resp.Value, error) {
	err := w.call(client.Args(words...), 0)
	return w.reply, err
}

// open begins the import, or takes it over. force allows a cluster that is not empty.
func (w *writer) open(mode system.ImportMode, force bool) error {
	words := []string{"OPEN", w.name, w.owner, system.ImportModes[mode]}
	if force {
		words = append(words, "FORCE")
	}
	_, err := w.do(words...)
	if client.Code(err) == "NOTEMPTY" {
		return fmt.Errorf("the cluster has keys or functions, and this import would remove them all: allow that with --flush")
	}
	return err
}

// endOf ends the import of a writer, which may be w itself.
func (w *writer) endOf(other *writer) error {
	_, err := w.do("CLOSE", other.name, other.owner)
	return err
}

// endAll ends imports, whoever owns them.
func (w *writer) endAll(names []string) error {
	for _, name := range names {
		if _, err := w.do("CLOSE", name); err != nil {
			return err
		}
	}
	return nil
}

func (w *writer) hasSentStep() bool { return w.step > 0 }

// position is that of the last step that has its reply.
func (w *writer) position() string { return text(w.reply, "position") }

// add puts a command into the next step.
func (w *writer) add(c work.Command) {
	if w.work == nil {
		w.work = make([]byte, 0, 1<<10)
	}
	w.work = work.Append(w.work, c)
}

func (w *writer) full() bool { return len(w.work) >= stepSize }

// put is add for a source whose commands need not stay together, and that has no position to
// go on from. A large value gets a step of its own, so that nodes need not copy it.
func (w *writer) put(c work.Command) error {
	if size(c.Args) > stepSize && len(w.work) > 0 {
		if err := w.commit(""); err != nil {
			return err
		}
	}
	if w.add(c); w.full() {
		return w.commit("")
	}
	return nil
}

// commit sends the next step, with the position behind its commands.
func (w *writer) commit(position string) error {
	if s := w.clearFirst; s != nil {
		w.clearFirst = nil
		if err := w.clear(*s); err != nil {
			return err
		}
	}
	b := w.work
	if w.work = nil; len(b) >= stepSize { // more are likely to come
		w.work = make([]byte, 0, stepSize+stepSize/8)
	}
	if _, local := w.to.(Local); !local && len(b) > mostStep {
		return fmt.Errorf("the source has a transaction of more than %d MB", mostStep>>20)
	}
	return w.call(append(w.nextStep("RUN", position), b), window)
}

func (w *writer) nextStep(sub, position string) [][]byte {
	w.step++
	return client.Args(sub, w.name, w.owner, strconv.FormatUint(w.step, 10), position)
}

// scope is a part of all keys.
type scope struct {
	databases int // a bit for each
	slots     []slotRange
	prefix    string
}

const allDatabases = 1<<fsm.Databases - 1

// clearAtOnce is how many slots a step clears key by key: 5,000 of ten million keys.
const clearAtOnce = 8

// clear removes the keys of a scope, and the import's position.
func (w *writer) clear(s scope) error {
	atOnce := clearAtOnce
	if slices.Equal(s.slots, allSlots) && s.prefix == "" {
		atOnce = resp.Slots
	}
	for _, r := range s.slots {
		for first := r.first; first <= r.last; first += atOnce {
			what := client.Args(strconv.Itoa(s.databases), strconv.Itoa(first), strconv.Itoa(min(r.last, first+atOnce-1)), s.prefix)
			if err := w.call(append(w.nextStep("CLEAR", ""), what...), window); err != nil {
				return err
			}
		}
	}
	return nil
}

// sync waits until all steps are done.
func (w *writer) sync() error { return w.await(0) }

// call sends a call, and waits until no more than most are on their way.
func (w *writer) call(args [][]byte, most int) error {
	args = append([][]byte{[]byte("RAFT.IMPORT")}, args...)
	w.calls, w.size = append(w.calls, args), w.size+size(args)
	if w.link != nil {
		w.send(args)
	}
	return w.await(most)
}

// send leaves errors to the next Receive.
func (w *writer) send(calls ...[][]byte) {
	w.link.SetPatience(answerTime + time.Duration(w.size>>20)*timePerMiB)
	for _, args := range calls {
		w.link.Send(args...)
	}
	_ = w.link.Flush()
}

func (w *writer) await(most int) error {
	var since time.Time // the first failure in a row
	for told := false; len(w.calls) > most || len(w.calls) > 0 && w.size > windowSize; {
		err := w.receive()
		if err == nil {
			since = time.Time{}
			continue
		}
		w.hangUp()
		if since.IsZero() {
			since = time.Now()
		}
		switch waited := time.Since(since); {
		case w.ctx.Err() != nil:
			return context.Cause(w.ctx)
		case !passes(err) || waited > giveUp:
			w.calls, w.size = nil, 0
			return clusterError(err)
		case waited > time.Second && !told:
			told = true
			w.tell.say("Waiting for the cluster: %v", err)
		}
		pause(w.ctx, retryPause)
	}
	return w.ctx.Err()
}

// receive takes the reply to the oldest call.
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
	w.reply, w.size = reply, w.size-size(w.calls[0])
	w.calls = slices.Delete(w.calls, 0, 1)
	if w.onStep != nil {
		w.onStep()
	}
	return nil
}

// clusterError adds to an error of the cluster what the operator can do about it.
func clusterError(err error) error {
	if client.Code(err) == "OOM" {
		return fmt.Errorf("the cluster: %w Raise maxmemory on every node. No policy evicts keys until the import of a server or an AOF has ended", err)
	}
	return fmt.Errorf("the cluster: %w", err)
}

// passes says whether an error may be gone at the next try.
func passes(err error) bool {
	return slices.Contains([]string{"", "UNKNOWN", "CLUSTERDOWN", "TRYAGAIN", "LOADING", "MOVED", "NOMASTERLINK", "MASTERDOWN", "BUSY"}, client.Code(err))
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

func size(args [][]byte) (n int) {
	for _, a := range args {
		n += len(a)
	}
	return n
}
