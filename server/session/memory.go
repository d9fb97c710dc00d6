package session

import (
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// The node that proposes checks maxmemory before the log, so that a rejected write costs no disk
// write. It rejects commands that may make the keyspace larger (flagged DenyOOM) while the size of
// all keys and values, plus what admitted writes may still add, is above the limit. Where
// maxmemory-policy allows evicting keys, and there are some, every write is admitted.
//
// The entry's budget enforces the leader's limit exactly when the write is applied (fsm/budget.go).

// reservation is how many bytes the admitted writes of a segment may add to the keyspace.
// The segment gives it back when it has their outcome.
type reservation int64

// reserve admits a write that may add n bytes; it returns false if there is no room.
func (sh *Shared) reserve(n reservation) bool {
	limit := sh.Settings.MaxMemory.Load()
	if limit == 0 {
		return true
	}
	// In this order a write that is applied between the two is counted twice, not missed.
	underway := sh.underway.Add(int64(n)) - int64(n)
	if sh.Machine.Bytes()+underway <= limit {
		return true
	}
	sh.underway.Add(-int64(n))
	return false
}

// full says whether the keyspace is above maxmemory as it is.
func (sh *Shared) full() bool {
	limit := sh.Settings.MaxMemory.Load()
	return limit != 0 && sh.Machine.Bytes() > limit
}

// limitsMemory reports whether this node may have to reject writes because the keyspace is full.
func (s *Session) limitsMemory() bool {
	return s.Settings.MaxMemory.Load() != 0 && !s.Evictor.EvictsAny() && s.proposes()
}

// proposes reports whether this node proposes the client's writes, rather than redirecting them.
func (s *Session) proposes() bool {
	_, self, known := s.Replicator.Leader()
	return self || !known || s.Relays()
}

// oversized reports whether a write's arguments alone exceed what it may add under maxmemory.
// Such a write must not be logged, because every node would hold it in memory.
func (s *Session) oversized(size int) bool {
	return int64(size) > fsm.MaxGrowth(s.Settings.MaxMemory.Load()) && s.proposes()
}

// afford admits a data command, or refuses it with Redis's error if there is no memory.
func (g *segment) afford(args [][]byte, decl *spec.Command) (n reservation, err error) {
	if runsScript(decl) && g.s.fullForScripts() {
		g.flush() // the commands before it may free some
	}
	if decl.Flags&spec.DenyOOM == 0 || g.s.Settings.MaxMemory.Load() == 0 {
		return 0, nil
	}
	if g.s.oversized(argBytes(args)) {
		return 0, resp.ErrGrowth
	}
	if !g.s.limitsMemory() {
		return 0, nil
	}
	if copies(decl) { // an earlier write of the pipeline may change what it copies
		g.flush()
	}
	return g.reserve(reservation(g.s.Machine.Growth(g.s.db, args)))
}

// copies says whether a write's growth depends on what another key holds.
func copies(decl *spec.Command) bool {
	for i := range decl.Keys {
		if decl.Keys[i].Flags&spec.RO != 0 {
			return true
		}
	}
	return false
}

// affordTransaction does the same for an EXEC.
func (g *segment) affordTransaction(t *transaction) (n reservation, err error) {
	if !t.denyOOM || g.s.Settings.MaxMemory.Load() == 0 {
		return 0, nil
	}
	size := 0
	for i := range t.queue {
		size += argBytes(t.queue[i].args)
	}
	if g.s.oversized(size) {
		return 0, resp.ErrGrowth
	}
	if !g.s.limitsMemory() {
		return 0, nil
	}
	for i := range t.queue {
		if q := &t.queue[i]; q.cmd == nil && q.decl.Flags&spec.DenyOOM != 0 {
			n += reservation(g.s.Machine.Growth(q.db, q.args))
		}
	}
	return g.reserve(n)
}

// reserve runs the commands before this one if there is no room: they may free some.
func (g *segment) reserve(n reservation) (reservation, error) {
	for range 2 {
		if g.s.reserve(n) {
			return n, nil
		}
		if g.s.Evictor.MakesRoom() {
			return 0, nil
		}
		g.flush()
	}
	return 0, resp.ErrOOM
}

// affordQueue says why a command may not be queued: a transaction takes memory, too. As in
// Redis, commands that end the transaction are exempt, and here also those that were done already.
// cmd is nil for a data command.
func (s *Session) affordQueue(cmd *Command) error {
	if cmd != nil && cmd.EndsMulti || !s.limitsMemory() || !s.full() || s.Evictor.MakesRoom() {
		return nil
	}
	if s.segment.flush(); s.full() && !s.Evictor.MakesRoom() && !s.repeats(s.txn.selected, s.current, nil) {
		return resp.ErrOOM
	}
	return nil
}

// add puts a data command into the segment, if there is memory for it.
func (s *Session) add(args [][]byte, decl *spec.Command) {
	n, err := s.segment.afford(args, decl)
	if err != nil && !s.repeats(s.db, args, s.access.rights) {
		s.reject(decl, err)
		return
	}
	s.segment.add(args, decl, s.takeSilence())
	s.segment.reserved += n
}

// addTransaction does the same for an EXEC.
func (s *Session) addTransaction(t *transaction) error {
	n, err := s.segment.affordTransaction(t)
	if err != nil && !s.repeatsAll(t) {
		return resp.ExecAbort(err)
	}
	if t.dirty {
		return resp.ErrExecAbort
	}
	s.segment.addExec(t, s.takeSilence())
	s.segment.reserved += n
	return nil
}

// release gives the segment's reservation back.
func (g *segment) release() {
	if g.reserved != 0 {
		g.s.underway.Add(-int64(g.reserved))
		g.reserved = 0
	}
}

// Reserved returns what admitted writes without an outcome may still add to the
// keyspace, in bytes.
func (sh *Shared) Reserved() int64 { return sh.underway.Load() }

// noteUses tells the Evictor which keys the segment's commands use. A follower that answers them
// tells the leader's, too.
func (g *segment) noteUses() {
	if !g.s.Evictor.Counts() || g.s.NoTouch.Load() {
		return
	}
	_, leads, _ := g.s.Replicator.Leader()
	tell := !leads && g.s.readsHere()
	for i := range g.items {
		it := &g.items[i]
		if it.decl != nil {
			g.noteUse(it.db, it.decl, it.args, tell)
		}
		if it.txn != nil {
			for j := range it.txn.queue {
				if q := &it.txn.queue[j]; q.cmd == nil {
					g.noteUse(q.db, q.decl, q.args, tell)
				}
			}
		}
	}
}

// looking are the commands that look at a key without using it, as in Redis.
var looking = map[string]bool{"EXISTS": true, "EXPIRETIME": true, "OBJECT": true, "PEXPIRETIME": true, "PTTL": true, "TTL": true, "TYPE": true}

func (g *segment) noteUse(db int, decl *spec.Command, args [][]byte, tell bool) {
	if decl.Kind != spec.Write && (looking[decl.Name] || looking[decl.Container]) {
		return
	}
	g.places, _ = spec.Keys(g.places[:0], decl, args)
	for _, p := range g.places {
		if g.s.Evictor.Used(db, args[p.Pos]); tell {
			g.s.Replicator.Used(db, args[p.Pos])
		}
	}
}
