package logstore

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestCacheDropsOldEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCache()
		wantFirst := func(after time.Duration, want uint64) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			if c.get(want-1, new(raft.Log)) || !c.get(want, new(raft.Log)) {
				t.Errorf("the oldest entry is %d, want %d", c.first, want)
			}
		}
		add := func(index uint64, size int) { c.add([]*raft.Log{{Index: index, Data: make([]byte, size)}}) }
		add(1, 1<<20)
		add(2, 1<<20)
		wantFirst(cacheAge/2, 1)
		add(3, 1<<20)
		add(4, 1<<20)
		wantFirst(cacheAge/2, 3)
		wantFirst(time.Hour, 4)
		add(5, 100)
		add(6, 100)
		wantFirst(time.Hour, 5)
		if c.expiring {
			t.Error("a timer runs although the cache is small")
		}
	})
}
