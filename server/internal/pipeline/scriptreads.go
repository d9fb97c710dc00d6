package pipeline

import (
	"bytes"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// This file tracks what a routed script reads. The client's node tracks the declared keys before it sends the call. The
// routed session reports the other keys with the reply. That is too late to track them, because an invalidation may have
// overtaken the reply, so the client's node invalidates them at once.

// maxReportedBytes limits the keys that are kept for a report, including the declared ones. Without a report,
// the client's whole cache is flushed.
const maxReportedBytes = 16 << 10

// reportHeader begins a reply that is followed by an array of keys. No command replies with a push.
const reportHeader = ">2\r\n"

// undeclaredReads collects the keys that a script reads without declaring them.
type undeclaredReads struct {
	known map[string]bool // the declared keys, and those in keys
	keys  []string
	bytes int
}

func newUndeclaredReads(decl *spec.Command, args [][]byte) *undeclaredReads {
	positions, _ := spec.Keys(nil, decl, args)
	r := &undeclaredReads{known: make(map[string]bool)}
	for _, p := range positions {
		r.remember(args[p.Pos])
	}
	return r
}

func (r *undeclaredReads) add(key []byte) {
	if r.remember(key) {
		r.keys = append(r.keys, string(key))
	}
}

// remember adds a key to known, and reports whether it is new and within the limit.
func (r *undeclaredReads) remember(key []byte) bool {
	const overhead = 16
	if r.bytes > maxReportedBytes || r.known[string(key)] {
		return false
	}
	if r.bytes += len(key) + overhead; r.bytes > maxReportedBytes {
		return false
	}
	r.known[string(key)] = true
	return true
}

// commands iterates over the item's data commands.
func (it *item) commands(yield func(*spec.Command, [][]byte) bool) {
	if it.txn == nil {
		yield(it.decl, it.args)
		return
	}
	for _, q := range it.txn.dataCommands {
		if !yield(q.Decl, q.Args) {
			return
		}
	}
}

func (it *item) runsScript() bool {
	return it.txn != nil && it.txn.scripts || it.decl != nil && it.decl.Runs != spec.NoScriptRef
}

// reportReads adds the undeclared keys of the item's scripts to its reply, which is the end of w from offset mark.
func (it *item) reportReads(w *resp.Writer, mark int) {
	var keys []string
	for k := range it.proposed {
		if o := it.observer(k); o != nil && (o.undeclared == nil || o.undeclared.bytes > maxReportedBytes) {
			return
		} else if o != nil {
			keys = append(keys, o.undeclared.keys...)
		}
	}
	if len(it.proposed) == 0 { // the leader has run it
		return
	}
	end := w.Mark()
	w.Raw([]byte(reportHeader))
	if out := w.Bytes(); len(out) == end+len(reportHeader) { // otherwise w has refused the memory
		shiftRight(out[mark:], len(reportHeader))
		copy(out[mark:], reportHeader)
	}
	w.Array(len(keys))
	for _, key := range keys {
		w.BulkString(key)
	}
}

// trackDeclared tracks the keys that the scripts of a routed item declare.
func (t *Tracker) trackDeclared(it *item) {
	for decl, args := range it.commands {
		if decl.Runs != spec.NoScriptRef {
			positions, _ := spec.Keys(nil, decl, args)
			for _, p := range positions {
				t.table.ScriptRead(t.client, args[p.Pos])
			}
		}
	}
}

// takeReport strips the report of undeclared keys from a routed item's reply, and returns the reply itself. It
// invalidates those keys in the client-side cache, or the whole cache if there is no report.
func (t *Tracker) takeReport(reply []byte) []byte {
	rest, reported := bytes.CutPrefix(reply, []byte(reportHeader))
	if !reported { // as from an older node
		t.table.Flush(t.client)
		return reply
	}
	n := resp.Len(rest)
	report, _ := resp.ParseInPlace(rest[n:])
	for _, key := range report.Elems {
		t.table.FlushKey(t.client, key.Text())
	}
	return rest[:n]
}
