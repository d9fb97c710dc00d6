package fsm

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/evict"
	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/snapshot"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// A Salvage replays a log on a state that has lost some values. If a command uses a lost key, every key that the
// command may have written is lost too. The same applies if it is unknown whether the command ran when the log was
// first applied. See "Lost keys" in cluster/offline/DESIGN.md.
type Salvage struct {
	m      *Machine
	losses *keyspace.Losses
	// drift estimates how many bytes smaller the keyspace may be than it was originally. largest is the size of the
	// largest lost value.
	drift, largest int64
	unverified     []uint64

	// The remaining fields describe the running entry.
	index     uint64
	batch     *entry.Batch
	applier   *applier // nil until a command runs
	doubtful  []bool   // by proposal: it waits for a lost key, or follows such a proposal in a chain
	inDoubt   bool     // the running proposal may not have run originally
	dependent int      // the number of commands that have used a lost key
}

// A LostKey is a key that a Salvage has dropped.
type LostKey struct {
	keyspace.LostKey
	// Hidden is set if the group does not serve the key's slot.
	Hidden bool
}

// NewSalvage returns a Salvage for m, which must have loaded the output of snapshot.ExpandWithout for the given keys.
func NewSalvage(m *Machine, damaged []snapshot.DamagedKey) *Salvage {
	s := &Salvage{m: m}
	var names []keyspace.KeyName
	for _, k := range damaged {
		names, s.drift, s.largest = append(names, k.KeyName), s.drift+2*k.Size, max(s.largest, k.Size)
	}
	s.losses = m.keys.TrackLosses(names)
	for _, k := range damaged {
		if k.HasDeadlines { // its members' expiry cannot be replayed
			s.losses.Lose(k.KeyName)
		}
	}
	m.salvage = s
	return s
}

// Apply is Machine.Apply for an entry that no client waits for.
func (s *Salvage) Apply(at Position, b *entry.Batch) {
	s.index, s.batch, s.applier, s.dependent = at.Index, b, nil, 0
	s.doubtful = make([]bool, len(b.Proposals))
	s.loseVictims()
	s.spreadDoubt()
	before := s.m.Bytes()
	cut := s.m.Apply(at, b, nil)
	s.loseVictims() // the entry may have overwritten an eviction candidate, and then evicted it
	s.spreadDoubt()
	if s.mayReachMemoryLimit(max(before, s.m.Bytes())) || s.mayReachStepLimit(cut) {
		s.noteUnverified()
	}
}

// Finish removes the lost keys from the Machine, and returns them sorted by database and name. unverified lists the
// entries that may originally have had other effects on the remaining keys.
func (s *Salvage) Finish() (lost []LostKey, unverified []uint64) {
	m := s.m
	m.mu.Lock()
	defer m.mu.Unlock()
	state := m.status.load()
	shards := state.system.Shards()
	for _, k := range s.losses.Drop(state.now) {
		lost = append(lost, LostKey{k, shards.Sharded() && shards.Owners.At(resp.Slot([]byte(k.Key))).Group != shards.Self})
	}
	m.salvage = nil
	m.publish(state.at, state.now, state.system)
	return lost, s.unverified
}

// beginProposal returns the proposal to run in place of p. Once key versions may differ from the original ones, WATCH
// no longer shows whether a transaction originally ran. The transaction then runs without its watches, to reveal what
// it may have written.
func (s *Salvage) beginProposal(p *entry.Proposal) *entry.Proposal {
	if s.inDoubt = len(p.Watches) > 0 && s.losses.Diverged(); s.inDoubt {
		unwatched := *p
		unwatched.Watches = nil
		return &unwatched
	}
	return p
}

// traceCommand starts recording the keys that cmd uses. Call it before cmd runs, and call end afterwards.
func (s *Salvage) traceCommand(db int, cmd *entry.Command) (end func()) {
	if s.losses.Trace() != nil { // cmd is nested in a prefix command or an import step, which is already traced
		return func() { s.loseIfDependent(db, cmd, s.losses.Trace()) }
	}
	s.applier = s.m.applying
	s.losses.BeginTrace()
	return func() {
		if s.loseIfDependent(db, cmd, s.losses.EndTrace()); s.dependent > 0 || slices.Contains(s.doubtful, true) {
			s.spreadDoubt()
		}
	}
}

// loseIfDependent marks the keys that a command may have written as lost, unless its outcome is certain.
func (s *Salvage) loseIfDependent(db int, cmd *entry.Command, t *keyspace.Trace) {
	c, args, err := s.m.resolve(cmd.Args)
	if err != nil || !t.UsedLost && !s.inDoubt && (!t.Walked || c.Script == nil) {
		return
	}
	if s.dependent++; c.Kind != spec.Write {
		return
	}
	if c.Script != nil || !c.HasKeys() { // it may have written keys that it does not declare
		s.noteUnverified()
	}
	for _, arg := range args {
		s.drift += 2 * int64(len(arg))
	}
	// Commands such as RENAME remove a key whatever its value is.
	removalsAreExact := c.Group == spec.Generic && !t.UsedUnknown && !s.inDoubt
	lose := func(k keyspace.KeyName) {
		if _, stored := s.m.keys.Find(k.DB, []byte(k.Key)); stored || !removalsAreExact || !slices.Contains(t.Written, k) {
			s.losses.Lose(k)
		}
	}
	for _, k := range t.Written {
		lose(k)
	}
	inOtherDB := false // the destination is in another database, as with MOVE or COPY
	for _, k := range t.LookedUp {
		if k.DB != db {
			inOtherDB = true
			lose(k)
		}
	}
	eachKey(c, db, args, func(k keyspace.KeyName, flags spec.KeyFlags) {
		if flags&spec.RO == 0 && (!inOtherDB || flags&spec.OW == 0 || c.Script != nil) {
			lose(k)
		}
	})
}

// spreadDoubt marks as doubtful each proposal of the entry that blocks on a lost key, and the later proposals of its
// chain. Originally, the blocking command may have found data at any point in the entry, or not at all, so it is
// unknown whether the rest of the chain ran. The keys that doubtful proposals declare for writing are marked as lost,
// and stay lost until the entry ends.
func (s *Salvage) spreadDoubt() {
	for again := true; again; {
		again = false
		var chains []uint64
		for i := range s.batch.Proposals {
			p := &s.batch.Proposals[i]
			if !p.Waits && p.Chain == 0 {
				continue
			}
			if !s.doubtful[i] && (slices.Contains(chains, p.Chain) || s.waitsForLostKey(p)) {
				s.doubtful[i], again = true, true
			}
			if s.doubtful[i] {
				if s.loseDeclared(p); p.Chain != 0 {
					chains = append(chains, p.Chain)
				}
			}
		}
	}
}

func (s *Salvage) waitsForLostKey(p *entry.Proposal) (waits bool) {
	now := s.m.status.load().now
	for j := range p.Commands {
		if c, args, err := s.m.resolve(p.Commands[j].Args); err == nil && c.Waits != nil {
			eachKey(c, p.DBOf(j), args, func(k keyspace.KeyName, _ spec.KeyFlags) { waits = waits || s.losses.Has(k, now) })
		}
	}
	return waits
}

// loseDeclared marks the keys that p declares for writing as lost.
func (s *Salvage) loseDeclared(p *entry.Proposal) {
	for j := range p.Commands {
		c, args, err := s.m.resolve(p.Commands[j].Args)
		if err != nil || c.Kind != spec.Write {
			continue
		}
		if c.Script != nil || c.Group == spec.Generic && !c.OnlyDeletes || !c.HasKeys() {
			s.noteUnverified()
		}
		eachKey(c, p.DBOf(j), args, func(k keyspace.KeyName, flags spec.KeyFlags) {
			if flags&spec.RO == 0 && keyspace.IsDBNumber(k.DB) {
				s.losses.Lose(k)
			}
		})
	}
}

// loseVictims marks the entry's eviction candidates as lost, because the size of the lost values decided which
// candidates were evicted.
func (s *Salvage) loseVictims() {
	for i := range s.batch.Proposals {
		if p := &s.batch.Proposals[i]; evict.IsProposal(p) {
			for _, v := range evict.Victims(p) {
				if keyspace.IsDBNumber(v.DB) {
					s.losses.Lose(keyspace.KeyName{DB: v.DB, Key: string(v.Key)})
				}
			}
		}
	}
}

// mayReachMemoryLimit reports whether commands of the entry may originally have been refused for lack of memory, when
// the keyspace still held the lost values.
func (s *Salvage) mayReachMemoryLimit(size int64) bool {
	limits := &s.batch.Budget
	hasCommands := slices.ContainsFunc(s.batch.Proposals, func(p entry.Proposal) bool { return !p.System })
	return (hasCommands || s.applier != nil) && limits.MaxMemory != 0 && size+s.drift > limits.Threshold
}

// mayReachStepLimit reports whether the step budget may originally have stopped the entry at a different command than
// in the replay, because reading the lost values cost steps.
func (s *Salvage) mayReachStepLimit(cut entry.Cut) bool {
	if s.dependent == 0 || s.batch.Budget.Steps == 0 || len(s.batch.Proposals) == 1 && len(s.batch.Proposals[0].Commands) == 1 {
		return false
	}
	missing := int64(s.dependent) * int64(command.ColdSteps(int(min(s.largest, cold.MaxSize))))
	return cut.Set || 2*(s.applier.budget.Steps()+missing) > s.batch.Budget.Steps
}

func (s *Salvage) noteUnverified() {
	if n := len(s.unverified); n == 0 || s.unverified[n-1] != s.index {
		s.unverified = append(s.unverified, s.index)
	}
}

// eachKey calls fn for the keys that a call declares.
func eachKey(c *dispatch.Command, db int, args [][]byte, fn func(k keyspace.KeyName, flags spec.KeyFlags)) {
	keys, _ := spec.Keys(nil, c.Spec(), args)
	for _, k := range keys {
		fn(keyspace.KeyName{DB: db, Key: string(args[k.Pos])}, k.Flags)
	}
}
