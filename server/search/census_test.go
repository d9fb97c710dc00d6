package search

import (
	"testing"
	"time"
)

// A node has no saved size after an upgrade, or when it joins.
func TestStartWithoutASavedSizeReservesRoom(t *testing.T) {
	const documents = 20_000
	r := newRig(t)
	r.line("FT.CREATE i SCHEMA n TAG")
	r.writeNumbers(0, documents)
	r.count("i", "*")
	want := r.Bytes()
	r.stop()

	r.start(func(c *Config) { c.Dir = t.TempDir() })
	resume := r.pause()
	x := r.current().byName["i"]
	for deadline := time.Now().Add(time.Minute); r.reserved() < want*3/4; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%d bytes are reserved for an index of %d", r.reserved(), want)
		}
		if x.documents.Load() < documents/10 { // in place of the workers
			v := r.m.PinState(nil)
			r.walker.stride(v, 1)
			v.Close()
			x.tryStride()
		}
	}
	resume()
	r.count("i", "*")
	if _, pending := r.Memory(); pending != 0 {
		t.Errorf("%d bytes are still reserved after the build", pending)
	}
}
