package session

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/acl"
	"github.com/raftkv/raftkv/server/settings"
	"github.com/raftkv/raftkv/server/slowlog"
	"github.com/raftkv/raftkv/server/tracking"
	"github.com/raftkv/raftkv/server/users"
)

// runsScript says whether a command runs a script or a function. Only those have keys in their
// group.
func runsScript(decl *spec.Command) bool { return decl.Group == spec.Scripting && decl.HasKeys() }

// readScript reports whether a call runs a script without the log.
func readScript(decl *spec.Command) bool { return decl.Kind != spec.Write && runsScript(decl) }

// readsOnly says whether a command runs a script that must not write. If the cluster does not know
// the script yet, the leader logs the command, so that all nodes learn it. A follower just reads.
func readsOnly(decl *spec.Command) bool {
	return runsScript(decl) && decl.Prefix == nil && strings.HasSuffix(decl.Name, "_RO")
}

// watched is a script's caller and what its commands did, in one piece of memory.
type watched struct {
	caller api.Script
	witness
}

// witness notes what a script does. The Machine calls it, and the session reads it once it has the
// reply. After an unknown outcome it belongs to the Machine for ever.
type witness struct {
	s       *Session
	skip    int              // words of prefixes before the command that runs it
	account *users.Account   // whose commands they are
	keeper  *tracking.Client // who may keep what they read; nil for nobody
	shows   bool             // there are monitors
	shown   [][]byte         // lines for them, without a time
	length  int              // of those lines
	denied  []acl.Entry      // for ACL LOG
	said    []said           // for the node's log
	failure string           // the last error that a command gave the script
}

// said is a line of redis.log.
type said struct {
	level slog.Level
	text  string
}

// How much is kept of one script: refusals for ACL LOG, lines for the node's log, and bytes for
// monitors, who would be cut for more.
const (
	mostDenied = 128
	mostSaid   = 100
	mostShown  = 32 << 20
)

// calls returns the caller of a command that runs a script or names its user, and nil for other
// commands. rights are what another node that has forwarded the command says of its client.
func (s *Session) calls(decl *spec.Command, args [][]byte, a *users.Account, rights []byte) *api.Script {
	var user []byte
	if namesUser(decl) {
		if user = []byte(a.Name); s.remote {
			user, rights = vouched(rights)
		}
		if !runsScript(decl) {
			return &api.Script{User: user}
		}
	}
	if !runsScript(decl) {
		return nil
	}
	_, skip := decl.Bare()
	w := &watched{witness: witness{s: s, skip: skip, account: a, shows: s.Monitors.some.Load() && !s.remote}}
	w.caller = api.Script{User: user, Rights: a.Encoded(), Witness: &w.witness, Cost: s.costs.expect(args[skip:])}
	if s.remote {
		w.caller.Rights = rights
	}
	if s.caching.scripts {
		w.keeper = s.caching.client
	}
	w.caller.Full = s.fullForScripts()
	return &w.caller
}

// fullForScripts says whether scripts may not add data now. How much one will add is not known
// before it runs, so one that begins below maxmemory may exceed it.
func (s *Session) fullForScripts() bool {
	return s.limitsMemory() && s.full() && !s.Evictor.MakesRoom()
}

// proposal is an EXEC as the log takes it, with the callers of its commands: a queued AUTH decides
// who calls those after it.
func (g *segment) proposal(it *item) api.Proposal {
	p, a, k := it.txn.proposal(it.proto), g.s.access.account, 0
	if !it.txn.scripts && !slices.ContainsFunc(it.txn.queue, func(q queued) bool { return namesUser(q.decl) }) {
		return p
	}
	for i := range it.txn.queue {
		if q := &it.txn.queue[i]; q.cmd != nil {
			a = g.s.foreseen(a, q).Account
		} else {
			p.Commands[k].Caller = g.s.calls(q.decl, q.args, a, q.rights)
			k++
		}
	}
	return p
}

// Ran counts a command of a script, shows it to the monitors and has the keys remembered that it
// has read. It runs under the Machine's lock.
func (w *witness) Ran(db int, args [][]byte, failure string, took uint32) {
	decl := w.s.called(args)
	if decl == nil {
		return
	}
	if w.keeper != nil && decl.Kind != spec.Write {
		places, _ := spec.Keys(nil, decl, args)
		for _, p := range places {
			w.s.Tracking.ScriptRead(w.keeper, args[p.Pos])
		}
	}
	long := time.Duration(took) * time.Microsecond
	u := w.s.Stats.Of(decl)
	u.Ran(1, long)
	if failure != "" {
		u.Failed()
		w.s.Stats.Error(failure)
		w.failure = failure
	}
	if took != 0 {
		w.s.observeLatency(decl, long)
	}
	if w.s.Slowlog.Slow(long) && decl.Flags&spec.SkipSlowlog == 0 {
		w.s.Slowlog.Add(slowlog.Entry{At: w.s.Now().Unix(), Took: long.Microseconds()}, args) // of nobody, as in Redis
	}
	if w.shows && w.length < mostShown && decl.Flags&(spec.Admin|spec.SkipMonitor) == 0 {
		line := appendWords(fmt.Appendf(nil, "[%d lua]", db), slowlog.HideSecrets(args))
		w.shown, w.length = append(w.shown, line), w.length+len(line)
	}
}

// Refused notes a command that the user may not run.
func (w *witness) Refused(args [][]byte) {
	decl := w.s.called(args)
	if decl == nil || len(w.denied) == mostDenied {
		return
	}
	if d := w.account.Check(decl, args); d.Reason != acl.Allowed && d.Reason != acl.DeniedPattern {
		w.denied = append(w.denied, acl.Entry{Reason: d.Reason, Context: "lua", User: w.account.Name, Object: d.Object(decl, args)})
	}
}

// Logged keeps a line of redis.log, which the session writes once the script has run: writing may
// wait.
func (w *witness) Logged(level int, text string) {
	at := [...]slog.Level{slog.LevelDebug, settings.LevelVerbose, slog.LevelInfo, slog.LevelWarn}[level]
	if len(w.said) < mostSaid && w.s.Log.Enabled(context.Background(), at) {
		w.said = append(w.said, said{at, text})
	}
}

// Published sends a message of the script. It runs under the Machine's lock, so the message has its
// place among the writes.
func (w *witness) Published(shard bool, channel, payload []byte) {
	w.s.Replicator.Post(api.Message{Shard: shard, Channel: channel, Payload: payload, Client: w.s.id})
}

// witness returns what was noted of the item's data command k; nil if that ran no script.
func (it *item) witness(k int) *witness {
	if k >= len(it.sent) || it.sent[k].Caller == nil {
		return nil
	}
	w, _ := it.sent[k].Caller.Witness.(*witness)
	return w
}

// counted says whether a reply's error is the one that the script's last command had. It was
// counted then.
func (w *witness) counted(line string) bool {
	return w != nil && w.failure != "" && strings.HasPrefix(line, w.failure)
}

// testify puts what a script was refused into ACL LOG, and what it said into the node's log.
func (w *witness) testify() {
	for _, e := range w.denied {
		w.s.logDenial(e)
	}
	for _, line := range w.said {
		w.s.Log.Log(w.s.ctx, line.level, "a script says: "+line.text)
	}
}
