// Package move is an exhaustive model of a protocol that moves hash slots between Raft groups. It
// runs no product code. DESIGN.md describes the protocol and the model's scope.
package move

import "github.com/raftkv/raftkv/tests/model/search"

// Rule is a rule of the protocol.
type Rule string

// The rules. Model.Without can disable each of them.
const (
	ReadsCheckOwner    Rule = "reads check the owner"
	FreezeStopsWrites  Rule = "FREEZE stops writes"
	NewTermCancels     Rule = "a new term at the source cancels"
	SourceTimesOut     Rule = "the source cancels after a timeout"
	ExpectChecksEpoch  Rule = "EXPECT checks the epoch"
	ExpectNeedsPurge   Rule = "EXPECT waits until old keys are purged"
	CopiesInOrder      Rule = "COPY steps apply in order"
	EntriesNameMove    Rule = "entries name their move"
	SealNeedsAllCopies Rule = "SEAL needs every COPY step"
	SealedCopyStays    Rule = "a sealed copy survives a new term"
	GiveNeedsSeal      Rule = "GIVE needs SEAL"
	GiveNeedsFreeze    Rule = "GIVE needs frozen slots"
	TakeNeedsGive      Rule = "TAKE needs GIVE"
	DoneNeedsTake      Rule = "DONE needs TAKE"
	VerdictNeedsQuorum Rule = "the source's verdict follows a read barrier"
	TargetPollsEarly   Rule = "the target polls the source before SEAL too"
	RepliesMove        Rule = "stored replies move"
	FenceRises         Rule = "TAKE raises the fencing token"
	HintsAreOnlyHints  Rule = "a hint confers no ownership"
	HigherEpochWins    Rule = "the higher epoch wins"
)

// Model bounds an exploration. Terms and messages are unbounded.
type Model struct {
	Slots   int // at most maxSlots; slot i starts in group i
	Moves   int // attempts, at most maxMoves
	Writes  int // at most maxWrites
	Without Rule
}

// Explore visits all states breadth first, stopping at the first invariant violation.
func (m Model) Explore() search.Result {
	var first state
	for slot := range m.Slots {
		first.groups[slot].slots[slot] = replica{owned: true, value: initial}
		first.acked[slot].value = initial
	}
	return search.Space[state, step]{First: first, Next: m.next, Check: m.check, Format: m.format}.Explore()
}

func (m *Model) has(r Rule) bool { return m.Without != r }
