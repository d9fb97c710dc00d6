package sketch_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
	"github.com/raftkv/raftkv/tests/support/peer"
)

// node runs the commands of the five types.
type node struct{ *peer.Node }

func newNode(t testing.TB) node { return node{peer.NewNode(t)} }

// do runs the words of line followed by more, and returns the reply without its last line break.
func (n node) do(line string, more ...string) string {
	n.Helper()
	return strings.TrimSuffix(string(n.Do(append(strings.Fields(line), more...)...)), "\r\n")
}

func (n node) want(want, line string, more ...string) {
	n.Helper()
	if got := strings.ReplaceAll(n.do(line, more...), "\r\n", " "); got != want {
		n.Errorf("%s: got %.200q, want %q", line, got, want)
	}
}

// bulk returns the last element of a reply, which must be a bulk string.
func (n node) bulk(line string) string {
	reply := n.do(line)
	_, data, _ := strings.Cut(reply[strings.IndexByte(reply, '$'):], "\r\n")
	return data
}

func (n node) reload() {
	n.Helper()
	before := n.do("DEBUG DIGEST")
	if err := n.Machine.Reload(); err != nil {
		n.Fatal(err)
	}
	n.want(before, "DEBUG DIGEST")
}

func numbered(n int) (items []string) {
	for i := range n {
		items = append(items, strconv.Itoa(i))
	}
	return items
}

func TestLimitsChangeNothing(t *testing.T) {
	const tooMuchWork = "-" + string(sketch.ErrWork)
	for _, tt := range []struct {
		setup, call string
		more        []string
		want        string
	}{
		{"", "BF.RESERVE k 1e-20 1000000000", nil, "-ERR Insufficient memory to create filter"},
		{"", "CF.RESERVE k 1000000000", nil, "-ERR Insufficient memory to create filter"},
		{"", "CMS.INITBYDIM k 1000000000 1000", nil, "-CMS: Insufficient memory to create the key"},
		{"", "CMS.INITBYPROB k 1e-320 1e-320", nil, "-CMS: invalid init arguments"},
		{"", "TOPK.RESERVE k 4294967295 4294967295 4294967295 1", nil, "-ERR Insufficient memory to create topk data structure"},
		{"", "TDIGEST.CREATE k COMPRESSION 100001", nil, "-ERR T-Digest: allocation failed"},
		{"BF.RESERVE k 1e-60 10000 EXPANSION 32768", "BF.MADD k", numbered(10001), "-ERR problem inserting into filter"},
		{"BF.RESERVE k 1e-320 1 EXPANSION 1", "BF.MADD k", numbered(20), "-ERR problem inserting into filter"},
		{"CF.RESERVE k 40000 EXPANSION 32768", "CF.INSERT k ITEMS b a a a a a", nil, "-ERR Insufficient memory"},
		{"CMS.INITBYDIM k 1 100000", "CMS.INCRBY k", slices.Repeat([]string{"a", "1"}, 6000), tooMuchWork},
		{"TOPK.RESERVE k 1 1 100000 0.99", "TOPK.INCRBY k a 1 b 100000", nil, tooMuchWork},
		{"TOPK.RESERVE k 3", "TOPK.INCRBY k a 1 b 100001", nil,
			"-TopK: increment must be an integer greater or equal to 0" + strings.Repeat(" ", 28) + "and smaller or equal to 100,000"},
	} {
		n := newNode(t)
		if tt.setup != "" {
			n.want("+OK", tt.setup)
		}
		before := n.do("DUMP k")
		if n.want(tt.want, tt.call, tt.more...); n.do("DUMP k") != before {
			t.Errorf("%s changed the key", tt.call)
		}
	}
}

// A filter above the length of a chunk, whose strings are not compressed in a payload.
func TestLargeFiltersTransfer(t *testing.T) {
	items := numbered(300)
	for _, tt := range [][2]string{{"BF", "0.01 13000000"}, {"CF", "17000000"}} {
		n, prefix := newNode(t), tt[0]
		n.want("+OK", prefix+".RESERVE k "+tt[1])
		n.do(prefix+".INSERT k ITEMS", items...)
		chunks := 0
		for iterator := "0"; ; chunks++ {
			reply := strings.SplitN(n.do(prefix+".SCANDUMP k", iterator), "\r\n", 4)
			if iterator = reply[1][1:]; iterator == "0" {
				break
			}
			n.want("+OK", prefix+".LOADCHUNK loaded", iterator, reply[3])
		}
		if chunks != 3 {
			t.Errorf("%s: got %d chunks, want the header and two more", prefix, chunks)
		}
		n.want("+OK", "RESTORE restored 0", n.bulk("DUMP loaded"))
		n.want("*300"+strings.Repeat(" :1", 300), prefix+".MEXISTS restored", items...)
	}
}

func TestTopKFindsHeavyHitters(t *testing.T) {
	n, zipf := newNode(t), rand.NewZipf(rand.New(rand.NewPCG(1, 2)), 1.3, 1, 10_000)
	n.want("+OK", "TOPK.RESERVE k 5 40 4 0.9")
	for range 20 {
		items := make([]string, 1000)
		for i := range items {
			items[i] = strconv.FormatUint(zipf.Uint64(), 10)
		}
		n.do("TOPK.ADD k", items...)
	}
	n.want("*5 $1 0 $1 1 $1 2 $1 3 $1 4", "TOPK.LIST k")
}

// An occurrence of another item decrements a count of 2 with probability decay^2.
func TestTopKDecayRate(t *testing.T) {
	const trials = 1000
	n, decayed := newNode(t), 0
	for range trials {
		n.do("DEL k")
		n.do("TOPK.RESERVE k 1 1 1 0.5")
		n.do("TOPK.INCRBY k a 2 b 1")
		n.do("TOPK.ADD k a")
		if strings.HasSuffix(n.do("TOPK.COUNT k a"), ":2") {
			decayed++
		}
	}
	if decayed < 200 || decayed > 300 {
		t.Errorf("%d of %d counts decayed, want about a quarter", decayed, trials)
	}
}

func TestTDigestWithTies(t *testing.T) {
	n, r := newNode(t), rand.New(rand.NewPCG(3, 4))
	values := make([]string, 20_000)
	for i := range values {
		values[i] = strconv.Itoa(r.IntN(100))
	}
	n.do("TDIGEST.CREATE k")
	n.want("+OK", "TDIGEST.ADD k", values...)
	n.want("+OK", "TDIGEST.MERGE k 2 k k")
	before := n.do("TDIGEST.INFO k")
	for _, q := range []float64{0, 0.01, 0.25, 0.5, 0.9, 0.999, 1} {
		if got, _ := strconv.ParseFloat(n.bulk(fmt.Sprint("TDIGEST.QUANTILE k ", q)), 64); math.Abs(got-99*q) > 1.5 {
			t.Errorf("quantile %v: got %v, want about %v", q, got, 99*q)
		}
	}
	if n.do("TDIGEST.INFO k") != before {
		t.Error("a read changed the digest")
	}
}

func TestTDigestExtremes(t *testing.T) {
	n := newNode(t)
	n.do("TDIGEST.CREATE one")
	n.do("TDIGEST.ADD one 7")
	n.want("+OK", "RESTORE copy 0", n.bulk("DUMP one"))
	// Redis's form of a lone observation has no centroid.
	fromRedis := rdb.ModulePayload(nil, rdb.ModuleType{Name: "TDIS-TYPE"}, func(w rdb.ModuleWriter) {
		for _, x := range []float64{100, 7, 7} {
			w.Double(x)
		}
		for _, n := range []uint64{610, 0, 1, 0} {
			w.Uint(n)
		}
		w.Double(0)
		w.Double(1)
	})
	n.want("+OK", "RESTORE imported 0", string(fromRedis))
	for _, key := range []string{"one", "copy", "imported"} {
		n.want("*1 $1 7", "TDIGEST.QUANTILE "+key+" 0.5")
	}

	n.do("TDIGEST.CREATE k COMPRESSION 1")
	n.want("+OK", "TDIGEST.ADD k", slices.Repeat([]string{"1.7e308", "-1.7e308"}, 32)...)
	for range 56 {
		n.want("+OK", "TDIGEST.MERGE k 1 k")
	}
	n.want("-ERR T-Digest: overflow detected", "TDIGEST.MERGE k 1 k")
	n.want("-ERR T-Digest: overflow detected", "TDIGEST.ADD k 1")
	n.want("+OK", "RESTORE k 0", n.bulk("DUMP k"), "REPLACE")
	n.reload()
}

// A digest whose tail does not fuse must not compress for every observation.
func TestTDigestAmortizesCompression(t *testing.T) {
	n := newNode(t)
	n.do("TDIGEST.CREATE heavy COMPRESSION 1")
	n.do("TDIGEST.ADD heavy -1 -1")
	for range 60 {
		n.want("+OK", "TDIGEST.MERGE heavy 1 heavy")
	}
	compressions := func() int {
		_, rest, _ := strings.Cut(n.do("TDIGEST.INFO heavy"), "Total compressions\r\n:")
		count, _ := strconv.Atoi(strings.Fields(rest)[0])
		return count
	}
	before := compressions()
	n.want("+OK", "TDIGEST.ADD heavy", numbered(200)...)
	if got := compressions() - before; got > 40 {
		t.Errorf("200 observations took %d compressions, want at most 40", got)
	}
}

// uses creates a value of each type, and then runs its other commands.
var uses = [][]string{
	{"BF.INSERT k CAPACITY 2 ITEMS a b c", "BF.MADD k d e f g h i j", "BF.MEXISTS k a z", "BF.INFO k", "BF.DEBUG k", "BF.SCANDUMP k 2"},
	{"CF.INSERT k CAPACITY 4 ITEMS a b c d e f", "CF.INSERT k ITEMS a a a a g", "CF.DEL k a", "CF.COMPACT k", "CF.COUNT k b", "CF.SCANDUMP k 2"},
	{"CMS.INITBYDIM k 2 2", "CMS.INCRBY k a 1", "CMS.MERGE k 2 k k", "CMS.QUERY k a"},
	{"TOPK.RESERVE k 2 1 1 0.9", "TOPK.INCRBY k a 3 bb 9 ccc 20", "TOPK.LIST k WITHCOUNT", "TOPK.COUNT k a ccc"},
	{
		"TDIGEST.CREATE k COMPRESSION 1", "TDIGEST.ADD k 1 2 3 4 5 6 7 8 9 9 9 9 9 9 9 9 9", "TDIGEST.QUANTILE k 0 0.1 0.5 0.99 1",
		"TDIGEST.RANK k 1 1.5 5 9", "TDIGEST.BYREVRANK k 1 2", "TDIGEST.TRIMMED_MEAN k 0.1 0.9", "TDIGEST.MERGE k 1 k",
	},
}

// exercise checks that whatever k holds survives commands, a payload and a snapshot.
func (n node) exercise() {
	for round := range 2 {
		if size, err := strconv.Atoi(n.do("MEMORY USAGE k")[1:]); err != nil || size < 0 || size > 1<<20 {
			return // absent, or too slow to check
		}
		n.want("+OK", "RESTORE copy 0", n.bulk("DUMP k"), "REPLACE")
		n.reload()
		for _, line := range slices.Concat(uses[:len(uses)*(1-round)]...) {
			n.do(line)
		}
	}
}

// addDamaged adds a valid input and copies with one damaged byte to the corpus.
func addDamaged(f *testing.F, valid string) {
	r := rand.New(rand.NewPCG(uint64(len(valid)), 0))
	for range 6 {
		b := []byte(valid)
		b[r.IntN(len(b))] ^= 1 << r.IntN(8)
		f.Add(b)
	}
	f.Add([]byte(valid))
}

func FuzzRestore(f *testing.F) {
	const footer = 10
	for _, lines := range uses {
		n := newNode(f)
		n.do(lines[0])
		n.do(lines[1])
		payload := n.bulk("DUMP k")
		addDamaged(f, payload[:len(payload)-footer])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		n := newNode(t)
		n.do("RESTORE k 0", string(rdb.Seal(bytes.Clone(body), rdb.Version)))
		if strings.Contains("+MBbloom-- +MBbloomCF +CMSk-TYPE +TopK-TYPE +TDIS-TYPE", n.do("TYPE k")) {
			n.exercise()
		}
	})
}

func FuzzLoadChunk(f *testing.F) {
	for i, prefix := range []string{"BF", "CF"} {
		n := newNode(f)
		n.do(uses[i][0])
		addDamaged(f, n.bulk(prefix+".SCANDUMP k 0"))
	}
	f.Fuzz(func(t *testing.T, header []byte) {
		n := newNode(t)
		for _, prefix := range []string{"BF", "CF"} {
			n.do(prefix+".LOADCHUNK k 1", string(header))
			for size := range min(len(header), 9) {
				n.do(prefix+".LOADCHUNK k", strconv.Itoa(int(header[size])), string(header[:size]))
			}
		}
		n.exercise()
	})
}

func BenchmarkBloom(b *testing.B) {
	for _, capacity := range []int{100, 10_000_000} {
		for _, name := range []string{"BF.ADD", "BF.EXISTS"} {
			b.Run(fmt.Sprint(name, "/", capacity), func(b *testing.B) {
				n := newNode(b)
				n.want("+OK", "BF.RESERVE k 0.01", strconv.Itoa(capacity))
				p := entry.Proposal{Commands: make([]entry.Command, 100)}
				for i := range p.Commands {
					p.Commands[i].Args = [][]byte{[]byte(name), []byte("k"), make([]byte, 8)}
				}
				for i := 0; i < b.N; i += len(p.Commands) {
					for j, c := range p.Commands {
						binary.LittleEndian.PutUint64(c.Args[2], uint64((i+j)%capacity))
					}
					if _, err := n.Machine.Run(2, peer.Now, &p); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
