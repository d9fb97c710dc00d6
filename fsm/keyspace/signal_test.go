package keyspace

import (
	"bytes"
	"runtime"
	"testing"
)

// One TS.MADD can signal the destination of each rule for each sample.
func TestSignalsShareRepeatedKeys(t *testing.T) {
	const signals, keySize = 20_000, 4 << 10
	keys := [][]byte{bytes.Repeat([]byte("a"), keySize), bytes.Repeat([]byte("b"), keySize), {}}
	var s Signals
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for i := range signals {
		s.add(0, keys[i%len(keys)])
	}
	runtime.ReadMemStats(&after)
	if n := after.TotalAlloc - before.TotalAlloc; n > signals*keySize/4 {
		t.Errorf("the signals of three keys have allocated %d bytes", n)
	}
	for i, signal := range s.List() {
		if signal.Key == nil || !bytes.Equal(signal.Key, keys[i%len(keys)]) {
			t.Fatalf("signal %d has the key %.10q", i, signal.Key)
		}
	}
}
