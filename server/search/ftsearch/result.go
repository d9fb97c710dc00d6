package ftsearch

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/search/index"
)

// A Result is the outcome of a search on some or all documents. It shares no memory that changes, and
// encoding/gob can carry it.
type Result struct {
	Total   int
	Rows    []Row
	Divisor float64 // see index.Matches
}

// A Row is one document of a Result.
type Row struct {
	Key      string
	Version  uint64
	Score    float64
	Distance float64 // of a KNN query
	SortKey  SortKey
	Fields   []Field
	Payload  string // with WITHPAYLOADS; "" for none

	Explanation *index.Explanation // nil without EXPLAINSCORE
}

// A SortKey is a document's value in the field of SORTBY. The field's type selects Number or Text.
type SortKey struct {
	Present bool
	Number  float64
	Text    string
}

// A Field is a name and a value in the reply.
type Field struct{ Name, Value string }

func sizeOf[T any]() int { return int(reflect.TypeFor[T]().Size()) }

func (f Field) size() int { return sizeOf[Field]() + len(f.Name) + len(f.Value) }

// Size returns the approximate memory of r in bytes.
func (r *Result) Size() (n int) {
	for i := range r.Rows {
		row := &r.Rows[i]
		n += sizeOf[Row]() + len(row.Key) + len(row.Payload) + len(row.SortKey.Text) + row.Explanation.Size()
		for _, f := range row.Fields {
			n += f.size()
		}
	}
	return n
}

// Merge combines the results of RunPart on disjoint sets of documents into the result for all of them.
func (r *Request) Merge(parts []*Result, meter *workmem.Meter) (*Result, error) {
	merged, rows := new(Result), 0
	for _, part := range parts {
		merged.Total, rows = merged.Total+part.Total, rows+len(part.Rows)
		if slices.ContainsFunc(part.Rows, func(row Row) bool { return row.Score != 0 }) {
			merged.Divisor = max(merged.Divisor, part.Divisor)
		}
	}
	if !meter.Reserve(rows * sizeOf[Row]()) {
		return nil, resp.ErrWorkingMemory
	}
	merged.Rows = make([]Row, 0, rows)
	for _, part := range parts {
		for _, row := range part.Rows {
			if row.Score != 0 {
				row.Score *= part.Divisor / merged.Divisor
			}
			if row.Explanation != nil && r.scorer == index.BM25StdNorm {
				row.Explanation.Normalize(row.Score, merged.Divisor)
			}
			merged.Rows = append(merged.Rows, row)
		}
	}
	if k, ok := r.Query.KNN(); ok {
		slices.SortFunc(merged.Rows, func(a, b Row) int { return cmp.Or(cmp.Compare(a.Distance, b.Distance), compareWrites(&a, &b)) })
		merged.Total, merged.Rows = min(merged.Total, k), merged.Rows[:min(len(merged.Rows), k)]
	}
	slices.SortFunc(merged.Rows, func(a, b Row) int { return r.compare(&a, &b) })
	merged.Rows = merged.Rows[min(r.offset, len(merged.Rows)):min(r.offset+r.limit, len(merged.Rows))]
	return merged, nil
}

// compare orders the rows of the reply. As in Redis, rows without a sort key come last in either
// direction, and ties are in the order of their last writes, reversed by DESC.
func (r *Request) compare(a, b *Row) int {
	var order int
	switch {
	case r.sort == nil:
		order = cmp.Compare(b.Score, a.Score)
	case a.SortKey.Present && !b.SortKey.Present:
		return -1
	case b.SortKey.Present && !a.SortKey.Present:
		return 1
	default:
		order = cmp.Or(cmp.Compare(a.SortKey.Number, b.SortKey.Number), cmp.Compare(a.SortKey.Text, b.SortKey.Text))
	}
	if order == 0 {
		order = compareWrites(a, b)
	}
	if r.descending {
		return -order
	}
	return order
}

func compareWrites(a, b *Row) int {
	if a.Version != b.Version {
		return cmp.Compare(a.Version, b.Version)
	}
	return cmp.Compare(a.Key, b.Key)
}

// Write writes the reply for a result of Run or Merge.
func (r *Request) Write(w *resp.Writer, result *Result) {
	if w.Proto() == 2 {
		w.Array(1 + len(result.Rows)*r.rowLength())
		w.Int(int64(result.Total))
		for i := range result.Rows {
			r.writeRow(w, &result.Rows[i], func(string) {})
		}
		return
	}
	w.Map(5)
	w.Simple("attributes")
	w.Array(0)
	w.Simple("format")
	w.Simple(r.format.String())
	w.Simple("results")
	w.Array(len(result.Rows))
	for i := range result.Rows {
		w.Map(r.rowLength() + 1)
		r.writeRow(w, &result.Rows[i], w.Simple)
		w.Simple("values")
		w.Array(0)
	}
	w.Simple("total_results")
	w.Int(int64(result.Total))
	w.Simple("warning")
	w.Array(0)
}

// rowLength returns the number of values that writeRow writes.
func (r *Request) rowLength() int {
	n := 1
	for _, written := range [...]bool{r.withScores, r.withPayloads, r.withSortKeys, !r.noContent} {
		if written {
			n++
		}
	}
	return n
}

// writeRow writes the values of a row, and calls label with the name of each before it.
func (r *Request) writeRow(w *resp.Writer, row *Row, label func(string)) {
	label("id")
	w.BulkString(row.Key)
	if r.withScores {
		label("score")
		writeScore(w, row)
	}
	if r.withPayloads {
		label("payload")
		if row.Payload == "" {
			w.Null()
		} else {
			w.BulkString(row.Payload)
		}
	}
	if r.withSortKeys {
		label("sortkey")
		r.writeSortKey(w, row.SortKey)
	}
	if !r.noContent {
		label("extra_attributes")
		w.Map(len(row.Fields))
		for _, f := range row.Fields {
			w.BulkString(f.Name)
			if r.format == Strings || r.keyNames[f.Name] {
				w.BulkString(f.Value)
			} else {
				r.format.WriteJSON(w, f.Value)
			}
		}
	}
}

func writeScore(w *resp.Writer, row *Row) {
	if row.Explanation == nil {
		w.Double(row.Score)
		return
	}
	w.Array(2)
	w.Double(row.Score)
	WriteExplanation(w, row.Explanation)
}

// WriteExplanation writes the explanation of a score as EXPLAINSCORE returns it.
func WriteExplanation(w *resp.Writer, x *index.Explanation) {
	if len(x.Children) == 0 {
		w.BulkString(x.Text)
		return
	}
	w.Array(2)
	w.BulkString(x.Text)
	w.Array(len(x.Children))
	for i := range x.Children {
		WriteExplanation(w, &x.Children[i])
	}
}

func (r *Request) writeSortKey(w *resp.Writer, key SortKey) {
	switch {
	case r.sort == nil || !key.Present:
		w.Null()
	case r.sort.distance >= 0 || r.sort.field >= 0 && r.def.Fields[r.sort.field].Type == schema.Numeric:
		w.BulkString("#" + FormatSortKey(key.Number))
	default:
		w.BulkString("$" + key.Text)
	}
}

// FormatSortKey formats a number as WITHSORTKEYS shows it.
func FormatSortKey(x float64) string { return formatNumber(x, 17) }
