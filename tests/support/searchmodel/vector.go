package searchmodel

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
)

// A vectorField holds the options of the VECTOR field.
type vectorField struct{ algorithm, element, metric, tuning string }

var basicVector = vectorField{algorithm: "FLAT", element: "FLOAT32", metric: "L2"}

// newVectorField returns random options. The graphs are searched so widely that a few hundred vectors get exact results.
// COSINE is left out because its distances are rounded, so a scan cannot tell which are ties.
func newVectorField(r *rand.Rand) vectorField {
	f := pick(r, []vectorField{
		{algorithm: "FLAT"},
		{algorithm: "HNSW", tuning: "EF_RUNTIME 500 EPSILON 1000"},
		{algorithm: "HNSW", tuning: "M 32 EF_CONSTRUCTION 50 EF_RUNTIME 500 EPSILON 1000"},
		{algorithm: "SVS-VAMANA", tuning: "SEARCH_WINDOW_SIZE 500 EPSILON 1000"},
	})
	elements := []string{"FLOAT32", "FLOAT16", "BFLOAT16", "FLOAT64", "INT8"}
	if f.algorithm == "SVS-VAMANA" {
		elements = elements[:2]
	}
	f.element, f.metric = pick(r, elements), pick(r, []string{"L2", "IP"})
	return f
}

func (f vectorField) declaration() string {
	options := fmt.Sprintf("TYPE %s DIM 2 DISTANCE_METRIC %s %s", f.element, f.metric, f.tuning)
	return fmt.Sprintf("VECTOR %s %d %s", f.algorithm, len(strings.Fields(options)), options)
}

// blob encodes a vector of small integers.
func (f vectorField) blob(v [2]float32) string {
	var b []byte
	for _, x := range v {
		switch bits := math.Float32bits(x); f.element {
		case "FLOAT32":
			b = binary.LittleEndian.AppendUint32(b, bits)
		case "FLOAT64":
			b = binary.LittleEndian.AppendUint64(b, math.Float64bits(float64(x)))
		case "BFLOAT16":
			b = binary.LittleEndian.AppendUint16(b, uint16(bits>>16))
		case "FLOAT16":
			if x != 0 { // the exponent's bias is 15 instead of 127, and the fraction has 13 bits fewer
				bits = bits>>16&0x8000 | (bits&^(1<<31)-(127-15)<<23)>>13
			}
			b = binary.LittleEndian.AppendUint16(b, uint16(bits))
		case "INT8":
			b = append(b, byte(int8(x)))
		}
	}
	return string(b)
}

// distance returns the distance from target to the nearest of the document's vectors. L2 is squared.
func (f vectorField) distance(d *Document, target [2]float32) float64 {
	nearest := math.Inf(1)
	for _, v := range d.Vectors {
		x, y := v[0]-target[0], v[1]-target[1]
		distance := x*x + y*y
		if f.metric == "IP" {
			distance = 1 - v[0]*target[0] - v[1]*target[1]
		}
		nearest = min(nearest, float64(distance))
	}
	return nearest
}
