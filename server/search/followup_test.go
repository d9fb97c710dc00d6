package search

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp"
)

// follow returns a transaction, and the Followup of its query.
func (r *rig) follow(query string, writes ...entry.Command) (entry.Proposal, *Followup) {
	r.t.Helper()
	f, err := r.Follow(r.t.Context(), []Call{{Args: argsOf(strings.Fields(query)), Authorize: func(*schema.Definition) error { return nil }}})
	if err != nil {
		r.t.Fatal(err)
	}
	return entry.Proposal{Atomic: true, Commands: writes, Between: func(next int) {
		if next == len(writes) {
			f.Capture()
		}
	}}, f
}

func (r *rig) finishFollowup(f *Followup) (string, error) {
	defer f.Close()
	w := resp.NewWriter(2, nil)
	err := f.Answer(r.t.Context())[0](w)
	return string(w.Bytes()), err
}

// A second rig applies the same commands, but runs each query before any later command.
func TestFollowupSeesTheStateJustAfterItsTransaction(t *testing.T) {
	const query = "FT.SEARCH idx @n:[0,49] SORTBY n LIMIT 0 100"
	r, model, rnd := newRig(t), newRig(t), rand.New(rand.NewPCG(1, 2))
	random := func() (list []entry.Command) {
		for range 1 + rnd.IntN(4) {
			key, n := fmt.Sprint("doc:", rnd.IntN(12)), fmt.Sprint(rnd.IntN(100))
			list = append(list, []entry.Command{
				command("HSET", key, "n", n), command("HSET", key, "n", n, "pad", strings.Repeat(n, 500)), command("DEL", key), command("PEXPIRE", key, "15"),
			}[rnd.IntN(4)])
		}
		return list
	}
	for round := range 200 {
		writes, sameEntry, nextEntry := random(), random(), random()
		if round == 0 {
			writes = append(writes, command("FT.CREATE", "idx", "PREFIX", "1", "doc:", "SCHEMA", "n", "NUMERIC"))
		}
		txn, f := r.follow(query, writes...)
		r.apply(txn, proposal(sameEntry...))
		model.apply(proposal(writes...))
		want := string(model.query(strings.Fields(query)...).Append(nil))
		model.apply(proposal(sameEntry...))
		for _, each := range []*rig{r, model} {
			each.clock(10)
			each.apply(proposal(nextEntry...))
		}
		if round%2 == 1 { // the index passes the transaction
			r.count("idx", "*")
		}
		if got, err := r.finishFollowup(f); got != want || err != nil {
			t.Fatalf("round %d: got %.300q and %v, want %.300q", round, got, err, want)
		}
		if got, want := r.count("idx", "@n:[0,49]"), model.count("idx", "@n:[0,49]"); got != want {
			t.Fatalf("round %d: afterwards, found %d documents, want %d", round, got, want)
		}
	}
}

func TestFollowupNeverAnswersFromAnotherState(t *testing.T) {
	for _, later := range []string{"SWAPDB 0 1", "FT.DROPINDEX idx", "FT.ALTER idx SCHEMA ADD t TAG", ""} {
		r := newRig(t)
		r.line("FT.CREATE idx SCHEMA n NUMERIC")
		txn, f := r.follow("FT.SEARCH idx *", command("HSET", "k", "n", "1"))
		if r.apply(txn); later == "" {
			r.restore(r.snapshot())
		} else {
			r.line(later)
		}
		if got, err := r.finishFollowup(f); err != errOvertaken {
			t.Errorf("after %q: got %q and %v, want %v", later, got, err, errOvertaken)
		}
	}
}
