package conn

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestBufferMemory(t *testing.T) {
	const unit = LargeBuffer
	tests := []struct {
		name    string
		others  int           // units held besides the largest client's; the limit is 100
		release time.Duration // when they are freed, unless they are shed
		shed    bool
		waits   bool
	}{
		{name: "one huge client", release: time.Minute},
		{name: "brief excess", others: 110, release: shedAfter / 2, waits: true},
		{name: "lasting excess", others: 110, release: time.Minute, waits: true, shed: true},
		{name: "large excess", others: 130, release: time.Minute, shed: true},
	}
	for _, tt := range tests {
		synctest.Test(t, func(t *testing.T) {
			b, sheds := new(BufferMemory), make(chan int64, 1)
			largest, others := Gauge{Budget: b}, Gauge{Budget: b}
			b.Largest = func() int64 { return int64(largest.Bytes()) }
			b.Shed = func(keep int64) {
				sheds <- keep
				others.Set(0)
			}
			b.SetLimit(100 * unit)
			largest.Set(1000 * unit)
			others.Set(tt.others * unit)
			time.AfterFunc(tt.release, func() { others.Set(0) })
			start := time.Now()
			b.Await(t.Context())
			waited := time.Since(start)
			time.Sleep(time.Hour)
			if shed := len(sheds) > 0; shed != tt.shed || waited >= shedAfter/2 != tt.waits || waited > 2*shedAfter {
				t.Errorf("shed %v, waited %v; want %+v", shed, waited, tt)
			}
		})
	}
}
