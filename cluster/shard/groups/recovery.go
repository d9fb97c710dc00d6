package groups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
)

// reinstate asks every other group which slots this recovered group owns, and requests their kept copies of
// the slots that its log lacks. The caller repeats it until the group is active.
func (a *admin) reinstate(ctx context.Context) error {
	s := a.state()
	if !s.Has(s.Self, a.Machine.ClusterID()) {
		return a.errNotReadmitted()
	}
	var reports []report
	for _, g := range s.Groups {
		if g.Name == s.Self {
			continue
		}
		// After the exchange, the group rejects steps from this group's old UUID.
		if err := a.exchange(ctx, g.Name); err != nil {
			return err
		}
		r, err := topicReport.Call(ctx, a.callOnce, g.Name, reportRequest{Owners: true})
		if err != nil || r.Revision != s.Revision || !r.Owners.Valid() {
			return err
		}
		reports = append(reports, r)
	}
	step := shard.Step{Op: shard.Reinstate}
	step.Map.Revision, step.Map.Owners = s.Revision, recoveredOwners(s, reports)
	_, wall := a.Replica.Clocks()
	step.Stamp.Fence = uint64(wall) * 1000 // exceeds the lost tokens; see fsm.Machine.Inherit
	if a.Machine.Version() >= feature.KeptCopies {
		step.Missing = missingSlots(s, step.Map.Owners, reports)
	}
	if !slices.Equal(a.state().Missing, s.Missing) { // a copy has arrived meanwhile
		return nil
	}
	if len(step.Missing) == 0 || !slices.Equal(step.Missing, s.Missing) {
		if err := a.commit(ctx, step); err != nil {
			return err
		}
		a.reportLosses(s, &step, reports)
	}
	var failure error
	for _, r := range reports {
		if slots := step.Missing.Of(r.Name); len(slots) > 0 {
			_, err := topicResend.Call(ctx, a.callOnce, r.Name, slots)
			failure = errors.Join(failure, err)
		}
	}
	return failure
}

// reportLosses warns about the slots that arrived in lost log entries, and adds them to the group's status.
// A Reinstate step either takes them from another group's copy, or leaves them incomplete.
func (a *admin) reportLosses(before *shard.State, step *shard.Step, reports []report) {
	after, holders := *before, before.Holders()
	after.Owners, after.Missing, after.Out = before.Owners.Merge(step.Map.Owners), step.Missing, a.state().Out
	var lost shard.Table
	for _, span := range after.Held() {
		for old := range holders.Within(span.Slots) {
			if old.Assignment != span.Assignment {
				lost = append(lost, old)
			}
		}
	}
	if len(lost) > 0 {
		a.Log.Warn("the recovery lost the log entries that moved these slots here, so their keys may be missing or outdated", "slots", lost.Ranges())
		a.losses.add(fmt.Sprintf("found no copy of slots %v, so their keys may be missing or outdated", lost.Ranges()))
	}
	for _, r := range reports {
		slots := step.Missing.Of(r.Name)
		if len(slots) > 0 {
			a.Log.Warn("the recovery lost the log entries that moved these slots here; restoring them from another group's copy, which lacks all later writes",
				"slots", slots.Ranges(), "from", r.Name, "as_of", oldestCopy(r.Copies, slots))
			a.losses.add(fmt.Sprintf("takes slots %v from group %s as of %s; later writes and deletions are lost", slots.Ranges(), r.Name, oldestCopy(r.Copies, slots)))
		}
	}
	if len(step.Missing) == 0 {
		a.Log.Info("the recovered group serves its slots again", "group", before.Self)
	}
}

// The leader that reinstated a group lists up to maxLosses in its status, for lossTime.
const (
	maxLosses = 16
	lossTime  = 24 * time.Hour
)

// lossList holds api.GroupStatus.Losses.
type lossList struct {
	mu    sync.Mutex // guards the fields below
	texts []string
	until time.Time
}

func (l *lossList) add(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Contains(l.texts, text) {
		l.texts, l.until = append(l.texts[max(len(l.texts)+1-maxLosses, 0):], text), time.Now().Add(lossTime)
	}
}

func (l *lossList) list() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Now().After(l.until) {
		return nil
	}
	return slices.Clone(l.texts)
}

// oldestCopy formats the time of the oldest copy of the given slots. Later writes may be lost.
func oldestCopy(copies []shard.KeptCopy, slots shard.Table) (asOf string) {
	for _, k := range slices.Backward(copies) {
		for range slots.Within(k.Slots) {
			if k.Move == 0 {
				return "the end of its recovered log"
			}
			asOf = time.UnixMilli(k.Stamp.Wall).UTC().Format(time.RFC3339Nano)
		}
	}
	return asOf
}

// missingSlots returns the slots of this group of which another group has a newer copy. Each is assigned to
// the group with the newest copy.
func missingSlots(s *shard.State, owners shard.Table, reports []report) shard.Table {
	newest := shard.Table{{Slots: shard.All(), Assignment: shard.Assignment{Group: s.Self}}}
	offer := func(group string, copies []shard.KeptCopy) {
		for _, k := range copies {
			for owned := range owners.Within(k.Slots) {
				if owned.Group == s.Self && (group == s.Self || k.Epoch <= owned.Epoch) {
					newest = newest.Merge(shard.Table{{Slots: owned.Slots, Assignment: shard.Assignment{Group: group, Epoch: k.Epoch}}})
				}
			}
		}
	}
	own := *s
	if s.In != nil && wasRepeated(&s.In.Move, reports) {
		own.In = nil
	}
	offer(s.Self, own.Copies())
	for _, status := range []shard.Status{shard.Active, shard.Recovered} { // at equal epochs, a recovered group may lack writes
		for _, r := range reports {
			if r.Status == status {
				offer(r.Name, r.Copies)
			}
		}
	}
	return slices.DeleteFunc(newest, func(span shard.Span) bool { return span.Group == s.Self })
}

// wasRepeated reports whether a move was canceled, and a later move has transferred some of its slots.
func wasRepeated(move *shard.Move, reports []report) bool {
	return slices.ContainsFunc(reports, func(r report) bool {
		return slices.ContainsFunc(r.Copies, func(k shard.KeptCopy) bool {
			return k.Move != 0 && k.Move != move.ID && k.Epoch == move.Epoch && k.Slots.Intersect(move.Slots).Valid()
		})
	})
}

// recoveredOwners merges the owners that all groups report, by highest epoch.
//
// A move to this group that waits for TAKE counts as complete if this group still has the data, or if the
// epochs show that it took the slots. Otherwise the slots stay with the source, which copies them again. A
// move from a recovered source always counts as complete: such a source may not copy again, because it ends
// its move if any group remembers the TAKE.
func recoveredOwners(s *shard.State, reports []report) shard.Table {
	owners := s.Owners
	for _, r := range reports {
		owners = owners.Merge(r.Owners)
	}
	for _, r := range reports {
		switch m := r.Given; {
		case m == nil:
		case r.Status == shard.Recovered, s.In != nil && s.In.ID == m.ID, s.Owners.MaxEpoch(m.Slots) >= m.Epoch, owners.MaxEpoch(m.Slots) > m.Epoch:
			owners = owners.Merge(shard.Table{m.Result()})
		default:
			for span := range r.Owners.Within(m.Slots) {
				owners = owners.Set(span)
			}
		}
	}
	return owners
}
