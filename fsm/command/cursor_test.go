package command

import (
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// densePositions has gaps that are too narrow for a round cursor, at each length of cursor.
func densePositions() (all []uint64) {
	for _, base := range []uint64{1, 1e14 - 200, 1e15 - 200, 1<<53 - 1000} {
		for _, offset := range []uint64{0, 1, 99, 149, 150, 196, 200, 251, 400, 549, 660, 799, 999} {
			all = append(all, base+offset)
		}
	}
	return all
}

// page returns one record, or a few, from the cursor on.
func page(t *testing.T, version uint64, cursor string) (found []uint64, next string) {
	t.Helper()
	v, all := &keyspace.View{}, densePositions()
	v.ClusterVersion = version
	from, ok := ParseCursor(v, []byte(cursor))
	if !ok {
		t.Fatalf("the cursor %s is invalid", cursor)
	}
	next = ScanPage(v, &ScanOptions{Cursor: from, Count: 1}, func(from uint64, count int) uint64 {
		i, _ := slices.BinarySearch(all, from)
		if found = append(found, all[i:i+count]...); i+count == len(all) {
			return 0
		}
		return all[i+count]
	})
	return found, next
}

// throughLua is tostring(tonumber(cursor)).
func throughLua(cursor string) string {
	n, _ := strconv.ParseFloat(cursor, 64)
	return fmt.Sprintf("%.14g", n)
}

func TestScanPagesReturnEachRecordOnce(t *testing.T) {
	for name, convert := range map[string]func(string) string{"verbatim": func(s string) string { return s }, "through Lua": throughLua} {
		var got []uint64
		for cursor := "0"; len(got) < 1000; {
			found, next := page(t, feature.RoundCursors, cursor)
			if got, cursor = append(got, found...), convert(next); next == "0" {
				break
			}
		}
		if want := densePositions(); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}

func TestEarlierCursorsSkipNothing(t *testing.T) {
	all := densePositions()
	for i, want := range all[1:] {
		_, cursor := page(t, feature.RoundCursors-1, fmt.Sprint(all[i]))
		if cursor != fmt.Sprint(want) {
			t.Errorf("got the cursor %s, want the position %d", cursor, want)
		}
		if found, _ := page(t, feature.RoundCursors, cursor); found[0] != want {
			t.Errorf("%s resumes at %d", cursor, found[0])
		}
		if found, _ := page(t, feature.RoundCursors, throughLua(cursor)); found[0] > want {
			t.Errorf("%s resumes at %d, after %d", throughLua(cursor), found[0], want)
		}
	}
}

func TestOtherNotationsAreInvalidCursors(t *testing.T) {
	v := &keyspace.View{}
	v.ClusterVersion = feature.RoundCursors
	for _, cursor := range []string{"1e3", "1e+03", "1e15", "1E+15", "1.0e+15", "-1e+15", "1e+16", "1.23456789012345e+15", "NaN", "1.5"} {
		if n, ok := ParseCursor(v, []byte(cursor)); ok {
			t.Errorf("%s: got %d, want an error", cursor, n)
		}
	}
}
