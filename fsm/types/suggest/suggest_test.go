package suggest_test

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/peer"
)

type node struct{ *peer.Node }

func newNode(t testing.TB) node { return node{peer.NewNode(t)} }

// do returns the reply, or the elements of an array.
func (n node) do(words ...string) (texts []string) {
	raw := n.Do(words...)
	if raw[0] != '*' {
		return []string{strings.TrimSpace(string(raw))}
	}
	v, _ := resp.Parse(raw)
	for _, e := range v.Elems {
		texts = append(texts, e.Text())
	}
	return texts
}

func TestCommands(t *testing.T) {
	n := newNode(t)
	for _, tt := range [][2]string{
		{"FT.SUGGET k a", ""}, {"FT.SUGLEN k", ":0"}, {"FT.SUGDEL k a", ":0"},
		{"FT.SUGADD k a 0", ":0"}, {"FT.SUGADD k " + strings.Repeat("a", 256) + " 1", ":0"}, {"EXISTS k", ":0"},
		{"FT.SUGADD k raft 2 PAYLOAD boat", ":1"}, {"FT.SUGADD k Rafter 30", ":2"}, {"FT.SUGADD k rift 1", ":3"},
		{"FT.SUGADD k raft 2 INCR", ":3"}, {"FT.SUGADD k ΣΟΦΟΣ 1", ":4"}, {"TYPE k", "+trietype0"},
		{"FT.SUGGET k RAF WITHPAYLOADS", "Rafter||raft|boat"},
		{"FT.SUGGET k r MAX 1 WITHSCORES", "Rafter|12.247448921203613"},
		{"FT.SUGGET k raft WITHSCORES MAX 1", "raft|2147483648"},
		{"FT.SUGGET k rif FUZZY", "Rafter|rift|raft"},
		{"FT.SUGGET k r TRIM", "Rafter|raft"},
		{"FT.SUGGET k σοφος", "ΣΟΦΟΣ"},
		{"FT.SUGADD k rift inf", ":4"}, {"FT.SUGADD k rift -inf INCR", "-ERR invalid score"},
		{"FT.SUGADD k a x", "-ERR invalid score"},
		{"FT.SUGADD k a 1 PAYLOAD", "-Invalid payload: Expected an argument, but none provided"},
		{"FT.SUGADD k a 1 PAYLOAD " + strings.Repeat("p", 4<<20+1), "-ERR the payload of a suggestion is limited to 4 MB"},
		{"FT.SUGADD k a 1 NX", "-Unknown argument `NX`"},
		{"FT.SUGGET k a FUZZ", "-Unrecognized argument: FUZZ"},
		{"FT.SUGGET k a MAX 0", "-MAX: Value is outside acceptable bounds"},
		{"FT.SUGGET k " + strings.Repeat("a", 100), "-Invalid query"},
		{"FT.SUGGET k " + strings.Repeat("a", 200), "-Invalid query length"},
		{"FT.SUGDEL k raf", ":0"}, {"FT.SUGDEL k rafter", ":0"}, {"FT.SUGDEL k raft", ":1"}, {"FT.SUGLEN k", ":3"},
		{"SET s 1", "+OK"}, {"FT.SUGGET s a", "-" + string(resp.ErrWrongType)}, {"FT.SUGDEL s a", "-" + string(resp.ErrWrongType)},
	} {
		if got := strings.Join(n.do(strings.Fields(tt[0])...), "|"); got != tt[1] {
			t.Errorf("%.60s: got %q, want %q", tt[0], got, tt[1])
		}
	}
}

func TestRestoresEveryVersionOfRedis(t *testing.T) {
	for version, want := range []string{"raft|", "raft|boat", "raft|boat", ""} {
		payload := rdb.ModulePayload(nil, rdb.ModuleType{Name: "trietype0", Version: version}, func(w rdb.ModuleWriter) {
			w.Uint(1)
			w.Bytes([]byte("raft\x00"))
			if w.Double(2); version >= 1 {
				w.Bytes([]byte("boat\x00"))
			}
			if version >= 2 {
				w.Uint(0)
			}
		})
		n := newNode(t)
		n.do("RESTORE", "k", "0", string(payload))
		if got := strings.Join(n.do("FT.SUGGET", "k", "r", "WITHPAYLOADS"), "|"); got != want {
			t.Errorf("version %d: got %q, want %q", version, got, want)
		}
	}
}

// editsToPrefix returns the lowest edit distance between prefix and any start of text.
func editsToPrefix(prefix, text []rune) int {
	row := make([]int, len(prefix)+1)
	for j := range row {
		row[j] = j
	}
	lowest := len(prefix)
	for _, r := range text {
		above := slices.Clone(row)
		row[0]++
		for j, want := range prefix {
			if row[j+1] = min(above[j+1], row[j], above[j]) + 1; r == want {
				row[j+1] = min(row[j+1], above[j])
			}
		}
		lowest = min(lowest, row[len(prefix)])
	}
	return lowest
}

// scan returns the scores of all completions, best first.
func scan(entries map[string]float32, prefix string, maxEdits int) (scores []float32) {
	folded := []rune(strings.ToLower(prefix))
	for text, score := range entries {
		runes, half := []rune(text), (len(folded)+1)/2
		edits := editsToPrefix(folded, []rune(strings.ToLower(text)))
		if len(runes) == len(folded) && slices.Equal(runes[:half], folded[:half]) {
			score = math.MaxInt32
		}
		if edits <= maxEdits {
			score = float32(float64(score) * math.Exp(-2*float64(edits)))
			scores = append(scores, float32(float64(score)/math.Sqrt(1+math.Abs(float64(len(runes)-len(prefix))))))
		}
	}
	slices.SortFunc(scores, func(a, b float32) int { return cmp.Compare(b, a) })
	return scores
}

func TestSearchAgreesWithScan(t *testing.T) {
	n, random, entries := newNode(t), rand.New(rand.NewPCG(1, 2)), map[string]float32{}
	word := func(length int) (s string) {
		for range length {
			s += []string{"a", "b", "B", "é", "è", "É", "語"}[random.IntN(7)]
		}
		return s
	}
	for round := range 3000 {
		if text, score := word(1+random.IntN(5)), float32(random.IntN(50))-5.5; random.IntN(4) == 0 {
			n.do("FT.SUGDEL", "k", text)
			delete(entries, text)
		} else {
			n.do("FT.SUGADD", "k", text, fmt.Sprint(score))
			entries[text] = score
		}
		if round%5 != 0 {
			continue
		}
		prefix, limit, maxEdits := word(random.IntN(5)), 1+random.IntN(8), random.IntN(2)
		args := append([]string{"FT.SUGGET", "k", prefix, "WITHSCORES", "MAX", strconv.Itoa(limit)}, []string{"FUZZY"}[:maxEdits]...)
		var got []float32
		for pair := range slices.Chunk(n.do(args...), 2) {
			score, _ := strconv.ParseFloat(pair[1], 64)
			got = append(got, float32(score))
		}
		if want := scan(entries, prefix, maxEdits); !slices.Equal(got, want[:min(limit, len(want))]) {
			t.Fatalf("%q: got %v, want the first of %v", args, got, want)
		}
	}
	if got, want := n.do("FT.SUGLEN", "k")[0], fmt.Sprint(":", len(entries)); got != want {
		t.Errorf("got the length %s, want %s", got, want)
	}
}
