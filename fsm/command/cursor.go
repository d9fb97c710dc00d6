package command

import (
	"strconv"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// A cursor is a position of up to 16 digits, but Lua prints only 14, as in 1.2345678901234e+15. From
// feature.RoundCursors on, a long cursor is a multiple of cursorUnit, which Lua prints without loss, and
// that notation is accepted. Cursors are still positions, so those of earlier versions keep their meaning.
const (
	minLongCursor = 1e14
	cursorUnit    = 100
	// cursorSlack is the most by which Lua rounds up a cursor of an earlier version. A cursor in Lua's
	// notation resumes that much earlier, so that it skips nothing.
	cursorSlack = cursorUnit / 2
)

// ParseCursor parses a cursor like C's strtoul without leading spaces: an optional sign and decimal
// digits, up to a NUL. A minus negates modulo 2^64, and an empty string is 0. Source:
// redis/src/db.c:parseScanCursorOrReply. It also accepts Lua's notation for a long cursor.
func ParseCursor(v *keyspace.View, arg []byte) (cursor uint64, ok bool) {
	if cursor, ok = parseDigits(arg); ok || v.ClusterVersion < feature.RoundCursors {
		return cursor, ok
	}
	return parseLuaCursor(arg)
}

func parseDigits(arg []byte) (cursor uint64, ok bool) {
	arg = CutNUL(arg)
	if len(arg) == 0 {
		return 0, true
	}
	negative := arg[0] == '-'
	if negative || arg[0] == '+' {
		arg = arg[1:]
	}
	cursor, err := strconv.ParseUint(string(arg), 10, 64) // base 10 rejects signs and "_"
	if err != nil {
		return 0, false
	}
	if negative {
		cursor = -cursor
	}
	return cursor, true
}

// parseLuaCursor accepts exactly what Lua prints for a number of 15 or 16 digits.
func parseLuaCursor(arg []byte) (cursor uint64, ok bool) {
	if len(arg) > len("1.2345678901234e+15") {
		return 0, false
	}
	n, err := strconv.ParseFloat(string(arg), 64)
	if err != nil || !(minLongCursor <= n && n < minLongCursor*cursorUnit) || strconv.FormatFloat(n, 'e', -1, 64) != string(arg) {
		return 0, false
	}
	return uint64(n) - cursorSlack, true
}

// ScanPage runs one call of a scan, and returns the cursor for the reply. scan visits count records from a
// position on, and returns the position of the next record, or 0 at the end.
//
// The cursor is rounded down into the gap before the next record. If the gap is too narrow, the page grows
// to the next gap, so that no record is returned twice and every call makes progress.
func ScanPage(v *keyspace.View, o *ScanOptions, scan func(from uint64, count int) (next uint64)) (cursor string) {
	next := scan(o.Cursor, int(o.Count))
	for ; next >= minLongCursor && v.ClusterVersion >= feature.RoundCursors; next = scan(next, 1) {
		if round := next - next%cursorUnit; scan(round-cursorSlack, 0) == next {
			return strconv.FormatUint(round, 10)
		}
	}
	return strconv.FormatUint(next, 10)
}
