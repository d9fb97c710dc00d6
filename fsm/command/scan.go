package command

import (
	"math"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
)

// ScanOptions are the arguments of SCAN, SSCAN, HSCAN and ZSCAN.
type ScanOptions struct {
	Cursor     uint64 // not set by ParseScanOptions
	Pattern    string
	HasPattern bool
	Count      int64
	Type       []byte // nil for all types
	NamesOnly  bool   // NOVALUES or NOSCORES
}

// ParseScanOptions parses the options after the cursor of a call of SCAN, SSCAN, HSCAN or ZSCAN.
func ParseScanOptions(v *keyspace.View, call Args) (o ScanOptions, err error) {
	o.Count = 10
	ofKeys, args := Is(call[0], "SCAN"), call[2:]
	if !ofKeys {
		args = args[1:]
	}
	for current := v.ClusterVersion >= feature.Redis88; len(args) > 0; {
		consumed := 2
		switch word := args[0]; {
		case current && Is(word, "NOVALUES"):
			if o.NamesOnly, consumed = true, 1; !Is(call[0], "HSCAN") {
				return o, resp.ErrNoValues
			}
		case current && Is(word, "NOSCORES"):
			if o.NamesOnly, consumed = true, 1; !Is(call[0], "ZSCAN") {
				return o, resp.ErrNoScores
			}
		case len(args) < 2:
			return o, resp.ErrSyntax
		case Is(word, "COUNT"):
			if o.Count, err = ParseInt(args[1]); err != nil {
				return o, err
			}
			if o.Count < 1 {
				return o, resp.ErrSyntax
			}
		case Is(word, "MATCH"):
			o.Pattern, o.HasPattern = string(args[1]), true
		case ofKeys && Is(word, "TYPE"):
			o.Type = append([]byte{}, args[1]...)
		default:
			return o, resp.ErrSyntax
		}
		args = args[consumed:]
	}
	return o, nil
}

// Width returns the number of reply elements per member of a hash or sorted set.
func (o *ScanOptions) Width() int { return 2 - BoolInt(o.NamesOnly) }

// StartScan parses the arguments of SSCAN and ZSCAN and looks up the collection. If the key is
// missing, it writes the whole reply and ok is false.
func StartScan[V keyspace.Collection](v *keyspace.View, args Args, w *resp.Writer) (c V, o ScanOptions, ok bool, err error) {
	cursor, ok := ParseCursor(v, args[2])
	if !ok {
		return c, o, false, resp.ErrInvalidCursor
	}
	c, ok, err = keyspace.Find[V](v, args[1])
	if err != nil {
		return c, o, false, err
	}
	w.Array(2)
	if !ok { // Redis skips the options for a missing key
		w.BulkString("0")
		w.Array(0)
		return c, o, false, nil
	}
	o, err = ParseScanOptions(v, args)
	o.Cursor = cursor
	return c, o, err == nil, err
}

// ScanCount returns the value of the last COUNT in a scan's options, or 0.
func ScanCount(options Args) int {
	for i := len(options) - 2; i >= 0; i-- {
		if Is(options[i], "COUNT") {
			n, _ := decimal.ParseInt(options[i+1])
			return int(min(max(n, 0), math.MaxInt32))
		}
	}
	return 0
}
