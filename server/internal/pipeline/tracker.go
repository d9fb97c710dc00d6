package pipeline

import (
	"math"

	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/catalog"
	"github.com/raftkv/raftkv/server/internal/tracking"
)

// A Tracker is a session's CLIENT TRACKING state. It registers the keys that a batch reads and
// places invalidation messages among the replies.
type Tracker struct {
	table   *tracking.Table
	out     *conn.Writer
	client  *tracking.Client   // nil until tracking is first enabled
	caching bool               // CLIENT CACHING applies to the next command
	reads   []tracking.Read    // keys read by the current batch
	own     []tracking.Message // invalidations for the batch's own writes that are not among the replies yet
	scripts bool               // the batch runs a tracked script, whose observer reports its keys
}

// Init binds t to a session's output.
func (t *Tracker) Init(table *tracking.Table, out *conn.Writer) { t.table, t.out = table, out }

// StartTracking enables invalidation messages for the keys that c reads.
func (t *Tracker) StartTracking(c tracking.Conn, m tracking.Mode, inExec bool) {
	t.client = t.table.Enable(t.client, c, m)
	if inExec { // the transaction's later reads have already run untracked, so invalidate everything
		t.table.Flush(t.client)
	}
}

// StopTracking disables invalidation messages.
func (t *Tracker) StopTracking() {
	t.table.Disable(t.client)
	t.caching = false
}

// TrackingMode returns the options of CLIENT TRACKING and whether it is on.
func (t *Tracker) TrackingMode() (m tracking.Mode, on bool) { return t.client.Mode() }

// SetCaching implements CLIENT CACHING, which exempts the next command or transaction from the
// OPTIN or OPTOUT default.
func (t *Tracker) SetCaching(on bool) { t.caching = on }

// Caching reports whether CLIENT CACHING applies to the next command.
func (t *Tracker) Caching() bool { return t.caching }

// Close removes the session from the tracking table.
func (t *Tracker) Close() { t.table.Leave(t.client) }

func (t *Tracker) enabled() bool {
	_, on := t.client.Mode()
	return on
}

// tracksNext reports whether the client may cache what the next command reads.
func (t *Tracker) tracksNext() bool {
	if t.client == nil {
		return false
	}
	switch m, on := t.client.Mode(); {
	case m.OptIn:
		return t.caching
	case m.OptOut:
		return !t.caching
	default:
		return on
	}
}

// beginReads registers the keys that the tracked items read. It must be called before the batch
// waits for anything. positions is scratch space.
func (t *Tracker) beginReads(items []item, positions *[]spec.KeyPos) {
	t.scripts = false
	if !t.enabled() {
		return
	}
	t.reads = t.reads[:0]
	for i := range items {
		switch it := &items[i]; {
		case it.txn != nil:
			for j := range it.txn.Queue {
				q := &it.txn.Queue[j]
				if q.Local == nil && it.tracked {
					t.addKeys(i+1, q.Decl, q.Args, positions)
				}
				it.tracked = it.tracked || q.Local != nil && q.Decl.Name == "CACHING" // tracking extra keys is harmless
			}
		case it.decl != nil && it.tracked:
			t.addKeys(i+1, it.decl, it.args, positions)
		}
	}
	t.table.Begin(t.client, t.reads)
}

func (t *Tracker) addKeys(position int, decl *spec.Command, args [][]byte, positions *[]spec.KeyPos) {
	if catalog.RunsScript(decl) {
		t.scripts = true
		return
	}
	if bare, _ := decl.Bare(); bare.Kind == spec.Write {
		return
	}
	*positions, _ = spec.Keys((*positions)[:0], decl, args)
	for _, p := range *positions {
		t.reads = append(t.reads, tracking.Read{Key: args[p.Pos], Position: position})
	}
}

// numberCommands gives the proposed commands their positions, which tell the table which reply an
// invalidation belongs to.
func (t *Tracker) numberCommands(items []item, from int) {
	if !t.enabled() {
		return
	}
	for i := from; i < min(len(items), math.MaxUint16); i++ {
		for j := range items[i].proposed {
			items[i].proposed[j].Position = uint16(i + 1)
		}
	}
}

// settle runs between a batch's wait and its replies. It writes the invalidations for the changes so
// far to the node's clients, and collects those that belong among the replies. wrote reports whether
// the batch may have changed keys.
func (t *Tracker) settle(wrote bool) {
	switch {
	case t.enabled():
		t.table.Sync()
		t.own = append(t.own, t.table.Applied(t.client)...)
	case wrote && t.table.Active():
		t.table.Sync()
	}
}

// writeOwn appends the invalidations for the writes of the first n items to the replies.
func (t *Tracker) writeOwn(n int) {
	for len(t.own) > 0 && t.own[0].Position <= n {
		t.out.Replies.Raw(t.own[0].Data)
		t.own = t.own[1:]
	}
}

// endReads writes the replies and their remaining invalidations in one socket write. It does not leave
// that to the end of the pipeline, because a later invalidation could overtake the replies.
func (t *Tracker) endReads() {
	if !t.enabled() && t.own == nil {
		return
	}
	t.writeOwn(math.MaxInt)
	t.own = nil
	t.flush()
}

// flush writes the replies so far, followed by the invalidations that may have overtaken them.
func (t *Tracker) flush() {
	t.out.PausePushes()
	defer t.out.ResumePushes()
	for _, message := range t.table.End(t.client) {
		t.out.Replies.Raw(message)
	}
	_ = t.out.Flush() // a write error resurfaces at the end of the pipeline
}
