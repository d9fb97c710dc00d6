package pipeline

import (
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/catalog"
	"github.com/raftkv/raftkv/server/internal/tracking"
)

// A Tracker is a session's CLIENT TRACKING state. It registers the keys that a batch reads and
// orders invalidation messages after the replies they invalidate.
type Tracker struct {
	table   *tracking.Table
	out     *conn.Writer
	client  *tracking.Client // nil until tracking is first enabled
	caching bool             // CLIENT CACHING applies to the next command
	keys    [][]byte         // keys read by the current batch
	scripts bool             // the batch runs a tracked script, whose observer reports its keys
}

// Init binds t to a session's output.
func (t *Tracker) Init(table *tracking.Table, out *conn.Writer) { t.table, t.out = table, out }

// StartTracking enables invalidation messages for the keys that c reads.
func (t *Tracker) StartTracking(c tracking.Conn, m tracking.Mode, inExec bool) {
	t.client = t.table.Enable(t.client, c, m)
	if inExec { // the transaction's later reads have already run untracked, so invalidate everything
		t.out.HoldPushes()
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
	t.keys = t.keys[:0]
	for i := range items {
		switch it := &items[i]; {
		case it.txn != nil:
			tracked := it.tracked
			for j := range it.txn.Queue {
				q := &it.txn.Queue[j]
				if q.Local == nil && tracked {
					t.addKeys(q.Decl, q.Args, positions)
				}
				tracked = tracked || q.Local != nil && q.Decl.Name == "CACHING" // tracking extra keys is harmless
			}
		case it.decl != nil && it.tracked:
			t.addKeys(it.decl, it.args, positions)
		}
	}
	t.table.Begin(t.client, t.keys)
}

func (t *Tracker) addKeys(decl *spec.Command, args [][]byte, positions *[]spec.KeyPos) {
	if catalog.RunsScript(decl) {
		t.scripts = true
		return
	}
	if bare, _ := decl.Bare(); bare.Kind == spec.Write {
		return
	}
	*positions, _ = spec.Keys((*positions)[:0], decl, args)
	for _, p := range *positions {
		t.keys = append(t.keys, args[p.Pos])
	}
}

// settleReads holds further invalidation messages until the replies are written.
func (t *Tracker) settleReads() {
	if t.enabled() {
		t.out.HoldPushes()
		t.table.End(t.client)
	}
}

// endReads flushes the replies now, because the next command may block and delay the held messages.
func (t *Tracker) endReads() {
	if t.enabled() {
		_ = t.out.Flush() // a write error resurfaces at the end of the pipeline
	}
}
