package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/snapshot"
	"github.com/raftkv/raftkv/fsm/system"
)

const thinDir = "dir"

func writeThin(t testing.TB, m *Machine) []byte {
	t.Helper()
	s := m.Snapshot()
	defer s.Release()
	var thin bytes.Buffer
	if _, _, err := s.WriteThin(&thin, thinDir); err != nil {
		t.Fatal(err)
	}
	return thin.Bytes()
}

func isThin(stream []byte) bool { return snapshot.IsThin([snapshot.HeadSize]byte(stream)) }

// restartFromThin gives m the state of its own thin snapshot. That state, and the expanded snapshot's, must be want.
func restartFromThin(t *testing.T, m *Machine, store *memoryStore, want []byte) error {
	thin := writeThin(t, m)
	if !isThin(thin) {
		return nil
	}
	var expanded bytes.Buffer
	if err := snapshot.Expand(&expanded, bytes.NewReader(thin), store.checkpoints[thinDir].read); err != nil {
		return err
	}
	if _, size, err := snapshot.Measure(bytes.NewReader(thin)); err != nil || size != int64(expanded.Len()) {
		return fmt.Errorf("measured %d bytes instead of %d: %v", size, expanded.Len(), err)
	}
	plain := New()
	restarted, disk := tiered(t)
	disk.checkpoints, disk.last = store.checkpoints, 1<<20
	if err := errors.Join(plain.Restore(&expanded), restarted.RestoreThin(bytes.NewReader(thin), thinDir)); err != nil {
		return err
	}
	switch {
	case disk.readCount() != 0:
		return errors.New("the restart has read cold values")
	case !bytes.Equal(stream(t, plain), want) || !bytes.Equal(stream(t, restarted), want):
		return errors.New("the thin snapshot has another state")
	case restarted.Bytes() != m.Bytes():
		return fmt.Errorf("the size is %d after the restart, and was %d", restarted.Bytes(), m.Bytes())
	}
	return nil
}

func fillWithColdValues(r *rig, keys int) {
	var lines []string
	for i := range keys {
		lines = append(lines, fmt.Sprintf("SET key:%d %s EX 1000", i, strings.Repeat(fmt.Sprint(i%10), 200+i%7*1000)),
			fmt.Sprintf("HSET hash:%d field %s", i, strings.Repeat("h", 150+i%5*200)))
	}
	for batch := range slices.Chunk(lines, 50) {
		r.do(batch...)
	}
	spillAll(r.m)
}

func TestThinSnapshotLeavesValuesOnDisk(t *testing.T) {
	const keys = 6000 // more than one block of stubs
	r, store := newColdRig(t)
	fillWithColdValues(r, keys)
	want, reads := stream(t, r.m), store.readCount()
	thin := writeThin(t, r.m)
	if len(thin) > 2*keys*40 || store.readCount() != reads {
		t.Errorf("the snapshot has %d bytes, and has read %d values", len(thin), store.readCount()-reads)
	}
	if err := restartFromThin(t, r.m, store, want); err != nil {
		t.Error(err)
	}
	if err := New().Restore(bytes.NewReader(thin)); !errors.Is(err, snapshot.ErrCorrupt) {
		t.Errorf("another node gets %v", err)
	}
	keyless := New()
	if err := keyless.RestoreWithoutKeys(bytes.NewReader(thin)); err != nil || keyless.Bytes() != 0 || keyless.Applied() != r.m.Applied() {
		t.Errorf("without keys: %v, %d bytes at %v", err, keyless.Bytes(), keyless.Applied())
	}
}

func TestFailedExpansionIsIncomplete(t *testing.T) {
	r, store := newColdRig(t)
	fillWithColdValues(r, 10)
	thin, errRead := writeThin(t, r.m), errors.New("cannot read")
	var out bytes.Buffer
	left := 15
	err := snapshot.Expand(&out, bytes.NewReader(thin), func(ref ColdRef) ([]byte, error) {
		if left--; left == 0 {
			return nil, errRead
		}
		return store.checkpoints[thinDir].read(ref)
	})
	if _, invalid := ValidateSnapshot(&out); !errors.Is(err, errRead) || invalid == nil {
		t.Errorf("got %v, and from the output %v", err, invalid)
	}
}

// A load that is short of memory spills at any cluster version, but the previous release must be able to read the node's snapshots.
func TestNoThinSnapshotBeforeItsVersion(t *testing.T) {
	old := &rig{t: t, m: New(), now: start}
	old.system(system.ClusterInit("test"), system.ClusterVersion(feature.ColdValues-1))
	old.do("SET k " + strings.Repeat("v", 1000))
	m := NewScratch(new(memoryStore).tiering(t))
	if err := m.Restore(bytes.NewReader(stream(t, old.m))); err != nil || m.ColdBytes() == 0 {
		t.Fatalf("got %v and %d cold bytes", err, m.ColdBytes())
	}
	if isThin(writeThin(t, m)) {
		t.Error("the snapshot is thin")
	}
}
