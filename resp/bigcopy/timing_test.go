//go:build timing

package bigcopy

import (
	"runtime"
	"sync"
	"testing"
)

// The garbage collector has to stop all goroutines for a moment. It can do so again and
// again while much is copied; if the copy could not be interrupted, it would run only
// once or twice.
func TestLargeCopyIsInterrupted(t *testing.T) {
	src := make([]byte, 256<<20)
	for range 20 { // the machine may have had no time for it
		dst := make([]byte, 0, len(src))
		if collections(func() { Append(dst, src) }) > 4 {
			return
		}
	}
	t.Error("the garbage collector waits for the copy")
}

// collections returns how often the garbage collector runs while fn does.
func collections(fn func()) (n int) {
	var collecting sync.WaitGroup
	done := make(chan struct{})
	collecting.Go(func() {
		for ; ; n++ {
			select {
			case <-done:
				return
			default:
				runtime.GC()
			}
		}
	})
	fn()
	close(done)
	collecting.Wait()
	return n
}
