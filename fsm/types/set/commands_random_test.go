package set_test

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/cmdtest"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// TestPicks checks that SPOP and SRANDMEMBER pick members uniformly, repeat only when asked to, and
// lose none.
func TestPicks(t *testing.T) {
	for _, tt := range []struct {
		name, format string
		n            int
	}{{"integers", "%d", 100}, {"packed", "m%d", 100}, {"large", "m%d", 1000}} {
		t.Run(tt.name, func(t *testing.T) {
			our := cmdtest.NewStore(2)
			add := []string{"SADD", "s"}
			for i := range tt.n {
				add = append(add, fmt.Sprintf(tt.format, i))
			}
			picks := map[string]int{}
			count := func(distinct bool, args ...string) {
				t.Helper()
				v, err := resp.Parse(our.Do(args...))
				if err != nil {
					t.Fatal(err)
				}
				seen := map[string]bool{}
				for _, e := range v.Elems {
					member := string(e.Str)
					if distinct && seen[member] || !slices.Contains(add[2:], member) {
						t.Fatalf("%q picked %q", args, member)
					}
					seen[member] = true
					picks[member]++
				}
			}
			want := 0
			for _, part := range []int{1, tt.n / 10, tt.n / 2, tt.n - 5, tt.n - 1} {
				rounds := tier.Size(100, 400) * tt.n / 100 / max(part/10, 1)
				for range rounds {
					our.Do(add...)
					count(true, "SRANDMEMBER", "s", strconv.Itoa(part))
					count(false, "SRANDMEMBER", "s", strconv.Itoa(-part))
					count(true, "SPOP", "s", strconv.Itoa(part))
					if got := string(our.Do("SCARD", "s")); got != fmt.Sprintf(":%d\r\n", tt.n-part) {
						t.Fatalf("%s members are left of %d after SPOP %d", got, tt.n, part)
					}
				}
				want += rounds * part * 3
			}
			for _, member := range add[2:] {
				if mean := want / tt.n; picks[member] < mean*7/10 || picks[member] > mean*13/10 {
					t.Errorf("%s was picked %d times, %d expected", member, picks[member], mean)
				}
			}
		})
	}
}

// Sampling with repeats has a reply size limit.
func TestPicksAreBounded(t *testing.T) {
	our := cmdtest.NewStore(2)
	our.Do("SADD", "long", strings.Repeat("x", 1<<20))
	our.Do("SADD", "short", "1")
	for _, args := range [][]string{{"long", "-9223372036854775807"}, {"long", "-520"}, {"short", "-9223372036854775807"}, {"short", "-30000000"}} {
		if got := our.Do("SRANDMEMBER", args[0], args[1]); string(got) != "-"+string(resp.ErrReplyTooLong)+"\r\n" {
			t.Errorf("SRANDMEMBER %q: %.100q", args, got)
		}
	}
	if got := our.Do("SRANDMEMBER", "short", "-1000000"); !bytes.HasPrefix(got, []byte("*1000000\r\n$1\r\n1\r\n")) {
		t.Errorf("a million picks: %.100q", got)
	}
}
