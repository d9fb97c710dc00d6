//go:build linux

// Package ann runs the same approximate nearest neighbor searches on hnswlib, on RaftKV's index in
// process, and on servers, and measures their CPU time and recall. It does not start servers.
package ann

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

// The parameters of all indexes and queries.
const (
	K              = 10
	M              = 16
	EFConstruction = 200
	MinRecall      = 0.95
)

const (
	clusterSize = 1000
	// spread is the deviation within a cluster, relative to that of the centers.
	spread = 0.5
	maxEF  = 4096
)

// Dataset holds unit vectors of float32, which are scattered around random centers.
type Dataset struct {
	Dim              int
	Vectors, Queries [][]byte
}

// Clustered returns a data set that depends only on the arguments.
func Clustered(vectors, queries, dim int) *Dataset {
	rng := rand.New(rand.NewPCG(uint64(vectors), uint64(dim)))
	centers := make([]float64, max(vectors/clusterSize, 1)*dim)
	for i := range centers {
		centers[i] = rng.NormFloat64()
	}
	blobs, elements := make([][]byte, vectors+queries), make([]float64, dim)
	for i := range blobs {
		center, norm := centers[rng.IntN(len(centers)/dim)*dim:], 0.0
		for j := range elements {
			elements[j] = center[j] + spread*rng.NormFloat64()
			norm += elements[j] * elements[j]
		}
		blobs[i] = make([]byte, 0, 4*dim)
		for _, v := range elements {
			blobs[i] = binary.LittleEndian.AppendUint32(blobs[i], math.Float32bits(float32(v/math.Sqrt(norm))))
		}
	}
	return &Dataset{Dim: dim, Vectors: blobs[:vectors], Queries: blobs[vectors:]}
}

// Engine is an HNSW index of a Dataset by cosine distance. A vector's ID is its position.
type Engine interface {
	// Build indexes the vectors, and returns the CPU time that this took.
	Build(ctx context.Context) (time.Duration, error)
	// Search runs all queries, and returns K IDs for each and the CPU time that they took.
	Search(ctx context.Context, ef int) (ids []int, cpu time.Duration, err error)
}

// Calibrate returns the smallest EF, to within 3%, at which e finds MinRecall of the exact IDs, and the
// share that it finds there.
func Calibrate(ctx context.Context, e Engine, exact []int) (ef int, found float64, err error) {
	low, high := K-1, 0 // low falls short, and high suffices if it is set
	for ef = K; high == 0 || high-low > max(1, high/32); {
		ids, _, err := e.Search(ctx, ef)
		switch {
		case err != nil:
			return 0, 0, err
		case len(ids) != len(exact):
			return 0, 0, fmt.Errorf("the queries returned %d IDs, want %d", len(ids), len(exact))
		case recall(ids, exact) >= MinRecall:
			high, found = ef, recall(ids, exact)
		case ef >= maxEF:
			return 0, 0, fmt.Errorf("the recall is only %.3f at EF %d", recall(ids, exact), ef)
		default:
			low = ef
		}
		if ef = (low + high) / 2; high == 0 {
			ef = 2 * low
		}
	}
	return high, found, nil
}

func recall(ids, exact []int) float64 {
	found := 0
	for i, id := range exact {
		if slices.Contains(ids[i/K*K:][:K], id) {
			found++
		}
	}
	return float64(found) / float64(len(exact))
}
