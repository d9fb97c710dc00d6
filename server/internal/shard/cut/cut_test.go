package cut

import (
	"context"
	"encoding/json"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
)

func TestDivide(t *testing.T) {
	move := &shard.Move{ID: 1, Slots: shard.Range{First: 0, Last: 9}, Target: "g2", Epoch: 1}
	all, moved := shard.Initial("id").Owners, shard.Table{move.Result()}
	rest := all.Set(move.Result()).Of(shard.Home)
	for _, tc := range []struct {
		name           string
		source, target mark
		want           int // slots from the target, or -1 for an error
	}{
		{"sealed", mark{Held: all}, mark{Sealed: move}, 0},
		{"given", mark{Held: rest, Given: move}, mark{Sealed: move}, 10},
		{"taken", mark{Held: rest, Given: move}, mark{Held: moved}, 10},
		{"no owner", mark{Held: rest}, mark{Sealed: move}, -1},
		{"two owners", mark{Held: all}, mark{Held: moved}, -1},
	} {
		got := -1
		if slots, err := divide([]mark{tc.source, tc.target}); err == nil {
			got = slots[1].Count()
		}
		if got != tc.want {
			t.Errorf("%s: got %d, want %d", tc.name, got, tc.want)
		}
	}
}

func TestStalledCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, err := fsm.Bootstrap("0a1b2c3d-0000-4000-8000-000000000001", system.Member{ID: "node1"})
		if err != nil {
			t.Fatal(err)
		}
		commit := func() {
			step := shard.Step{Op: shard.Await, Name: "g2"}
			b := &entry.Batch{Version: feature.Newest, Now: 1, Proposals: []entry.Proposal{{System: true, Commands: []entry.Command{step.Command()}}}}
			m.Apply(fsm.Position{Index: m.Applied().Index + 1, Term: 1}, b, nil)
		}
		var held context.Context
		barrier := func(context.Context) (int64, error) { return 1, nil }
		l := &Leader{
			Machine: m, Barrier: barrier, CatchUp: barrier, MaxParts: 1, parts: map[uint64]*part{},
			Hold: func(ctx context.Context) error { held = ctx; return nil },
		}
		send := func(op string, want error) {
			t.Helper()
			if _, err := l.handle(t.Context(), request{Op: op}); err != want {
				t.Fatalf("%s: got %v, want %v", op, err, want)
			}
		}
		commit()
		send(opOpen, nil)
		send(opRead, errOrder)
		send(opMark, nil)
		start := time.Now()
		if <-held.Done(); time.Since(start) != 200*time.Millisecond {
			t.Errorf("writes were held for %s, want 200ms", time.Since(start))
		}
		commit()
		send(opVerify, errChanged)
		time.Sleep(lease + time.Second)
		send(opRenew, errLost)
		if open := m.RevokeSnapshots(); open != 0 {
			t.Errorf("%d snapshots are open after the lease", open)
		}
	})
}

// slowGroups sends the home group's part at once. Any other part takes three leases, and expires unless
// it is renewed. The group named failed answers renewals with fail.
type slowGroups struct {
	api.GroupCalls
	failed string
	fail   func(context.Context) error

	expiry *time.Timer
}

func (g *slowGroups) Call(ctx context.Context, group, _ string, body []byte) ([]byte, error) {
	var r request
	switch err := json.Unmarshal(body, &r); {
	case err != nil:
		return nil, err
	case r.Op == opRenew && group == g.failed:
		return nil, g.fail(ctx)
	case group == shard.Home:
	case r.Op == opRenew:
		g.expiry.Reset(lease)
	case r.Op == opRead:
		select {
		case <-time.After(3 * lease):
		case <-g.expiry.C:
			return nil, errLost
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return nil, nil
}

func TestLeaderFailsDuringWrite(t *testing.T) {
	gone := func(context.Context) error { return api.ErrNoLeader }
	hangs := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
	for _, tc := range []struct {
		name, group string
		fail        func(context.Context) error
		want        error
	}{
		{"gone after its part", shard.Home, gone, nil},
		{"hangs after its part", shard.Home, hangs, nil},
		{"gone during its part", "g2", gone, api.ErrNoLeader},
	} {
		synctest.Test(t, func(t *testing.T) {
			calls := &slowGroups{failed: tc.group, fail: tc.fail, expiry: time.NewTimer(lease)}
			c := &Cut{calls: calls, groups: []string{shard.Home, "g2"}}
			c.alive, c.end = context.WithCancelCause(t.Context())
			defer c.Close()
			c.keepAlive()
			if _, err := c.Write(t.Context(), io.Discard); err != tc.want {
				t.Errorf("%s: got %v, want %v", tc.name, err, tc.want)
			}
		})
	}
}
