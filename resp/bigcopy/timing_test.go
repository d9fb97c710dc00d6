//go:build timing

package bigcopy

import (
	"runtime"
	"sync"
	"testing"
)

// The garbage collector must be able to stop the world repeatedly during a large copy. If the copy
// were not preemptible, it would run only once or twice.
func TestLargeCopyIsPreemptible(t *testing.T) {
	src := make([]byte, 256<<20)
	for range 20 { // retry, in case the machine is busy
		dst := make([]byte, 0, len(src))
		if collections(func() { Append(dst, src) }) > 4 {
			return
		}
	}
	t.Error("the garbage collector waits for the copy")
}

// collections returns the number of GC cycles that run during fn.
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
