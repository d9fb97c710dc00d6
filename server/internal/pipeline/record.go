package pipeline

import (
	"bytes"
	"time"

	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/catalog"
	"github.com/raftkv/raftkv/server/internal/router"
	"github.com/raftkv/raftkv/server/observe/cmdstats"
	"github.com/raftkv/raftkv/server/observe/monitor"
)

// record updates the statistics for a batch of n data commands whose overall duration was total.
// Each command is charged its own run time, which is measured only for slow commands, plus an equal
// share of the remainder. The latency monitor has its own events for the time that the batch waited,
// so it does not charge that time to the commands.
func (b *Batch) record(items []item, n int, total, waited time.Duration) {
	if n == 0 {
		return
	}
	rec, remainder := b.Recorder, total
	for i := range items {
		if it := &items[i]; !it.refused {
			for k := range it.proposed {
				remainder -= it.runTime(k)
				if o := it.observer(k); o != nil {
					b.cfg.scriptCosts.record(it.proposed[k].Args[o.prefixArgs:], it.proposed[k].Took)
					o.flushLogs()
				}
			}
		}
	}
	share := max(0, remainder) / time.Duration(n)
	activeShare := share
	if waited > 0 {
		activeShare = max(0, remainder-waited) / time.Duration(n)
	}
	for i := 0; i < len(items); {
		it, run := &items[i], 1
		switch {
		case it.refused:
		case it.txn != nil:
			for k, q := range it.txn.dataCommands {
				rec.DataCalls(q.Decl, 1, it.runTime(k)+share, total)
				rec.ObserveLatency(q.Decl, it.runTime(k)+activeShare)
				rec.LogIfSlow(b.Info, q.Args, it.runTime(k)+share)
			}
		case it.decl != nil:
			each := it.runTime(0) + share
			for i+run < len(items) && it.sameStats(&items[i+run]) {
				run++
			}
			rec.DataCalls(it.decl, run, each, total)
			rec.ObserveLatency(it.decl, it.runTime(0)+activeShare)
			if rec.Slowlog.Slow(each) {
				for j := i; j < i+run; j++ {
					rec.LogIfSlow(b.Info, items[j].args, each)
				}
			}
		}
		i += run
	}
}

// runTime returns how long the item's kth data command ran, or 0 if it was not measured.
func (it *item) runTime(k int) time.Duration {
	if k >= len(it.proposed) {
		return 0
	}
	return time.Duration(it.proposed[k].Took) * time.Microsecond
}

// sameStats reports whether two data commands can be recorded together.
func (it *item) sameStats(next *item) bool {
	return next.decl == it.decl && !next.refused && next.runTime(0) == it.runTime(0)
}

// recordErrors counts the errors in the reply to a proposal, and charges its keys for HOTKEYS. it
// must be the proposal's last item.
func (b *Batch) recordErrors(items []item, it *item, reply []byte) {
	it.aborted = it.txn != nil && isNull(reply)
	b.chargeProposal(items, it, reply)
	if !mayContainError(reply) {
		return
	}
	if it.txn == nil {
		forProposal(items, it.proposal, func(it *item) {
			b.logIndexDenial(it, 0, it.decl, reply)
			b.touchFailed(it, reply)
			reply = b.recordError(it, 0, it.decl, reply)
		})
		return
	}
	b.recordTransactionErrors(it, reply)
}

// recordTransactionErrors counts the errors in the reply to EXEC.
func (b *Batch) recordTransactionErrors(it *item, reply []byte) {
	n, rest, ok := resp.ArrayHeader(reply)
	if !ok || n != it.txn.dataCount {
		b.recordError(it, 0, nil, reply)
		return
	}
	for k, q := range it.txn.dataCommands {
		b.logIndexDenial(it, k, q.Decl, rest)
		rest = b.recordError(it, k, q.Decl, rest)
	}
}

// logIndexDenial logs the denial if reply begins with the state machine's refusal to let the item's kth data command use
// an index. As for scripts, the node that has proposed the command logs it.
func (b *Batch) logIndexDenial(it *item, k int, decl *spec.Command, reply []byte) {
	if !bytes.HasPrefix(reply, []byte("-"+schema.ErrNoPermission)) || k >= len(it.proposed) || !decl.ChecksPrefixes {
		return
	}
	cmd := &it.proposed[k]
	_, skip := decl.Bare()
	e := acl.Entry{Reason: acl.DeniedKey, User: b.Identity.Account().Name, Object: string(cmd.Args[skip+1])}
	if p := permission.Decode(cmd.Caller.Permissions); p != nil { // the command may be forwarded, or follow a queued AUTH
		e.User = p.User
	}
	if it.txn != nil {
		e.Context = "multi"
	}
	b.Identity.LogDenial(e)
}

// recordError counts the first value in reply if it is an error, and returns the rest. That value answers the item's
// kth data command, or the whole transaction if decl is nil. reply must not have been sent yet: if a routed session
// has refused to run a script, recordError marks the error in place with router.RefusalPrefix.
func (b *Batch) recordError(it *item, k int, decl *spec.Command, reply []byte) (rest []byte) {
	if len(reply) == 0 {
		return nil
	}
	n := resp.Len(reply)
	if reply[0] != '-' {
		return reply[n:]
	}
	line, _, _ := bytes.Cut(reply[1:n], []byte("\r\n"))
	text, script := string(line), decl != nil && catalog.RunsScript(decl)
	b.ScriptError = script && it.hasScriptError(k)
	switch {
	case decl != nil && it.observer(k).alreadyCounted(text):
	case b.ScriptError:
		b.Recorder.ScriptError(text)
	default:
		b.Recorder.Stats.Error(text)
	}
	if decl != nil {
		b.Recorder.Failed(decl)
	}
	if script && !b.ScriptError && it.txn == nil && b.Route.Port().Routed && cmdstats.DescribesServer(text) {
		reply[0] = router.RefusalPrefix // otherwise the client's node would take the error for the script's own
	}
	return reply[n:]
}

// hasScriptError reports whether the error of the item's kth data command, a failed script, may come from the script
// itself. Otherwise the server produced the error, and the script has had no effect.
func (it *item) hasScriptError(k int) bool {
	if it.outcome != nil && it.outcome.call != nil {
		return !it.outcome.call.Rejected()
	}
	// If the leader ran the item for this node, the error's origin is unknown here, so assume the script.
	return k >= len(it.proposed) || it.proposed[k].ScriptError
}

// mayContainError reports whether reply might contain an error. It is fast, but also returns true
// for values that merely look like errors.
func mayContainError(reply []byte) bool {
	i := bytes.IndexByte(reply, '-') // much rarer than the line breaks that Contains would stop at
	return i == 0 || i > 0 && bytes.Contains(reply[max(i-2, 0):], []byte("\r\n-"))
}

// isNull reports whether reply is a RESP3 null or a RESP2 null array.
func isNull(reply []byte) bool {
	return len(reply) > 1 && (reply[0] == '_' || reply[0] == '*' && reply[1] == '-')
}

// FeedMonitors sends one command to the monitors, unless another node forwarded it.
func (b *Batch) FeedMonitors(db int, decl *spec.Command, args [][]byte) {
	if !b.Identity.Trusted() {
		b.cfg.Monitors.Feed(b.monitorSource(), db, decl, args)
	}
}

func (b *Batch) monitorSource() monitor.Source {
	if b.In == nil {
		return monitor.Source{Addr: "http", Out: b.Out}
	}
	return monitor.Source{Addr: b.Info.Addr(), Out: b.Out}
}

// feedMonitors sends a batch's commands to the monitors, after the replies are written.
func (b *Batch) feedMonitors(items []item) {
	for i := range items {
		switch it := &items[i]; {
		case it.refused, it.monitored:
		case it.publishes:
			b.FeedMonitors(it.db, b.publicationOf(i).Decl, it.args)
		case it.decl != nil:
			b.FeedMonitors(it.db, it.decl, it.args)
			it.observer(0).feedMonitors()
		case it.txn != nil:
			db, k := it.txn.db, 0
			for j := range it.txn.Queue {
				if q := &it.txn.Queue[j]; !it.aborted {
					db = q.DB
					b.FeedMonitors(db, q.Decl, q.Args)
					if q.Local == nil {
						it.observer(k).feedMonitors()
						k++
					}
				}
			}
			if exec := it.txn.ExecArgs; exec != nil { // nil for a forwarded transaction
				b.FeedMonitors(db, b.Recorder.Catalog.Find(exec), exec)
			}
		}
	}
}
