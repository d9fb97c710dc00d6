//go:build linux

package ann

import (
	"context"
	"time"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/server/search/vector"
	"github.com/raftkv/raftkv/tests/support/cputime"
)

// Library is an Engine that runs RaftKV's index in this process.
type Library struct {
	Data  *Dataset
	index *vector.Index
}

// Build implements Engine.
func (l *Library) Build(ctx context.Context) (cpu time.Duration, err error) {
	l.index, err = vector.New(vector.Config{Algorithm: schema.HNSW, Metric: schema.Cosine, Dim: l.Data.Dim, M: M, EFConstruction: EFConstruction})
	cpu = cputime.Of(func() {
		for id := 0; id < len(l.Data.Vectors) && err == nil; id++ {
			err = l.index.Add(uint32(id), l.Data.Vectors[id])
		}
		for err == nil && l.index.Link() {
			err = ctx.Err()
		}
	})
	return cpu, err
}

// Search implements Engine.
func (l *Library) Search(ctx context.Context, ef int) (ids []int, cpu time.Duration, err error) {
	q := vector.Query{EF: ef, Load: func(id uint32) []byte { return l.Data.Vectors[id] }}
	cpu = cputime.Of(func() {
		for _, q.Vector = range l.Data.Queries {
			var hits []vector.Hit
			if hits, err = l.index.KNN(ctx, q, K); err != nil {
				return
			}
			for _, hit := range hits {
				ids = append(ids, int(hit.ID))
			}
		}
	})
	return ids, cpu, err
}

// Bytes returns the memory of the index, which does not include the vectors.
func (l *Library) Bytes() int64 { return l.index.Bytes() }
