package pipeline

import (
	"bytes"
	"slices"

	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/eviction"
	"github.com/raftkv/raftkv/server/internal/catalog"
)

// A toucher records one client's key accesses, for eviction and OBJECT IDLETIME.
type toucher struct {
	accesses  eviction.Accesses
	ranked    bool     // the policy is LRU or LFU
	noTouch   bool     // CLIENT NO-TOUCH
	leader    Notifier // set if the leader must be notified too
	positions []spec.KeyPos
}

// touchKeys records the keys that the items access. If an item reports a key's statistics, it
// first fetches those of the other members.
func (b *Batch) touchKeys(items []item) {
	t := toucher{accesses: b.cfg.Evictor.Accesses(b.start), ranked: b.cfg.Evictor.RanksByAccess(), noTouch: b.noTouch, positions: b.positions}
	if t.ranked && b.Route.ReadsLocally() {
		t.leader = b.leaderNotifier()
	}
	var inspected []eviction.Key
	visit := func(db int, decl *spec.Command, args [][]byte) {
		if reportsUsage(decl) {
			inspected = append(inspected, eviction.Key{DB: db, Name: args[2]})
		} else {
			t.touch(db, decl, args)
		}
	}
	for i := range items {
		switch it := &items[i]; {
		case it.outcome != nil: // it does not run in this group
		case it.decl != nil && it.decl.AlwaysModifies && !t.ranked && b.usageKeys == nil: // see touchFailed
		case it.decl != nil:
			visit(it.db, it.decl, it.args)
		case it.txn != nil:
			for _, q := range it.txn.dataCommands {
				visit(q.DB, q.Decl, q.Args)
			}
		}
	}
	t.accesses.Flush()
	b.positions, b.usageKeys = t.positions, nil
	if len(inspected) > 0 {
		b.cfg.Evictor.Gather(b.Session.Context(), inspected)
	}
}

// touchFailed records the access of a command that has AlwaysModifies, if reply begins with its error. After a success,
// the key's version tells the time, so the key needs no record.
func (b *Batch) touchFailed(it *item, reply []byte) {
	if it.decl != nil && it.decl.AlwaysModifies && !b.noTouch && !b.cfg.Evictor.RanksByAccess() && bytes.HasPrefix(reply, []byte("-")) {
		b.cfg.Evictor.Used(it.db, it.args[1])
	}
}

// leaderNotifier returns the Notifier, or nil if this node is the leader.
func (b *Batch) leaderNotifier() Notifier {
	if _, isLeader, _ := b.cfg.Leader.Leader(); isLeader {
		return nil
	}
	return b.cfg.Notifier
}

func (t *toucher) touch(db int, decl *spec.Command, args [][]byte) {
	switch {
	case t.noTouch && decl.Name != "TOUCH":
	case len(args) == 2 && decl.Kind == spec.Read && decl.Group == spec.String: // a shortcut for GET and the like
		t.add(db, args[1])
	case !t.ranked && (decl.Overwrites != nil && decl.Overwrites(args) || catalog.RunsScript(decl)):
		// The key's version tells the time of a write, and a script reports its own accesses. For
		// eviction, that would be too late to protect the keys from the entry that uses them.
	case countsAsAccess(decl):
		t.positions, _ = spec.Keys(t.positions[:0], decl, args)
		for _, p := range t.positions {
			t.add(db, args[p.Pos])
		}
	}
}

func (t *toucher) add(db int, key []byte) {
	t.accesses.Add(db, key)
	if t.leader != nil {
		t.leader.Used(db, key)
	}
}

// touchKeys records the keys of a command that the script ran. They need not be among its KEYS.
func (o *scriptObserver) touchKeys(db int, decl *spec.Command, args [][]byte) {
	e := o.batch.cfg.Evictor
	if o.noTouch && decl.Name != "TOUCH" || !countsAsAccess(decl) || setsUsage(decl, args) {
		return
	}
	positions, _ := spec.Keys(o.positions[:0], decl, args)
	for _, p := range positions {
		if e.Used(db, args[p.Pos]); o.leader != nil {
			o.leader.Used(db, args[p.Pos])
		}
	}
}

// orderUsage flushes the batch if a command's accesses must not be recorded before the batch runs,
// because the batch reports or sets the access statistics of the same key.
func (b *Batch) orderUsage(decl *spec.Command, args [][]byte) {
	b.adoptNoTouch()
	switch {
	case reportsUsage(decl):
		b.addUsageKey(args[2])
	case setsUsage(decl, args):
		b.addUsageKey(args[1])
	case b.usageKeys != nil && countsAsAccess(decl):
		keys, _ := spec.Keys(nil, decl, args)
		if catalog.RunsScript(decl) || slices.ContainsFunc(keys, func(k spec.KeyPos) bool { return b.usageKeys[string(args[k.Pos])] }) {
			b.Flush()
		}
	}
}

func (b *Batch) addUsageKey(key []byte) {
	if b.usageKeys == nil {
		b.usageKeys = make(map[string]bool)
	}
	b.usageKeys[string(key)] = true
}

// adoptNoTouch makes a change of CLIENT NO-TOUCH apply to the commands added from now on.
func (b *Batch) adoptNoTouch() {
	if on := b.Info.NoTouch.Load(); on != b.noTouch {
		b.Flush()
		b.noTouch = on
	}
}

// countsAsAccess reports whether a command uses its keys, rather than inspecting them as TTL does.
func countsAsAccess(decl *spec.Command) bool {
	switch decl.Name {
	case "EXISTS", "EXPIRETIME", "PEXPIRETIME", "PTTL", "TTL", "TYPE":
		return false
	}
	return decl.Container != "OBJECT" && decl.Container != "MEMORY" && decl.Container != "DEBUG"
}

// reportsUsage reports whether a command is OBJECT IDLETIME or OBJECT FREQ.
func reportsUsage(decl *spec.Command) bool {
	return decl.Container == "OBJECT" && decl.Prefix == nil && (decl.Name == "IDLETIME" || decl.Name == "FREQ")
}

// setsUsage reports whether a command is a RESTORE with IDLETIME or FREQ.
func setsUsage(decl *spec.Command, args [][]byte) bool {
	if decl.Name != "RESTORE" || decl.Container != "" || len(args) < 6 {
		return false
	}
	for _, option := range args[4:] {
		if bytes.EqualFold(option, []byte("IDLETIME")) || bytes.EqualFold(option, []byte("FREQ")) {
			return true
		}
	}
	return false
}
