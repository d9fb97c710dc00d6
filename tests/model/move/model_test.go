package move

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/support/tier"
)

var (
	small  = Model{Slots: 1, Moves: 2, Writes: 1}
	medium = []Model{{Slots: 2, Moves: 2, Writes: 2}, {Slots: 1, Moves: 3, Writes: 1}}
	large  = []Model{{Slots: 2, Moves: 3, Writes: 1}, {Slots: 1, Moves: 3, Writes: 2}, {Slots: 1, Moves: 2, Writes: 3}}
)

func TestProtocolHolds(t *testing.T) {
	models := tier.Size([]Model{small, {Slots: 2, Moves: 2, Writes: 1}}, medium)
	if os.Getenv("RAFTKV_MODEL") == "large" {
		models = large
	}
	for _, m := range models {
		t.Run(fmt.Sprintf("slots=%d,moves=%d,writes=%d", m.Slots, m.Moves, m.Writes), func(t *testing.T) { expect(t, m, "") })
	}
}

// Disabling any rule violates an invariant. go test -v prints the counterexample.
func TestRulesAreNeeded(t *testing.T) {
	for rule, want := range map[Rule]string{
		ReadsCheckOwner:    StaleRead,
		FreezeStopsWrites:  LostWrite,
		NewTermCancels:     LostWrite,
		SourceTimesOut:     Stuck,
		ExpectChecksEpoch:  TwoOwners,
		ExpectNeedsPurge:   LostWrite,
		CopiesInOrder:      LostWrite,
		EntriesNameMove:    Orphaned,
		SealNeedsAllCopies: LostWrite,
		SealedCopyStays:    Orphaned,
		GiveNeedsSeal:      Orphaned,
		GiveNeedsFreeze:    Orphaned,
		TakeNeedsGive:      TwoOwners,
		DoneNeedsTake:      Orphaned,
		VerdictNeedsQuorum: Orphaned,
		TargetPollsEarly:   Stuck,
		RepliesMove:        RunsTwice,
		FenceRises:         FenceFalls,
		HintsAreOnlyHints:  RunsTwice,
		HigherEpochWins:    TwoOwners,
	} {
		t.Run(string(rule), func(t *testing.T) {
			m := small
			m.Without = rule
			expect(t, m, want)
		})
	}
}

func TestKeptCopyArrivesWhole(t *testing.T) {
	for rule, want := range map[Rule]string{"": "", ExpectNeedsPurge: TornSlot, SenderChecksCopy: TornSlot, MissingIsNotServed: TornSlot, AbandonNeedsPurge: TornSlot} {
		if r := (Model{Without: rule}).ExploreRecovery(); r.Broken != want {
			t.Errorf("without rule %q: got violation %q, want %q\n%s", rule, r.Broken, want, strings.Join(r.Trace, "\n"))
		}
	}
}

// expect explores m and checks that it violates the invariant want, or none if want is empty.
func expect(t *testing.T, m Model, want string) {
	t.Helper()
	r := m.Explore()
	t.Logf("%d states\n%s", r.States, strings.Join(r.Trace, "\n"))
	if r.Broken != want {
		t.Errorf("got violation %q, want %q", r.Broken, want)
	}
}
