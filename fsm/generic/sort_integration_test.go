//go:build integration

package generic_test

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/support/cmdtest"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// TestSameAsRedisRandomSort sorts random numbers and strings, with and without BY.
func TestSameAsRedisRandomSort(t *testing.T) {
	real, our := cmdtest.StartRedis(t), cmdtest.NewStore(2)
	g := cmdtest.NewGenerator(3, 5)
	check := func(args ...string) {
		t.Helper()
		if got, want := our.Do(args...), real.Do(args...); !bytes.Equal(got, want) {
			t.Fatalf("%q\n got %.300q\nwant %.300q", args, got, want)
		}
	}
	for range tier.Size(50, 200) {
		check("DEL", "l", "d")
		for i := range g.IntN(40) {
			member := g.Pick(strconv.Itoa(i), strconv.Itoa(g.IntN(20)-10), fmt.Sprint(g.NormFloat64()))
			check("RPUSH", "l", member)
			check("SET", "w"+member, g.Pick("5", strconv.Itoa(g.IntN(30)), fmt.Sprint(g.Float64())))
			check("HSET", "h"+member, "f", strconv.Itoa(g.IntN(10)), "g", g.Pick("a", "b", "cc"))
		}
		for range 10 {
			args := []string{"SORT", "l"}
			for range g.IntN(4) {
				switch g.IntN(7) {
				case 0:
					args = append(args, "LIMIT", strconv.Itoa(g.IntN(12)-2), strconv.Itoa(g.IntN(30)-2))
				case 1:
					args = append(args, "BY", g.Pick("w*", "h*->f", "none*", "nosort"))
				case 2, 3:
					args = append(args, "GET", g.Pick("#", "w*", "h*->f", "h*->g", "none*", "nostar"))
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
