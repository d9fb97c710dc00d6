package datadir

import (
	"os"
	"reflect"
	"testing"
)

// The file is overwritten in place so that a node can start on a full disk. A torn write must leave
// the previous content readable.
func TestStartsAreWrittenInPlace(t *testing.T) {
	dir, err := Open(t.TempDir(), "n1")
	must(t, err)
	defer dir.Close()
	d, known, err := dir.OpenStarts()
	if err != nil || !reflect.DeepEqual(known, Starts{}) {
		t.Fatalf("a new file: %v, %v", known, err)
	}
	last := Starts{Cluster: "u", Words: []uint64{1, 1<<64 - 1}, Others: map[string]Start{"b": {"d", 7, "h:1", 3, 2, 30}}}
	for i := range uint64(5) {
		last.Words = append(last.Words, i)
		if err := d.Save(last, true); err != nil {
			t.Fatal(err)
		}
	}
	synced := d.slots.durableSlot
	newer := last
	newer.Starts = 9
	for range 3 { // unsynced writes must not touch the durable slot
		if err := d.Save(newer, false); err != nil {
			t.Fatal(err)
		}
	}
	d.Close()
	reread := func(want Starts) {
		t.Helper()
		d, known, err := dir.OpenStarts()
		if err != nil || !reflect.DeepEqual(known, want) {
			t.Errorf("got %+v, %v, want %+v", known, err, want)
		}
		d.Close()
	}
	reread(newer)
	if info, err := os.Stat(dir.File(StartsFileName)); err != nil || info.Size() != 2*slotSize {
		t.Errorf("it has grown: %v, %v", info.Size(), err)
	}
	f, err := os.OpenFile(dir.File(StartsFileName), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	f.WriteAt([]byte("torn"), int64((1-synced)*slotSize+100))
	reread(last)
	f.WriteAt([]byte("torn"), int64(synced*slotSize+100))
	f.Close()
	reread(Starts{})
}
