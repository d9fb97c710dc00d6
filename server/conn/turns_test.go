package conn

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

func TestReadsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, small, large := new(BufferMemory), NewWriter(nil, nil, nil, nil), NewWriter(nil, nil, nil, nil)
		large.Replies.Raw(make([]byte, largeReply))
		if b.EndRead(nil, small); b.LimitsReads() {
			t.Error("reads are limited after a small reply")
		}
		if b.EndRead(nil, large); !b.LimitsReads() || large.Memory() < largeReply {
			t.Errorf("after a large reply: limited %v, %d bytes counted", b.LimitsReads(), large.Memory())
		}
		start, timeout := time.Now(), turnTimeouts[reading].first
		for range 2 * runtime.NumCPU() {
			b.AwaitRead(t.Context()) // a read that never ends
		}
		for range quietReads {
			b.EndRead(b.AwaitRead(t.Context()), small)
		}
		if waited := time.Since(start); waited < 2*timeout || waited > 3*timeout || b.LimitsReads() {
			t.Errorf("small reads waited %v, limited %v; want two or three times %v, false", waited, b.LimitsReads(), timeout)
		}
	})
}

func TestKilledWaiterLeavesTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, start := new(BufferMemory), time.Now()
		b.SetLimit(largeReply)
		first := b.AwaitReceive(t.Context(), largeReply)
		killed, kill := context.WithTimeout(t.Context(), time.Millisecond)
		defer kill()
		if second := b.AwaitReceive(killed, largeReply); first == nil || second != nil {
			t.Fatalf("got the turns %v and %v, want only the first", first, second)
		}
		time.AfterFunc(time.Millisecond, first.End)
		if third := b.AwaitReceive(t.Context(), largeReply); third == nil || time.Since(start) != 2*time.Millisecond {
			t.Errorf("got %v after %v, want a turn when the first ends", third, time.Since(start))
		}
	})
}

// The exchanges that a sender waits for may be waiting for the relayed command.
func TestRelayedInputDoesNotWaitForExchanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &BufferMemory{Draining: func() bool { return false }}
		b.SetLimit(100 << 20)
		(&Gauge{Budget: b}).Set(80 << 20)
		exchange, start := b.AwaitExchange(t.Context()), time.Now()
		sent := make(chan struct{})
		go func() {
			b.awaitInput(t.Context(), false).End()
			close(sent)
		}()
		synctest.Wait()
		b.awaitInput(t.Context(), true).End()
		if waited := time.Since(start); waited != 0 {
			t.Errorf("the relayed command waited %v", waited)
		}
		select {
		case <-sent:
			t.Error("a client's command did not wait for the exchange")
		default:
		}
		exchange.End()
		<-sent
	})
}
