package conn

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestCopiesTakeTurnsBeyondTheirShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const share = 4
		b, start := new(BufferMemory), time.Now()
		b.SetLimit(share * LargeCopy * copyDivisor)
		(&Gauge{Budget: b}).Set(share * LargeCopy * copyDivisor / 2) // other buffers do not count toward the share
		var copies [share + 2]Copy
		for i := range share + 1 {
			b.AwaitCopy(t.Context(), &copies[i], LargeCopy)
		}
		holder := &copies[share]
		if b.AwaitCopy(t.Context(), holder, 2*LargeCopy); time.Since(start) != 0 {
			t.Fatalf("the share and the first turn took %v", time.Since(start))
		}
		time.AfterFunc(time.Millisecond, holder.End)
		if b.AwaitCopy(t.Context(), &copies[share+1], LargeCopy); time.Since(start) != time.Millisecond {
			t.Errorf("the next copy waited %v, want until the turn has ended", time.Since(start))
		}
		synctest.Wait()
		for i := range copies {
			copies[i].End()
		}
		if bytes, turns := b.copied.Load(), b.turns[copying].count(); bytes != 0 || turns != 0 {
			t.Errorf("%d bytes and %d turns remain", bytes, turns)
		}
	})
}
