package conn

import (
	"testing"
	"testing/synctest"
	"time"
)

// fakeProcess is overloaded by live memory or by garbage.
type fakeProcess struct{ live, garbage bool }

func (p *fakeProcess) Overloaded() bool { return p.live || p.garbage }
func (p *fakeProcess) Pace()            { p.garbage = false }

func TestOverloadedProcessRunsFewClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, p, start := new(BufferMemory), &fakeProcess{garbage: true}, time.Now()
		b.SetProcess(p)
		if b.SetLimit(tightBytes / 2); b.AwaitRun(t.Context(), false) != nil || p.garbage {
			t.Fatal("garbage must cause a collection, and no turns")
		}
		p.live = true
		b.SetLimit(tightBytes / 2)
		for range overloadedClients {
			b.AwaitRun(t.Context(), false) // a pipeline that never ends
		}
		b.AwaitCommand(t.Context()).End()
		if b.AwaitRun(t.Context(), true).End(); time.Since(start) != 0 || !b.Crowded(false) {
			t.Errorf("a single and a relayed command waited %v, crowded %v; want 0, true", time.Since(start), b.Crowded(false))
		}
		if b.AwaitRun(t.Context(), false).End(); time.Since(start) != turnTimeouts[running].first {
			t.Errorf("the next client waited %v, want %v", time.Since(start), turnTimeouts[running].first)
		}
		start = time.Now()
		if b.AwaitAccept(); time.Since(start) != maxAcceptWait {
			t.Errorf("a new connection waited %v, want %v", time.Since(start), maxAcceptWait)
		}
		p.live = false
		if b.SetLimit(2 * tightBytes); b.Tight() || b.LimitsReads() || b.MaxCommands() != maxCommands {
			t.Error("clients are limited although memory is plentiful")
		}
	})
}
