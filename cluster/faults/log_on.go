//go:build faults

package faults

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Log wraps s so that, with AckEarly enabled, entries are acknowledged before they are written.
func Log(s raft.LogStore) raft.LogStore {
	if !On(AckEarly) {
		return s
	}
	l := &delayedLog{LogStore: s}
	go func() {
		for range time.Tick(300 * time.Millisecond) {
			l.flush()
		}
	}()
	return l
}

// delayedLog buffers entries in memory and writes them periodically.
type delayedLog struct {
	raft.LogStore
	mu      sync.Mutex
	pending []*raft.Log // contiguous with the store's last entry; guarded by mu
}

func (l *delayedLog) flush() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.pending) > 0 && l.LogStore.StoreLogs(l.pending) == nil {
		l.pending = nil
	}
}

func (l *delayedLog) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

// StoreLogs writes the bootstrap configuration immediately. If that were lost, the node could never
// lead again and the tests could not observe the lost writes.
func (l *delayedLog) StoreLogs(es []*raft.Log) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if es[0].Index == 1 {
		return l.LogStore.StoreLogs(es)
	}
	l.pending = append(l.pending, es...)
	return nil
}

func (l *delayedLog) GetLog(index uint64, log *raft.Log) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.pending) > 0 && index >= l.pending[0].Index && index-l.pending[0].Index < uint64(len(l.pending)) {
		*log = *l.pending[index-l.pending[0].Index]
		return nil
	}
	return l.LogStore.GetLog(index, log)
}

func (l *delayedLog) LastIndex() (uint64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if k := len(l.pending); k > 0 {
		return l.pending[k-1].Index, nil
	}
	return l.LogStore.LastIndex()
}

func (l *delayedLog) FirstIndex() (uint64, error) {
	l.flush()
	return l.LogStore.FirstIndex()
}

func (l *delayedLog) DeleteRange(min, max uint64) error {
	l.flush()
	return l.LogStore.DeleteRange(min, max)
}
