package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

var allowCold = system.SettingsSet(system.Value{Name: system.ColdValues, N: 1})

// memoryStore stands in for the disk of a node with data tiering.
type memoryStore struct {
	mu    sync.Mutex
	last  uint32
	reads int
	full  bool

	pageSize int // 0 for the default

	watchApply   bool // count readsInApply
	readsInApply int

	checkpoints map[string]*memoryCheckpoint
	unlinkable  uint32 // checkpoints cannot keep the files whose numbers are multiples of this
}

// readCount returns reads while pages may be prefetched.
func (s *memoryStore) readCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reads
}

func (s *memoryStore) tiering(t testing.TB) *Tiering {
	return &Tiering{
		NewFiles: func() ColdFiles { return &memoryFiles{memoryStore: s, data: make(map[uint32][]byte)} },
		Fail:     func(err error) { t.Fatal(err) },
		PageSize: s.pageSize,
	}
}

type memoryFiles struct {
	*memoryStore
	data    map[uint32][]byte
	current uint32
}

func (f *memoryFiles) Append(values [][]byte, refs []ColdRef) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.full {
		return errors.New("the disk is full")
	}
	for i, v := range values {
		if f.current == 0 || len(f.data[f.current]) > 256<<10 {
			f.last++
			f.current = f.last
		}
		refs[i] = ColdRef{File: f.current, Offset: uint32(len(f.data[f.current])), Len: uint32(len(v))}
		f.data[f.current] = append(f.data[f.current], v...)
	}
	return nil
}

func (f *memoryFiles) Read(ref ColdRef) ([]byte, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.watchApply && calledBy("(*Machine).Apply") {
		f.readsInApply++
	}
	if f.reads++; f.data[ref.File] == nil {
		return nil, fmt.Errorf("file %d was removed", ref.File)
	}
	return bytes.Clone(f.data[ref.File][ref.Offset:][:ref.Len]), nil
}

// calledBy reports whether the name of a function on the stack contains name.
func calledBy(name string) bool {
	var pcs [128]uintptr
	for frames, more := runtime.CallersFrames(pcs[:runtime.Callers(2, pcs[:])]), true; more; {
		var frame runtime.Frame
		if frame, more = frames.Next(); strings.Contains(frame.Function, name) {
			return true
		}
	}
	return false
}

func (f *memoryFiles) NewScanner() func(ColdRef) ([]byte, error) { return f.Read }

func (f *memoryFiles) Sealed() ColdUsage {
	f.mu.Lock()
	defer f.mu.Unlock()
	sizes := make(ColdUsage)
	for file, data := range f.data {
		if file != f.current {
			sizes[file] = int64(len(data))
		}
	}
	return sizes
}

func (f *memoryFiles) Size() (size int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, data := range f.data {
		size += int64(len(data))
	}
	return size
}

func (f *memoryFiles) Seal() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.current = 0
}

func (f *memoryFiles) Remove(file uint32) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.data, file)
}

func (f *memoryFiles) Close() {}

// tiered returns an empty Machine that keeps as little as possible in memory.
func tiered(t testing.TB) (*Machine, *memoryStore) {
	m, store := New(), new(memoryStore)
	m.SetTiering(store.tiering(t))
	return m, store
}

func newColdRig(t testing.TB) (*rig, *memoryStore) {
	m, store := tiered(t)
	return initCold(t, m), store
}

// initCold returns a rig for an empty Machine with tiering.
func initCold(t testing.TB, m *Machine) *rig {
	r := &rig{t: t, m: m, now: start}
	r.system(system.ClusterInit("test"), system.ClusterVersion(feature.Newest))
	r.system(allowCold)
	return r
}

func spillAll(m *Machine) {
	for m.spiller.Step() {
	}
}

// memoryCheckpoint is a copy of some files, which its memoryStore keeps by directory.
type memoryCheckpoint struct {
	files *memoryFiles
	data  map[uint32][]byte
}

func (f *memoryFiles) NewCheckpoint(dir string) ColdCheckpoint {
	f.mu.Lock()
	defer f.mu.Unlock()
	c := &memoryCheckpoint{f, make(map[uint32][]byte)}
	if f.checkpoints == nil {
		f.checkpoints = make(map[string]*memoryCheckpoint)
	}
	f.checkpoints[dir] = c
	return c
}

func (c *memoryCheckpoint) Keep(file uint32) bool {
	c.files.mu.Lock()
	defer c.files.mu.Unlock()
	if c.files.unlinkable != 0 && file%c.files.unlinkable == 0 {
		return false
	}
	c.data[file] = c.files.data[file]
	return true
}

func (c *memoryCheckpoint) Finish() ([]byte, error) { return []byte("manifest"), nil }

func (c *memoryCheckpoint) read(ref ColdRef) ([]byte, error) {
	return c.data[ref.File][ref.Offset:][:ref.Len], nil
}

func (f *memoryFiles) Restore(dir string) func([]byte) error {
	return func(manifest []byte) error {
		f.mu.Lock()
		defer f.mu.Unlock()
		if string(manifest) != "manifest" {
			return fmt.Errorf("the manifest is %q", manifest)
		}
		for file, data := range f.checkpoints[dir].data {
			f.data[file] = slices.Clip(data)
		}
		return nil
	}
}
