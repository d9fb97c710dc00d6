package typetest

import (
	"strconv"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/resp"
)

// A probabilistic type's parameters can ask for far more memory than its arguments take.
func TestSketchesRespectMaxMemory(t *testing.T) {
	many := "BF.MADD k"
	for i := range 3100 {
		many += " " + strconv.Itoa(i)
	}
	for _, tt := range [][2]string{
		{"DEL k", "BF.RESERVE k 0.01 100000000"},
		{"DEL k", "BF.INSERT k CAPACITY 100000000 ITEMS a"},
		{"BF.RESERVE k 0.001 3000 EXPANSION 32768", many},
		{"DEL k", "CF.RESERVE k 100000000"},
		{"DEL k", "CF.INSERT k CAPACITY 100000000 ITEMS a"},
		{"CF.RESERVE k 4096 EXPANSION 32768", "CF.INSERT k ITEMS b a a a a a"},
		{"DEL k", "CMS.INITBYDIM k 10000000 5"},
		{"DEL k", "CMS.INITBYPROB k 0.0000001 0.1"},
		{"DEL k", "TOPK.RESERVE k 10 10000000 2 0.9"},
	} {
		n := newNode(types.Table(), "n", 0, feature.Newest)
		n.do(parse(tt[0])...)
		before := n.state("k")
		if got, want := n.do(parse(tt[1])...), "-"+string(resp.ErrGrowth)+"\r\n"; got != want || n.state("k") != before {
			t.Errorf("%.50s: got %.100q, want %q and no change", tt[1], got, want)
		}
	}
}
