package aggregate

import (
	"github.com/raftkv/raftkv/fsm/search/schema/expr"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/search/ftsearch"
)

// A Result holds the rows of a reply.
type Result struct {
	layout *layout
	style
	rows  []*Row
	total int // the rows before the last LIMIT
	bytes int // an upper bound of the rows' memory
}

// style holds the options that shape a reply.
type style struct {
	format       ftsearch.Format
	noContent    bool
	withSortKeys bool
	sortColumn   int // the first key of the last SORTBY, or -1
}

// Write writes the reply of a request without a cursor.
func (r *Result) Write(w *resp.Writer) {
	if w.Proto() == 2 {
		w.Array(1 + len(r.rows)*r.rowLength())
		w.Int(int64(r.total))
		for _, row := range r.rows {
			r.writeValues(w, row, func(string) {})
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
		w.Map(r.rowLength() + 1)
		r.writeValues(w, row, w.Simple)
		w.Simple("values")
		w.Array(0)
	}
	w.Simple("total_results")
	w.Int(int64(r.total))
	w.Simple("warning")
	w.Array(0)
}

// rowLength returns the number of values that writeValues writes.
func (s *style) rowLength() (n int) {
	if s.withSortKeys {
		n++
	}
	if !s.noContent {
		n++
	}
	return n
}

// writeValues writes the values of a row, and calls label with the name of each before it.
func (r *Result) writeValues(w *resp.Writer, row *Row, label func(string)) {
	if r.withSortKeys {
		label("sortkey")
		r.writeSortKey(w, row)
	}
	if !r.noContent {
		label("extra_attributes")
		r.writeRow(w, row)
	}
}

func (r *Result) writeSortKey(w *resp.Writer, row *Row) {
	var key expr.Value
	if r.sortColumn >= 0 {
		key = row.Values[r.sortColumn]
	}
	switch key.Kind {
	case expr.Number:
		w.BulkString("#" + ftsearch.FormatSortKey(key.Number))
	case expr.String:
		w.BulkString("$" + key.Text)
	default:
		w.Null()
	}
}

func (r *Result) writeRow(w *resp.Writer, row *Row) {
	shown := func(c column) bool { return c.shown >= 0 && row.Values[c.shown].Kind != expr.Missing }
	n := len(row.Extra)
	for _, c := range r.layout.columns {
		if shown(c) {
			n++
		}
	}
	if row.Explanation == nil {
		w.Map(n)
	} else {
		w.Map(n + 1)
		w.Simple("score")
		w.Array(2)
		w.Double(-row.Distance)
		ftsearch.WriteExplanation(w, row.Explanation)
	}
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
	case v.Kind == expr.Map:
		w.Map(len(v.List) / 2)
		for _, element := range v.List {
			r.writeValue(w, element, false)
		}
	case json || v.Kind == expr.JSON:
		r.format.WriteJSON(w, v.String())
	case v.Kind == expr.Number && r.format == ftsearch.Expand:
		ftsearch.WriteNumber(w, v.Number)
	default:
		w.BulkString(v.String())
	}
}
