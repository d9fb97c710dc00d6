package search

import (
	"bytes"
	"context"
	"encoding/binary"
	"log/slog"
	"math"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// A rig is an Engine on a Machine whose log the test writes.
type rig struct {
	*Engine
	t    *testing.T
	m    *fsm.Machine
	stop func()

	mu    sync.Mutex // serializes entries, and guards the fields below
	index uint64
	now   int64
}

func newRig(t *testing.T, change ...func(*Config)) *rig {
	r := &rig{t: t, m: fsm.New(), now: 1_700_000_000_000}
	r.start(change...)
	return r
}

// start gives the rig a new Engine, as after a restart.
func (r *rig) start(change ...func(*Config)) {
	ctx, cancel := context.WithCancel(context.Background())
	var mu sync.Mutex
	var wg sync.WaitGroup
	cfg := Config{Machine: r.m, Cluster: r, Stopping: ctx, Log: slog.New(slog.DiscardHandler), Go: func(fn func()) bool {
		mu.Lock()
		defer mu.Unlock()
		if ctx.Err() == nil {
			wg.Go(fn)
		}
		return ctx.Err() == nil
	}}
	for _, c := range change {
		c(&cfg)
	}
	r.Engine, r.stop = New(cfg), func() {
		mu.Lock()
		cancel()
		mu.Unlock()
		wg.Wait()
	}
	r.t.Cleanup(r.stop)
}

func (r *rig) FollowerBarrier(context.Context) (int64, error) { return r.clock(0), nil }
func (r *rig) Local() api.Local                               { return api.Local{} }

func (r *rig) Tick(context.Context, int64) error {
	r.apply()
	return nil
}

// clock advances the leader's clock, and returns it.
func (r *rig) clock(ms int64) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.now += ms
	return r.now
}

// apply logs one entry, and returns the replies to its last proposal.
func (r *rig) apply(ps ...entry.Proposal) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.index++
	w, replies := resp.NewWriter(2, nil), make([]*resp.Writer, len(ps))
	if len(ps) > 0 {
		replies[len(ps)-1] = w
	}
	r.m.Apply(fsm.Position{Index: r.index, Term: 1}, &entry.Batch{Version: feature.Newest, ID: r.index, Now: r.now, Proposals: ps}, replies)
	return w.Bytes()
}

func argsOf(words []string) (args [][]byte) {
	for _, w := range words {
		args = append(args, []byte(w))
	}
	return args
}

func command(words ...string) entry.Command { return entry.Command{Args: argsOf(words)} }

func proposal(cmds ...entry.Command) entry.Proposal { return entry.Proposal{Commands: cmds} }

// do logs a command that must succeed.
func (r *rig) do(words ...string) resp.Value {
	r.t.Helper()
	v, err := resp.Parse(r.apply(proposal(command(words...))))
	if err != nil || v.Err() != nil {
		r.t.Fatalf("%q: %v, %v", words, err, v.Err())
	}
	return v
}

func (r *rig) line(line string) { r.t.Helper(); r.do(strings.Fields(line)...) }

// try runs a query as a session does.
func (r *rig) try(words ...string) (v resp.Value, err error) {
	ctx, now, w := context.Background(), r.clock(0), resp.NewWriter(2, nil)
	err = r.awaitTicks(ctx, now, func() error {
		reply, err := r.Read(ctx, Call{Args: argsOf(words), Authorize: func(*schema.Definition) error { return nil }}, now)
		if err != nil {
			return err
		}
		return reply(w)
	})
	if err != nil {
		return v, err
	}
	return resp.Parse(w.Bytes())
}

func (r *rig) query(words ...string) resp.Value {
	r.t.Helper()
	v, err := r.try(words...)
	if err != nil {
		r.t.Fatalf("%q: %v", words, err)
	}
	return v
}

// restore replaces the state by a snapshot of itself.
func (r *rig) restore(snapshot []byte) {
	r.t.Helper()
	if err := r.m.Restore(bytes.NewReader(snapshot)); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) snapshot() []byte {
	r.t.Helper()
	var b bytes.Buffer
	s := r.m.Snapshot()
	defer s.Release()
	if _, err := s.WriteTo(&b); err != nil {
		r.t.Fatal(err)
	}
	return b.Bytes()
}

func (r *rig) await(what string, ok func(Totals) bool) {
	r.t.Helper()
	for deadline := time.Now().Add(time.Minute); !ok(r.Totals()); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			r.t.Fatalf("timed out waiting for %s: %+v", what, r.Totals())
		}
	}
}

func blob(elements ...float32) string {
	var b []byte
	for _, e := range elements {
		b = binary.LittleEndian.AppendUint32(b, math.Float32bits(e))
	}
	return string(b)
}
