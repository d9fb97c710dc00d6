package aggregate

import (
	"github.com/raftkv/raftkv/fsm/search/schema/expr"
	"github.com/raftkv/raftkv/resp"
)

// A Result holds the rows of a reply.
type Result struct {
	layout *layout
	rows   []*Row
	total  int // the rows before the last LIMIT
	bytes  int // an upper bound of the rows' memory
}

// Write writes the reply of a request without a cursor.
func (r *Result) Write(w *resp.Writer) {
	if w.Proto() == 2 {
		w.Array(1 + len(r.rows))
		w.Int(int64(r.total))
		for _, row := range r.rows {
			r.writeRow(w, row)
		}
		return
	}
	w.Map(5)
	w.Simple("attributes")
	w.Array(0)
	w.Simple("format")
	w.Simple("STRING")
	w.Simple("results")
	w.Array(len(r.rows))
	for _, row := range r.rows {
		w.Map(2)
		w.Simple("extra_attributes")
		r.writeRow(w, row)
		w.Simple("values")
		w.Array(0)
	}
	w.Simple("total_results")
	w.Int(int64(r.total))
	w.Simple("warning")
	w.Array(0)
}

func (r *Result) writeRow(w *resp.Writer, row *Row) {
	shown := func(c column) bool { return c.shown >= 0 && row.Values[c.shown].Kind != expr.Missing }
	n := len(row.Extra)
	for _, c := range r.layout.columns {
		if shown(c) {
			n++
		}
	}
	w.Map(n)
	for _, c := range r.layout.columns {
		if shown(c) {
			w.BulkString(c.name)
			writeValue(w, row.Values[c.shown])
		}
	}
	for _, f := range row.Extra {
		w.BulkString(f.Name)
		w.BulkString(f.Value)
	}
}

func writeValue(w *resp.Writer, v expr.Value) {
	switch v.Kind {
	case expr.Null:
		w.Null()
	case expr.List:
		w.Array(len(v.List))
		for _, element := range v.List {
			writeValue(w, element)
		}
	default:
		w.BulkString(v.String())
	}
}
