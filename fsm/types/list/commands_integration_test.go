//go:build integration

package list_test

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/support/cmdtest"
	"github.com/raftkv/raftkv/tests/support/tier"
)

func TestSameAsRedisLists(t *testing.T) {
	cmdtest.WithRedis(t, func(t *testing.T, real *cmdtest.Redis, our *cmdtest.Store) {
		for _, line := range strings.Split(strings.Trim(listDirected, "\n"), "\n") {
			args := strings.Split(line, " ")
			if got, want := our.Do(args...), real.Do(args...); !cmdtest.SameReply(args, got, want) {
				t.Errorf("%s\n got %q\nwant %q", line, got, want)
			}
		}
	})
}

// With nothing to pop, blocking commands reply as they do in a transaction.
func TestSameAsRedisBlockingOnEmptyKeys(t *testing.T) {
	cmdtest.WithRedis(t, func(t *testing.T, real *cmdtest.Redis, our *cmdtest.Store) {
		for _, line := range []string{
			"BLPOP none 0", "BRPOP none none2 1", "BLMOVE none x LEFT LEFT 0", "BRPOPLPUSH none x 0", "BLMPOP 0 1 none LEFT",
		} {
			args := strings.Fields(line)
			real.Do("MULTI")
			real.Do(args...)
			want := bytes.TrimPrefix(real.Do("EXEC"), []byte("*1\r\n"))
			if got := our.Do(args...); !bytes.Equal(got, want) {
				t.Errorf("%s: got %q, want %q", line, got, want)
			}
		}
	})
}

// listGenerator produces commands on lists of all sizes.
type listGenerator struct{ cmdtest.Generator }

func (g listGenerator) key() string {
	return g.Pick("l1", "l2", "l3", "l4", "{a}5", "text")
}

func (g listGenerator) element() string {
	switch g.IntN(12) {
	case 0:
		return strings.Repeat(g.Pick("p", "q"), 1+g.IntN(9000))
	case 1:
		return g.Pick("", "\xff\xfe", "-0", "9223372036854775807", "long:"+strings.Repeat("x", 300))
	}
	return strconv.Itoa(g.IntN(30))
}

func (g listGenerator) index() string { return strconv.Itoa(g.IntN(400) - 200) }

func (g listGenerator) command() []string {
	k, k2 := g.key(), g.key()
	switch g.IntN(26) {
	case 0, 1, 2, 3, 4:
		args := []string{g.Pick("LPUSH", "RPUSH", "LPUSHX", "RPUSHX"), k}
		for range 1 + g.IntN(40) {
			args = append(args, g.element())
		}
		return args
	case 5, 6:
		return []string{g.Pick("LPOP", "RPOP"), k}
	case 7:
		return []string{g.Pick("LPOP", "RPOP"), k, strconv.Itoa(g.IntN(12) - 1)}
	case 8:
		return []string{"LRANGE", k, g.index(), g.index()}
	case 9:
		return []string{"LINDEX", k, g.index()}
	case 10, 11:
		return []string{"LSET", k, g.index(), g.element()}
	case 12, 13:
		return []string{"LINSERT", k, g.Pick("BEFORE", "AFTER"), g.element(), g.element()}
	case 14, 15:
		return []string{"LREM", k, strconv.Itoa(g.IntN(9) - 4), g.element()}
	case 16:
		if g.IntN(3) == 0 {
			return []string{"LTRIM", k, strconv.Itoa(g.IntN(20)), strconv.Itoa(-g.IntN(20))}
		}
		return []string{"LPOS", k, g.element(), "COUNT", strconv.Itoa(g.IntN(5)), "RANK", g.Pick("1", "2", "-1", "-3")}
	case 17:
		return []string{"LPOS", k, g.element(), "MAXLEN", strconv.Itoa(g.IntN(100)), "RANK", g.Pick("1", "-1", "-2")}
	case 18, 19:
		return []string{"LMOVE", k, k2, g.Pick("LEFT", "RIGHT"), g.Pick("LEFT", "RIGHT")}
	case 20:
		return []string{"RPOPLPUSH", k, k2}
	case 21:
		return []string{"LMPOP", "2", k, k2, g.Pick("LEFT", "RIGHT"), "COUNT", strconv.Itoa(1 + g.IntN(5))}
	case 22:
		args := []string{"SORT", k, "ALPHA", g.Pick("ASC", "DESC"), "LIMIT", strconv.Itoa(g.IntN(20) - 5), strconv.Itoa(g.IntN(50) - 5)}
		return g.With(args, "STORE", "l4", "GET", "#", "BY", "nosort")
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
		real, our := cmdtest.StartRedis(t), cmdtest.NewStore(2)
		g := listGenerator{cmdtest.NewGenerator(seed, 5)}
		var last []string
		for step := range steps {
			args := g.command()
			last = append(last[max(0, len(last)-8):], fmt.Sprintf("%.80q", args))
			if got, want := our.Do(args...), real.Do(args...); !bytes.Equal(got, want) {
				t.Fatalf("step %d, after %s\n got %.300q\nwant %.300q", step, strings.Join(last, "\n"), got, want)
			}
			if step%300 == 0 {
				our.Space.Snapshot() // force copy-on-write
			}
		}
	}
}
