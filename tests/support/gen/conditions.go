package gen

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/zeebo/xxh3"
)

// compared returns a string from a pool so small that conditions such as IFEQ often hold.
func (g *Generator) compared() string { return g.pick("abc", "abc", "7", "7", "") }

// digest returns the digest of a compared string, or sometimes an invalid one.
func (g *Generator) digest() string {
	digest := fmt.Sprintf("%016x", xxh3.HashString(g.compared()))
	return g.pick(digest, digest, digest, digest, strings.ToUpper(digest), digest[1:], "not a hex digest")
}

// counterBound returns a bound of INCREX.
func (g *Generator) counterBound() string {
	if g.IntN(5) == 0 {
		return g.score()
	}
	return g.integer()
}

// fitProducer makes most idempotent XADD calls valid, which requires a generated ID. It turns most of
// them into plain calls, because such an ID makes the stream reject the small IDs that other commands
// can find.
func (g *Generator) fitProducer(args [][]byte) [][]byte {
	at := indexOf(args, "IDMP", "IDMPAUTO")
	if g.name != "xadd" || at < 0 || g.IntN(10) == 0 {
		return args
	}
	end := min(at+2, len(args))
	if at == indexOf(args, "IDMP") {
		end = min(at+3, len(args))
	}
	if g.IntN(3) > 0 {
		return slices.Delete(args, at, end)
	}
	return slices.Concat([][]byte{args[0], []byte(g.pick("x1", "x1", "x1", "x0"))}, args[at:end], [][]byte{[]byte("*"), []byte("f"), []byte(g.compared())})
}

// indexOf returns the position of the first of words in args, or -1.
func indexOf(args [][]byte, words ...string) int {
	return slices.IndexFunc(args, func(a []byte) bool { return slices.Contains(words, strings.ToUpper(string(a))) })
}

// fitArea makes most areas of a GEOSEARCH valid. The syntax cannot say that a polygon has no
// center and that the other shapes need one.
func (g *Generator) fitArea(args [][]byte) [][]byte {
	if !strings.HasPrefix(g.name, "geosearch") || g.IntN(8) == 0 {
		return args
	}
	find := func(words ...string) int { return indexOf(args, words...) }
	center, shape := find("FROMMEMBER", "FROMLONLAT"), find("BYRADIUS", "BYBOX", "BYPOLYGON")
	switch {
	case shape < 0:
		return args
	case shape == find("BYPOLYGON"):
		start, end := shape, find("ASC", "DESC", "COUNT", "WITHCOORD", "WITHDIST", "WITHHASH", "STOREDIST")
		if center >= 0 {
			start = center
		}
		if end < shape {
			end = len(args)
		}
		return slices.Replace(args, start, end, g.polygon()...)
	case center >= 0:
		return args
	case g.IntN(2) == 0:
		return slices.Insert(args, shape, []byte("FROMMEMBER"), []byte(g.member()))
	}
	return slices.Insert(args, shape, []byte("FROMLONLAT"), []byte(words["longitude"](g)), []byte(words["latitude"](g)))
}

// polygon returns a BYPOLYGON option with vertices around most of the generated positions.
func (g *Generator) polygon() [][]byte {
	n, size := 3+g.IntN(5), []float64{2, 6, 40}[g.IntN(3)]
	args := [][]byte{[]byte("BYPOLYGON"), []byte(strconv.Itoa(n))}
	for range n {
		for _, middle := range []float64{14, 38} {
			args = append(args, strconv.AppendFloat(nil, middle+size*(2*g.Float64()-1), 'f', 3, 64))
		}
	}
	return args
}
