package search

import (
	"cmp"
	"context"

	"github.com/raftkv/raftkv/fsm/schema"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/search/index"
)

// info is one group's part of FT.INFO.
type info struct {
	index.Stats
	Unlinked, Rejected int
	LastRejection      rejection
}

// infoOperation is FT.INFO. Applications number new keys from num_docs, so it waits for a build as a query does, and
// never reports one in progress.
type infoOperation struct{ unscored }

func (infoOperation) run(_ context.Context, t *target, p *part) error {
	p.Info = &info{Stats: t.index.Stats(), Unlinked: t.index.Backlog(), Rejected: len(t.rejected), LastRejection: t.lastRejection}
	return nil
}

func (infoOperation) reply(_ context.Context, j *job, parts []*part) (Reply, error) {
	var sum info
	for _, p := range parts {
		sum.add(p.Info)
	}
	return func(w *resp.Writer) error {
		sum.write(w, j.indexer.def)
		return nil
	}, nil
}

// add sums the terms too, as Redis does, although groups have some in common.
func (n *info) add(o *info) {
	n.Documents, n.MaxID, n.Terms, n.Records = n.Documents+o.Documents, n.MaxID+o.MaxID, n.Terms+o.Terms, n.Records+o.Records
	n.DocumentBytes, n.InvertedBytes, n.VectorBytes = n.DocumentBytes+o.DocumentBytes, n.InvertedBytes+o.InvertedBytes, n.VectorBytes+o.VectorBytes
	n.Unlinked, n.Rejected, n.LastRejection = n.Unlinked+o.Unlinked, n.Rejected+o.Rejected, cmp.Or(n.LastRejection, o.LastRejection)
}

// write omits the figures of Redis that have no counterpart here.
func (n *info) write(w *resp.Writer, def *schema.Definition) {
	const mb = 1 << 20
	counts := [...]struct {
		name  string
		value int
	}{
		{"num_docs", n.Documents}, {"max_doc_id", n.MaxID}, {"num_terms", n.Terms}, {"num_records", n.Records},
		{"hash_indexing_failures", n.Rejected}, {"unlinked_vectors", n.Unlinked}, {"indexing", 0},
	}
	numbers := [...]struct {
		name  string
		value float64
	}{
		{"percent_indexed", 1}, {"inverted_sz_mb", float64(n.InvertedBytes) / mb}, {"vector_index_sz_mb", float64(n.VectorBytes) / mb},
		{"doc_table_size_mb", float64(n.DocumentBytes) / mb},
		{"total_index_memory_sz_mb", float64(n.InvertedBytes+n.VectorBytes+n.DocumentBytes) / mb},
		{"records_per_doc_avg", float64(n.Records) / float64(max(n.Documents, 1))},
	}
	pairs := schema.InfoPairs + len(counts) + len(numbers) + 1
	if def.CustomStopWords {
		pairs++
	}
	w.Map(pairs)
	def.WriteInfo(w)
	for _, c := range counts {
		w.Simple(c.name)
		w.Int(int64(c.value))
	}
	for _, c := range numbers {
		w.Simple(c.name)
		w.Double(c.value)
	}
	if def.CustomStopWords {
		w.Simple("stopwords_list")
		def.WriteStopWords(w)
	}
	n.writeErrors(w)
}

func (n *info) writeErrors(w *resp.Writer) {
	last := cmp.Or(n.LastRejection, rejection{"N/A", "N/A"})
	w.Simple("Index Errors")
	w.Map(3)
	w.Simple("indexing failures")
	w.Int(int64(n.Rejected))
	w.Simple("last indexing error")
	w.BulkString(last.Reason)
	w.Simple("last indexing error key")
	w.BulkString(last.Key)
}
