package aggregate

import (
	"github.com/raftkv/raftkv/fsm/search/schema/expr"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/search/ftsearch"
)

// A Result holds the rows of a reply.
type Result struct {
	layout *layout
	format ftsearch.Format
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
	w.Simple(r.format.String())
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
			r.writeValue(w, row.Values[c.shown], r.layout.columns[c.shown].json)
		}
	}
	for _, f := range row.Extra {
		w.BulkString(f.Name)
		r.format.WriteJSON(w, f.Value)
	}
}

func (r *Result) writeValue(w *resp.Writer, v expr.Value, json bool) {
	switch {
	case v.Kind == expr.Null:
		w.Null()
	case v.Kind == expr.List:
		w.Array(len(v.List))
		for _, element := range v.List {
			r.writeValue(w, element, json)
		}
	case json:
		r.format.WriteJSON(w, v.String())
	case v.Kind == expr.Number && r.format == ftsearch.Expand:
		ftsearch.WriteNumber(w, v.Number)
	default:
		w.BulkString(v.String())
	}
}
