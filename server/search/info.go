package search

import (
	"cmp"
	"context"
	"maps"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/search/aggregate"
	"github.com/raftkv/raftkv/server/search/index"
)

// info is one group's part of FT.INFO.
type info struct {
	index.Stats
	Unlinked, Rejected int
	LastRejection      rejection
	ByField            map[int]fieldRejections
}

// infoOperation is FT.INFO. Applications number new keys from num_docs, so it waits for a build as a query does, and
// never reports one in progress.
type infoOperation struct{ unscored }

func (infoOperation) run(_ context.Context, t *target, p *part) error {
	p.Info = &info{Stats: t.index.Stats(), Unlinked: t.index.Backlog(), Rejected: len(t.rejected), LastRejection: t.lastRejection}
	p.Info.ByField = maps.Clone(t.misfits.byField)
	return nil
}

func (infoOperation) reply(_ context.Context, j *job, parts []*part) (Reply, error) {
	sum := info{ByField: make(map[int]fieldRejections)}
	for _, p := range parts {
		sum.add(p.Info)
	}
	sum.mapReasons(j.engine.ClientError)
	return func(w *resp.Writer) error {
		owner := aggregate.Owner{User: j.User, Revision: j.indexer.def.Revision()}
		sum.write(w, j.indexer, j.engine.cursors.table.Stats(owner))
		return nil
	}, nil
}

// add sums the terms too, as Redis does, although groups have some in common.
func (n *info) add(o *info) {
	n.Documents, n.MaxID, n.Terms, n.Records = n.Documents+o.Documents, n.MaxID+o.MaxID, n.Terms+o.Terms, n.Records+o.Records
	n.DocumentBytes, n.InvertedBytes, n.VectorBytes = n.DocumentBytes+o.DocumentBytes, n.InvertedBytes+o.InvertedBytes, n.VectorBytes+o.VectorBytes
	n.Unlinked, n.Rejected, n.LastRejection = n.Unlinked+o.Unlinked, n.Rejected+o.Rejected, cmp.Or(n.LastRejection, o.LastRejection)
	for field, r := range o.ByField {
		n.ByField[field] = fieldRejections{n.ByField[field].Count + r.Count, cmp.Or(n.ByField[field].Last, r.Last)}
	}
}

// mapReasons passes the reasons of the rejections through fn.
func (n *info) mapReasons(fn func(error) error) {
	n.LastRejection.Reason = fn(resp.Error(n.LastRejection.Reason)).Error()
	for field, r := range n.ByField {
		r.Last.Reason = fn(resp.Error(r.Last.Reason)).Error()
		n.ByField[field] = r
	}
}

// write keeps the order of RediSearch 2.4 up to stopwords_list, because node-redis 4 reads the reply by position. Figures
// of structures that do not exist here are zero or empty, and most that Redis added later are omitted.
func (n *info) write(w *resp.Writer, x *indexer, cursors aggregate.CursorStats) {
	const mb = 1 << 20
	def := x.def
	type pair struct {
		name  string
		write func()
	}
	count := func(name string, v int) pair { return pair{name, func() { w.Int(int64(v)) }} }
	number := func(name string, v float64) pair { return pair{name, func() { w.Double(v) }} }
	empty := func() { w.Map(0) }
	pairs := []pair{
		count("num_docs", n.Documents), count("max_doc_id", n.MaxID), count("num_terms", n.Terms), count("num_records", n.Records),
		number("inverted_sz_mb", float64(n.InvertedBytes)/mb), number("vector_index_sz_mb", float64(n.VectorBytes)/mb),
		count("total_inverted_index_blocks", 0), number("offset_vectors_sz_mb", 0),
		number("doc_table_size_mb", float64(n.DocumentBytes)/mb), number("sortable_values_size_mb", 0), number("key_table_size_mb", 0),
		number("records_per_doc_avg", float64(n.Records)/float64(max(n.Documents, 1))),
		number("bytes_per_record_avg", float64(n.InvertedBytes)/float64(max(n.Records, 1))),
		number("offsets_per_term_avg", 0), number("offset_bits_per_record_avg", 0),
		count("hash_indexing_failures", n.Rejected), count("indexing", 0), number("percent_indexed", 1),
		{"gc_stats", empty}, {"cursor_stats", func() { cursors.Write(w) }},
	}
	if def.CustomStopWords {
		pairs = append(pairs, pair{"stopwords_list", func() { def.WriteStopWords(w) }})
	}
	pairs = append(pairs,
		number("total_index_memory_sz_mb", float64(n.InvertedBytes+n.VectorBytes+n.DocumentBytes)/mb),
		count("unlinked_vectors", n.Unlinked), pair{"Index Errors", func() { n.writeErrors(w) }},
		pair{"field statistics", func() { n.writeFields(w, def) }},
		count("number_of_uses", int(x.usage.calls.Load())), pair{"dialect_stats", func() { x.usage.writeDialects(w) }})
	w.Map(schema.InfoPairs + len(pairs))
	def.WriteInfo(w)
	for _, p := range pairs {
		w.Simple(p.name)
		p.write()
	}
}

func (n *info) writeErrors(w *resp.Writer) {
	w.Map(rejectionPairs + 1)
	writeRejections(w, n.Rejected, n.LastRejection)
	w.Simple("background indexing status")
	w.Simple("OK") // FT.INFO fails with its index
}

func (n *info) writeFields(w *resp.Writer, def *schema.Definition) {
	w.Array(len(def.Fields))
	for i, f := range def.Fields {
		w.Map(3)
		w.Simple("identifier")
		w.BulkString(f.Identifier)
		w.Simple("attribute")
		w.BulkString(f.Name)
		w.Simple("Index Errors")
		w.Map(rejectionPairs)
		writeRejections(w, n.ByField[i].Count, n.ByField[i].Last)
	}
}

const rejectionPairs = 3

func writeRejections(w *resp.Writer, count int, last rejection) {
	last = cmp.Or(last, rejection{"N/A", "N/A"})
	w.Simple("indexing failures")
	w.Int(int64(count))
	w.Simple("last indexing error")
	w.BulkString(last.Reason)
	w.Simple("last indexing error key")
	w.BulkString(last.Key)
}
