package server

import (
	"runtime"
)

// retainedHeap returns the live heap without the contents of pools.
func retainedHeap() int {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

func (s *testServer) bufferBytes() (n int) {
	for _, c := range s.shared.Clients.All() {
		n += c.Buffers().Total()
	}
	return n
}
