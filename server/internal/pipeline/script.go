package pipeline

import (
	"cmp"
	"context"
	"hash/maphash"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/catalog"
	"github.com/raftkv/raftkv/server/internal/tracking"
	"github.com/raftkv/raftkv/server/observe/monitor"
	"github.com/raftkv/raftkv/server/settings"
	"github.com/raftkv/raftkv/server/users"
)

// Limits on what a scriptObserver buffers for one script.
const (
	maxDenials      = 128
	maxLogLines     = 100
	maxMonitorBytes = 32 << 20 // more would exceed a monitor's output limit
)

// isScriptRead reports whether a command runs a script without going through the log.
func isScriptRead(decl *spec.Command) bool {
	return decl.Kind != spec.Write && catalog.RunsScript(decl)
}

// isQuickScript reports whether a read-only script has run so quickly that it is cheaper to log it, and so run it on every
// replica, than to end the batch.
func (b *Batch) isQuickScript(decl *spec.Command, args [][]byte) bool {
	const maxMicros = 1000
	quick := decl.Prefix == nil && b.cfg.scriptCosts.estimate(args) <= maxMicros && b.cfg.Machine.Version() >= feature.AtomicLimits
	if quick && decl.Runs == spec.BySHA { // the script may be known only to this node's reads
		_, quick = b.cfg.Machine.ScriptText(args[1])
	}
	return quick
}

// needsUserName reports whether the log entry must include the name of the command's user. This is
// the case for deduplication sessions and idempotency keys, which are scoped per user.
func needsUserName(decl *spec.Command) bool {
	return decl.Prefix != nil || decl.Group == spec.RaftGroup
}

// newCaller returns the caller information for a command that needs the user's name or permissions,
// and nil for other commands. credentials is set for a forwarded command.
func (b *Batch) newCaller(decl *spec.Command, args [][]byte, a *users.Account, credentials []byte) *api.Script {
	var user []byte
	if needsUserName(decl) {
		if user = []byte(a.Name); b.Identity.Trusted() {
			user, credentials = decodeCredentials(credentials)
		}
	}
	switch {
	case catalog.RunsScript(decl):
	case decl.ChecksPrefixes && b.Identity.Trusted():
		return &api.Script{User: user, Permissions: credentials}
	case decl.ChecksPrefixes:
		return &api.Script{User: user, Permissions: a.Permissions().Encode()}
	case needsUserName(decl):
		return &api.Script{User: user}
	default:
		return nil
	}
	_, skip := decl.Bare()
	o := &scriptObserver{batch: b, prefixArgs: skip, account: a, monitored: b.cfg.Monitors.Active() && !b.Identity.Trusted()}
	o.caller = api.Script{User: user, Permissions: a.Encoded(), Observer: o, Cost: b.cfg.scriptCosts.estimate(args[skip:])}
	if b.Identity.Trusted() {
		o.caller.Permissions = credentials
	}
	if counting := b.Route.CountsCrossSlot(); counting || b.Route.ShardState().Sharded() {
		o.reach = &scriptReach{script: decl, args: args, counting: counting}
	}
	if b.Tracker.scripts {
		o.tracker = b.Tracker.client
	} else if b.reports {
		o.undeclared = newUndeclaredReads(decl, args)
	}
	if o.noTouch = b.noTouch; b.cfg.Evictor.RanksByAccess() {
		o.leader = b.leaderNotifier()
	}
	// A script's growth is unpredictable, so a script that starts below maxmemory may exceed it.
	o.caller.Full = b.memory.OutOfMemory()
	return &o.caller
}

// A scriptObserver records what a script does. The state machine calls it under its lock, and the
// session reads it after the reply. If the outcome is unknown, the session must not touch it again.
type scriptObserver struct {
	caller     api.Script // stored here to save an allocation
	batch      *Batch
	prefixArgs int // number of arguments, such as those of RAFT.ONCE, before the script command
	account    *users.Account
	tracker    *tracking.Client // the client that may cache the script's reads, or nil
	undeclared *undeclaredReads // set in a routed session whose client may cache them
	leader     Notifier         // set if the leader must be notified of key accesses
	noTouch    bool             // CLIENT NO-TOUCH
	positions  [2]spec.KeyPos   // scratch space
	reach      *scriptReach     // nil unless cross-slot commands are counted, or the cluster is sharded

	monitored    bool
	monitorLines [][]byte
	monitorBytes int
	denials      []acl.Entry
	moreDenials  int64 // beyond maxDenials
	logLines     []logLine
	lastError    string // the last error that a command returned to the script
}

// A logLine is one call of redis.log.
type logLine struct {
	level slog.Level
	text  string
}

// observer returns the observer of the item's kth data command, or nil if it ran no script.
func (it *item) observer(k int) *scriptObserver {
	if k >= len(it.proposed) || it.proposed[k].Caller == nil {
		return nil
	}
	o, _ := it.proposed[k].Caller.Observer.(*scriptObserver)
	return o
}

// Ran records a command issued by the script, for statistics, eviction, MONITOR and client tracking.
func (o *scriptObserver) Ran(db int, args [][]byte, failure string, micros uint32) {
	rec := o.batch.cfg.Recorder
	decl := rec.Catalog.Find(args)
	if decl == nil {
		return
	}
	o.touchKeys(db, decl, args)
	if o.reach != nil {
		o.reach.observe(decl, args)
	}
	if (o.tracker != nil || o.undeclared != nil) && decl.Kind != spec.Write {
		positions, _ := spec.Keys(nil, decl, args)
		for _, p := range positions {
			if o.tracker != nil {
				o.batch.Tracker.table.ScriptRead(o.tracker, args[p.Pos])
			} else {
				o.undeclared.add(args[p.Pos])
			}
		}
	}
	took := time.Duration(micros) * time.Microsecond
	rec.Call(decl, took, failure != "")
	if failure != "" {
		rec.Stats.Error(failure)
		o.lastError = failure
	}
	if took != 0 {
		rec.ObserveLatency(decl, took)
	}
	rec.LogIfSlow(nil, args, took)
	if o.monitored && o.monitorBytes < maxMonitorBytes && !monitor.Hidden(decl) {
		line := monitor.Format(db, "lua", args)
		o.monitorLines, o.monitorBytes = append(o.monitorLines, line), o.monitorBytes+len(line)
	}
}

// Refused records a command that the user may not run.
func (o *scriptObserver) Refused(args [][]byte) {
	if len(o.denials) == maxDenials {
		o.moreDenials++
		return
	}
	decl := o.batch.cfg.Recorder.Catalog.Find(args)
	if decl == nil {
		return
	}
	user, d := o.account.Name, o.account.Check(decl, args)
	if o.batch.Identity.Trusted() { // the permissions came with the forwarded script
		p := permission.Decode(o.caller.Permissions)
		user, d = p.User, p.Check(decl, args)
	}
	if d.Reason == acl.Allowed && decl.ChecksPrefixes { // an index covers keys that the user may not access
		d = acl.Denial{Reason: acl.DeniedKey, Arg: 1}
	}
	if d.Reason != acl.Allowed {
		o.denials = append(o.denials, acl.Entry{Reason: d.Reason, Context: "lua", User: user, Object: d.Object(decl, args)})
	}
}

// Logged buffers a redis.log line, because writing it now could block the state machine.
func (o *scriptObserver) Logged(level int, text string) {
	l := [...]slog.Level{slog.LevelDebug, settings.LevelVerbose, slog.LevelInfo, slog.LevelWarn}[level]
	if len(o.logLines) < maxLogLines && o.batch.cfg.Logger.Enabled(context.Background(), l) {
		o.logLines = append(o.logLines, logLine{l, text})
	}
}

// Published sends a message immediately, which orders it with the script's writes.
func (o *scriptObserver) Published(shard bool, channel, payload []byte) {
	o.batch.cfg.Notifier.Post(api.Message{Shard: shard, Channel: channel, Payload: payload, Client: o.batch.Info.ID()})
}

// alreadyCounted reports whether an error reply came from the script's last failed command, which
// Ran has counted. o may be nil.
func (o *scriptObserver) alreadyCounted(line string) bool {
	return o != nil && o.lastError != "" && strings.HasPrefix(line, o.lastError)
}

// flushLogs writes the buffered entries to ACL LOG and the server log.
func (o *scriptObserver) flushLogs() {
	if o.reach != nil {
		o.batch.recordReach(o.reach)
	}
	for _, e := range o.denials {
		o.batch.Identity.LogDenial(e)
	}
	o.batch.cfg.AuditLog.DropDenials(o.moreDenials)
	for _, line := range o.logLines {
		o.batch.cfg.Logger.Log(o.batch.Session.Context(), line.level, "script log: "+line.text)
	}
}

// feedMonitors sends the script's commands to the monitors. o may be nil.
func (o *scriptObserver) feedMonitors() {
	if o != nil {
		for _, line := range o.monitorLines {
			o.batch.cfg.Monitors.Send(o.batch.monitorSource(), line)
		}
	}
}

// scriptCosts is a hash table of recent script run times, in microseconds. The estimates limit how
// many scripts share a log entry, since all clients wait while an entry is applied. Collisions are
// harmless.
type scriptCosts [4096]atomic.Uint32

// defaultScriptCost is the estimate, in microseconds, for a script that has not run yet. It is high
// enough that only four such scripts share a log entry, since each could be an infinite loop.
const defaultScriptCost = 12_500

var scriptSeed = maphash.MakeSeed()

func (c *scriptCosts) slot(args [][]byte) *atomic.Uint32 {
	return &c[maphash.Bytes(scriptSeed, args[1])%uint64(len(c))]
}

func (c *scriptCosts) estimate(args [][]byte) uint32 {
	return cmp.Or(c.slot(args).Load(), defaultScriptCost)
}

// record updates a script's estimate, which rises immediately and decays by an eighth per run.
func (c *scriptCosts) record(args [][]byte, micros uint32) {
	slot := c.slot(args)
	old := slot.Load()
	if cost := max(micros, old-old/8, 1); cost != old {
		slot.Store(cost)
	}
}
