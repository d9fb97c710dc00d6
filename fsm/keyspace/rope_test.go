//go:build timing

package keyspace

import (
	"runtime"
	"sync"
	"testing"
)

// Storing a long string must be preemptible, so the garbage collector can complete many cycles
// during the copy instead of one or two.
func TestStoringIsPreemptible(t *testing.T) {
	text := make([]byte, 256<<20)
	for range 20 { // a busy machine may need several tries
		r := &rope{}
		r.extend(len(text))
		var collecting sync.WaitGroup
		done, n := make(chan struct{}), 0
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
		r.write(0, text)
		close(done)
		if collecting.Wait(); n > 4 {
			return
		}
	}
	t.Error("the garbage collector waits for the copy")
}
