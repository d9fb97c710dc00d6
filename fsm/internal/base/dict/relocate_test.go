package dict

import (
	"bytes"
	"fmt"
	"testing"
)

// Relocated pages are overwritten, which neither the table, its cursor nor a snapshot may notice.
func TestRelocate(t *testing.T) {
	const records = 20_000
	table, cursor := New(), new(Cursor)
	data := func(i int, version string) []byte { return fmt.Appendf(nil, "%100d%s", i, version) }
	put := func(count int, version string) {
		for i := range count {
			cursor.Seek(table, uint64(i), nil, nil)
			cursor.Put(nil, nil, data(i, version), nil)
		}
	}
	relocate := func() (moved int) {
		for rank := 0; rank < table.Len(); {
			rank = table.Relocate(rank, func(page []byte) []byte {
				moved += len(page)
				defer clear(page)
				return bytes.Clone(page)
			})
		}
		return moved
	}
	check := func(table *Table, count int, version string) {
		t.Helper()
		for i := range count {
			if r, _ := table.Get(uint64(i), nil); !bytes.Equal(r.Data, data(i, version)) {
				t.Fatalf("record %d is %q, want version %s", i, r.Data, version)
			}
		}
	}
	put(records, "old")
	if got := relocate(); got < 100*records {
		t.Errorf("moved %d bytes, want all pages", got)
	}
	if got := cursor.Record().Data; !bytes.Equal(got, data(records-1, "old")) {
		t.Errorf("the cursor reads %q, want the last record", got)
	}
	snapshot := table.Snapshot()
	put(records/2, "new")
	relocate()
	check(snapshot, records, "old")
	check(table, records/2, "new")
}
