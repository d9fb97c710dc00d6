//go:build integration

package decimal_test

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// For a wide range of numbers, the text matches Redis's and parses back to the same value.
func TestDoublesAsRedis(t *testing.T) {
	c := realredis.Followed.Run(t).Client(t)
	r := rand.New(rand.NewPCG(1, 2))
	const batch = 1000
	for range 100 {
		add, ask, want := words("ZADD", "k"), words("ZMSCORE", "k"), fmt.Appendf(nil, "*%d\r\n", batch)
		for i := range batch {
			f, member := anyDouble(r), []byte(strconv.Itoa(i))
			add, ask = append(add, strconv.AppendFloat(nil, f, 'g', -1, 64), member), append(ask, member)
			text := decimal.AppendDouble(nil, f)
			want = fmt.Appendf(want, "$%d\r\n%s\r\n", len(text), text)
			if back, err := strconv.ParseFloat(string(text), 64); back != f || err != nil {
				t.Errorf("%s reads back as %v", text, back)
			}
		}
		if _, err := c.Do(add); err != nil {
			t.Fatal(err)
		}
		got, err := c.Do(ask)
		if err != nil {
			t.Fatal(err)
		}
		ours, theirs := bytes.Fields(want), bytes.Fields(got)
		for i := range theirs {
			if i >= len(ours) || !bytes.Equal(ours[i], theirs[i]) {
				t.Fatalf("ours %s, theirs %s", ours[min(i+1, len(ours)-1)], theirs[min(i+1, len(theirs)-1)])
			}
		}
	}
}

// anyDouble returns either random bits or a typical hand-written number.
func anyDouble(r *rand.Rand) float64 {
	for {
		var f float64
		switch r.IntN(4) {
		case 0:
			f = math.Float64frombits(r.Uint64())
		case 1:
			f = float64(r.IntN(2_000_000)-1_000_000) / math.Pow10(r.IntN(12))
		case 2:
			f = r.NormFloat64()
		default:
			f, _ = strconv.ParseFloat(fmt.Sprintf("%de%d", r.IntN(1000), r.IntN(600)-300), 64)
		}
		if !math.IsNaN(f) && f != 0 {
			return f
		}
	}
}

func words(list ...string) (args [][]byte) {
	for _, word := range list {
		args = append(args, []byte(word))
	}
	return args
}
