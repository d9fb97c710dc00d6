package schema

import (
	"math"
	"strconv"

	"github.com/raftkv/raftkv/resp"
)

// The defaults and limits of SVS-VAMANA that differ from those of HNSW, as in Redis.
const (
	defaultDegree            = 32
	minTrainingThreshold     = 1024
	defaultTrainingThreshold = 10 * minTrainingThreshold
)

// VamanaOptions holds the parameters that only SVS-VAMANA has. An HNSW graph serves such a field: the two window
// sizes are its EFConstruction and EFRuntime.
type VamanaOptions struct {
	Degree int // the links of a node in the bottom layer, so M is half of it
	// Compression and Reduce select between Intel's proprietary encodings. Without those, Redis uses 8-bit scalar codes
	// of all dimensions for every choice, which is what any vector index here stores.
	Compression Compression
	Reduce      int
	// TrainingThreshold is the number of vectors below which queries scan. It is 0 without compression.
	TrainingThreshold int
}

// Compression is the argument of COMPRESSION, or zero.
type Compression uint8

var compressionNames = []string{"NO_COMPRESSION", "LVQ8", "LVQ4", "LVQ4x4", "LVQ4x8", "LeanVec4x8", "LeanVec8x8"}

// String returns the name of c in FT.INFO.
func (c Compression) String() string { return compressionNames[c] }

func (c Compression) reduces() bool {
	const firstLeanVec = 5
	return c >= firstLeanVec
}

// parseVamana parses a parameter that only SVS-VAMANA has, and reports whether there was one.
func (v *VectorOptions) parseVamana(w *Words) bool {
	switch o := &v.Vamana; {
	case w.Accept("GRAPH_MAX_DEGREE"):
		o.Degree = v.parseLimited(w, "GRAPH_MAX_DEGREE", 4, 2*MaxM)
		v.M = o.Degree / 2
	case w.Accept("CONSTRUCTION_WINDOW_SIZE"):
		v.EFConstruction = v.parseLimited(w, "CONSTRUCTION_WINDOW_SIZE", 1, MaxEF)
	case w.Accept("SEARCH_WINDOW_SIZE"):
		v.EFRuntime = v.parseLimited(w, "SEARCH_WINDOW_SIZE", 1, MaxEF)
	case w.Accept("COMPRESSION"):
		o.Compression = Compression(1 + w.choice(v.describe("COMPRESSION"), compressionNames[1:]))
	case w.Accept("REDUCE"):
		o.Reduce = v.parseLimited(w, "REDUCE", 1, MaxDim)
	case w.Accept("TRAINING_THRESHOLD"):
		if o.TrainingThreshold = v.parseLimited(w, "TRAINING_THRESHOLD", 1, math.MaxInt32); o.TrainingThreshold < minTrainingThreshold {
			w.Failf("Invalid TRAINING_THRESHOLD: cannot be lower than DEFAULT_BLOCK_SIZE (%d)", minTrainingThreshold)
		}
	default:
		return false
	}
	return true
}

// completeVamana checks the parameters against each other, and fills in the defaults.
func (v *VectorOptions) completeVamana(w *Words) {
	o := &v.Vamana
	switch {
	case v.Type != Float32 && v.Type != Float16:
		w.Failf("Not supported data type is given. Expected: FLOAT16, FLOAT32")
	case o.Compression == 0 && o.TrainingThreshold > 0:
		w.Failf("TRAINING_THRESHOLD is irrelevant when compression was not requested")
	case !o.Compression.reduces() && o.Reduce > 0:
		w.Failf("REDUCE is irrelevant when compression is not of type LeanVec")
	case o.Compression != 0 && o.TrainingThreshold == 0:
		o.TrainingThreshold = defaultTrainingThreshold
	}
	if o.Degree == 0 {
		o.Degree, v.M = defaultDegree, defaultDegree/2
	}
	if o.Compression.reduces() && o.Reduce == 0 {
		o.Reduce = max(v.Dim/2, 1)
	}
}

func (v *VectorOptions) vamanaParameters() words {
	o := &v.Vamana
	c := words{
		"GRAPH_MAX_DEGREE", strconv.Itoa(o.Degree), "CONSTRUCTION_WINDOW_SIZE", strconv.Itoa(v.EFConstruction),
		"SEARCH_WINDOW_SIZE", strconv.Itoa(v.EFRuntime), "EPSILON", formatFloat(v.Epsilon),
	}
	c.addIf(o.Compression != 0, "COMPRESSION", o.Compression.String(), "TRAINING_THRESHOLD", strconv.Itoa(o.TrainingThreshold))
	c.addIf(o.Reduce > 0, "REDUCE", strconv.Itoa(o.Reduce))
	return c
}

// vamanaPairs returns the number of pairs that writeVamanaInfo writes.
func (v *VectorOptions) vamanaPairs() int {
	return 5 + min(v.Vamana.TrainingThreshold, 1) + min(v.Vamana.Reduce, 1)
}

func (v *VectorOptions) writeVamanaInfo(w *resp.Writer) {
	positive := func(name string, n int) {
		if n > 0 {
			w.Simple(name)
			w.Int(int64(n))
		}
	}
	positive("graph_max_degree", v.Vamana.Degree)
	positive("construction_window_size", v.EFConstruction)
	writePair(w, "compression", v.Vamana.Compression.String())
	positive("training_threshold", v.Vamana.TrainingThreshold)
	positive("reduced_dim", v.Vamana.Reduce)
	positive("search_window_size", v.EFRuntime)
	w.Simple("epsilon")
	w.Double(v.Epsilon)
}
