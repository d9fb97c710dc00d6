package backlog

import (
	"sync"
	"testing"
)

func TestShed(t *testing.T) {
	const size = 32 * chunkSize
	j, w := New(size, 0, new(sync.Mutex), new(sync.Mutex))
	for index := uint64(1); index <= 200; index++ {
		w.Begin(index, 0)
		w.Add(new(Subject), [][]byte{[]byte("SET"), make([]byte, chunkSize/2)})
		if w.Commit(index); index%100 != 0 {
			continue
		}
		before := j.Stats().Bytes
		if j.Shed(); before != size || j.Stats().Bytes != size/8 || j.Stats().Oldest.Index >= index {
			t.Errorf("after entry %d: %d bytes became %+v", index, before, j.Stats())
		}
	}
}
