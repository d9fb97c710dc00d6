//go:build integration

package generic

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/support/tier"
)

func TestSameAsRedisLists(t *testing.T) {
	withRedis(t, func(t *testing.T, real *realRedis, our *ours) {
		for _, line := range strings.Split(strings.Trim(listDirected, "\n"), "\n") {
			args := strings.Split(line, " ")
			if got, want := our.do(args...), real.do(args...); !compareReplies(args, got, want) {
				t.Errorf("%s\n got %q\nwant %q", line, got, want)
			}
		}
	})
}

// With nothing to pop, blocking commands reply as they do in a transaction.
func TestSameAsRedisBlockingOnEmptyKeys(t *testing.T) {
	withRedis(t, func(t *testing.T, real *realRedis, our *ours) {
		for _, line := range []string{
			"BLPOP none 0", "BRPOP none none2 1", "BLMOVE none x LEFT LEFT 0", "BRPOPLPUSH none x 0", "BLMPOP 0 1 none LEFT",
		} {
			args := strings.Fields(line)
			real.do("MULTI")
			real.do(args...)
			want := bytes.TrimPrefix(real.do("EXEC"), []byte("*1\r\n"))
			if got := our.do(args...); !bytes.Equal(got, want) {
				t.Errorf("%s: got %q, want %q", line, got, want)
			}
		}
	})
}

// listGenerator produces commands on lists of all sizes.
type listGenerator struct{ generator }

func (g listGenerator) key() string {
	return g.pick("l1", "l2", "l3", "l4", "{a}5", "text")
}

func (g listGenerator) element() string {
	switch g.IntN(12) {
	case 0:
		return strings.Repeat(g.pick("p", "q"), 1+g.IntN(9000))
	case 1:
		return g.pick("", "\xff\xfe", "-0", "9223372036854775807", "long:"+strings.Repeat("x", 300))
	}
	return strconv.Itoa(g.IntN(30))
}

func (g listGenerator) index() string { return strconv.Itoa(g.IntN(400) - 200) }

func (g listGenerator) command() []string {
	k, k2 := g.key(), g.key()
	switch g.IntN(26) {
	case 0, 1, 2, 3, 4:
		args := []string{g.pick("LPUSH", "RPUSH", "LPUSHX", "RPUSHX"), k}
		for range 1 + g.IntN(40) {
			args = append(args, g.element())
		}
		return args
	case 5, 6:
		return []string{g.pick("LPOP", "RPOP"), k}
	case 7:
		return []string{g.pick("LPOP", "RPOP"), k, strconv.Itoa(g.IntN(12) - 1)}
	case 8:
		return []string{"LRANGE", k, g.index(), g.index()}
	case 9:
		return []string{"LINDEX", k, g.index()}
	case 10, 11:
		return []string{"LSET", k, g.index(), g.element()}
	case 12, 13:
		return []string{"LINSERT", k, g.pick("BEFORE", "AFTER"), g.element(), g.element()}
	case 14, 15:
		return []string{"LREM", k, strconv.Itoa(g.IntN(9) - 4), g.element()}
	case 16:
		if g.IntN(3) == 0 {
			return []string{"LTRIM", k, strconv.Itoa(g.IntN(20)), strconv.Itoa(-g.IntN(20))}
		}
		return []string{"LPOS", k, g.element(), "COUNT", strconv.Itoa(g.IntN(5)), "RANK", g.pick("1", "2", "-1", "-3")}
	case 17:
		return []string{"LPOS", k, g.element(), "MAXLEN", strconv.Itoa(g.IntN(100)), "RANK", g.pick("1", "-1", "-2")}
	case 18, 19:
		return []string{"LMOVE", k, k2, g.pick("LEFT", "RIGHT"), g.pick("LEFT", "RIGHT")}
	case 20:
		return []string{"RPOPLPUSH", k, k2}
	case 21:
		return []string{"LMPOP", "2", k, k2, g.pick("LEFT", "RIGHT"), "COUNT", strconv.Itoa(1 + g.IntN(5))}
	case 22:
		args := []string{"SORT", k, "ALPHA", g.pick("ASC", "DESC"), "LIMIT", strconv.Itoa(g.IntN(20) - 5), strconv.Itoa(g.IntN(50) - 5)}
		return g.with(args, "STORE", "l4", "GET", "#", "BY", "nosort")
	case 23:
		return []string{"COPY", k, k2, "REPLACE"}
	case 24:
		if g.IntN(10) == 0 {
			return []string{"DEL", k}
		}
		return []string{"LLEN", k}
	}
	return []string{"LRANGE", k, "0", "-1"}
}

// TestSameAsRedisRandomLists runs random sequences, with snapshots in between.
func TestSameAsRedisRandomLists(t *testing.T) {
	steps := tier.Size(3000, 12000)
	for seed := range uint64(2) {
		real, our := startRedis(t), newOurs(2)
		g := listGenerator{generator{rand.New(rand.NewPCG(seed, 5))}}
		var last []string
		for step := range steps {
			args := g.command()
			last = append(last[max(0, len(last)-8):], fmt.Sprintf("%.80q", args))
			if got, want := our.do(args...), real.do(args...); !bytes.Equal(got, want) {
				t.Fatalf("step %d, after %s\n got %.300q\nwant %.300q", step, strings.Join(last, "\n"), got, want)
			}
			if step%300 == 0 {
				our.space.Snapshot() // force copy-on-write
			}
		}
	}
}

// TestSameAsRedisRandomSort sorts random numbers and strings, with and without BY.
func TestSameAsRedisRandomSort(t *testing.T) {
	real, our := startRedis(t), newOurs(2)
	g := generator{rand.New(rand.NewPCG(3, 5))}
	check := func(args ...string) {
		t.Helper()
		if got, want := our.do(args...), real.do(args...); !bytes.Equal(got, want) {
			t.Fatalf("%q\n got %.300q\nwant %.300q", args, got, want)
		}
	}
	for range tier.Size(50, 200) {
		check("DEL", "l", "d")
		for i := range g.IntN(40) {
			member := g.pick(strconv.Itoa(i), strconv.Itoa(g.IntN(20)-10), fmt.Sprint(g.NormFloat64()))
			check("RPUSH", "l", member)
			check("SET", "w"+member, g.pick("5", strconv.Itoa(g.IntN(30)), fmt.Sprint(g.Float64())))
			check("HSET", "h"+member, "f", strconv.Itoa(g.IntN(10)), "g", g.pick("a", "b", "cc"))
		}
		for range 10 {
			args := []string{"SORT", "l"}
			for range g.IntN(4) {
				switch g.IntN(7) {
				case 0:
					args = append(args, "LIMIT", strconv.Itoa(g.IntN(12)-2), strconv.Itoa(g.IntN(30)-2))
				case 1:
					args = append(args, "BY", g.pick("w*", "h*->f", "none*", "nosort"))
				case 2, 3:
					args = append(args, "GET", g.pick("#", "w*", "h*->f", "h*->g", "none*", "nostar"))
				case 4:
					args = append(args, "DESC")
				case 5: // without LIMIT glibc's qsort keeps the order of equal items
					if !strings.Contains(strings.Join(args, " "), "LIMIT") {
						args = append(args, "ALPHA")
						check(append(args, "BY", "h*->g")...)
					}
				case 6:
					args = append(args, "STORE", "d")
				}
			}
			if s := strings.Join(args, " "); strings.Contains(s, "ALPHA") && strings.Contains(s, "BY") && strings.Contains(s, "LIMIT") {
				continue
			}
			check(args...)
			check("LRANGE", "d", "0", "-1")
		}
	}
}
