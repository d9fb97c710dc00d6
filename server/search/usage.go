package search

import (
	"strconv"
	"sync/atomic"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/search/query"
)

// usage counts the commands that this node has answered from one index, for FT.INFO.
type usage struct {
	calls    atomic.Int64
	dialects [query.MaxDialect]atomic.Bool
}

// record counts an operation that has succeeded.
func (u *usage) record(op operation) {
	u.calls.Add(1)
	if d := op.dialect(); d > 0 {
		u.dialects[d-1].Store(true)
	}
}

func (u *usage) writeDialects(w *resp.Writer) {
	w.Map(len(u.dialects))
	for i := range u.dialects {
		w.Simple("dialect_" + strconv.Itoa(i+1))
		if u.dialects[i].Load() {
			w.Int(1)
		} else {
			w.Int(0)
		}
	}
}
