package coldstore

import (
	"container/list"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestReadsInFlightAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hung []*list.Element
		for range maxBlocked {
			hung = append(hung, beginBlocked())
		}
		var began atomic.Bool
		go func() {
			defer endBlocked(beginBlocked())
			began.Store(true)
		}()
		if synctest.Wait(); began.Load() {
			t.Error("a read began above the limit")
		}
		endBlocked(hung[0])
		if synctest.Wait(); !began.Load() {
			t.Error("a read still waits below the limit")
		}
		for _, read := range hung[1:] {
			endBlocked(read)
		}
	})
}
