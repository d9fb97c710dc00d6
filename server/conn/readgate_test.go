package conn

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

func TestReadGate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, small, large := NewReadGate(), NewWriter(nil, nil, nil, nil), NewWriter(nil, nil, nil, nil)
		large.Replies.Raw(make([]byte, largeReply))
		if g.Leave(nil, small); g.Engaged() {
			t.Error("a small reply engaged the gate")
		}
		if g.Leave(nil, large); !g.Engaged() || large.Memory() < largeReply {
			t.Errorf("after a large reply: engaged %v, %d bytes counted", g.Engaged(), large.Memory())
		}
		start := time.Now()
		for range 2 * runtime.NumCPU() {
			g.Enter() // a read that never ends
		}
		for range quietReads {
			g.Leave(g.Enter(), small)
		}
		if waited := time.Since(start); waited != 3*slotTimeout || g.Engaged() {
			t.Errorf("small reads waited %v, engaged %v; want %v, false", waited, g.Engaged(), 3*slotTimeout)
		}
	})
}
