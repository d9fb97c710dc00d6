package hash_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/support/cmdtest"
)

// TestHScanWalksEverything iterates with HSCAN as a client would.
func TestHScanWalksEverything(t *testing.T) {
	o := cmdtest.NewStore(2)
	for i := range 3000 {
		o.Do("HSET", "h", fmt.Sprintf("field:%d", i), strconv.Itoa(i))
	}
	for i := range 1000 { // expiry moves these fields to another table
		o.Do("HEXPIRE", "h", "100", "FIELDS", "1", fmt.Sprintf("field:%d", i*3))
	}
	for _, tc := range []struct {
		options []string
		want    int
	}{
		{nil, 3000},
		{[]string{"COUNT", "1"}, 3000},
		{[]string{"COUNT", "100000"}, 3000},
		{[]string{"MATCH", "field:1*"}, 1111},
	} {
		seen, calls := map[string]bool{}, 0
		for cursor := "0"; ; calls++ {
			reply, _ := cmdtest.ParseReply(t, o.Do(append([]string{"HSCAN", "h", cursor}, tc.options...)...))
			cursor = reply.([]any)[0].(string)
			pairs := reply.([]any)[1].([]any)
			for i := 0; i < len(pairs); i += 2 {
				name := pairs[i].(string)
				if seen[name] || name != "field:"+pairs[i+1].(string) {
					t.Errorf("%v: %s = %s, seen before: %v", tc.options, name, pairs[i+1], seen[name])
				}
				seen[name] = true
			}
			if cursor == "0" {
				break
			}
		}
		if len(seen) != tc.want || len(tc.options) > 0 && tc.options[0] == "MATCH" && calls < 100 {
			t.Errorf("HSCAN %v saw %d fields in %d calls, want %d", tc.options, len(seen), calls, tc.want)
		}
	}
}

// TestHRandFieldIsUniform checks the distribution for small and large hashes, with expiry, and for
// each form of the command.
func TestHRandFieldIsUniform(t *testing.T) {
	for _, large := range []bool{false, true} {
		o := cmdtest.NewStore(2)
		const fields = 30
		for i := range fields {
			o.Do("HSET", "h", strconv.Itoa(i), "v", "gone"+strconv.Itoa(i), "v")
			o.Do("HPEXPIRE", "h", "10", "FIELDS", "1", "gone"+strconv.Itoa(i))
			if i%2 == 0 {
				o.Do("HEXPIRE", "h", strconv.Itoa(100+i), "FIELDS", "1", strconv.Itoa(i))
			}
		}
		if large {
			o.Do("HSET", "h", "x", strings.Repeat("v", 65))
			o.Do("HDEL", "h", "x")
		}
		o.Now += 10
		for _, count := range []string{"", "1", "7", "20", "-7"} {
			seen, all := map[string]int{}, 0
			for range 3000 {
				args := []string{"HRANDFIELD", "h", count}
				if count == "" {
					args = args[:2]
				}
				reply, _ := cmdtest.ParseReply(t, o.Do(args...))
				list, ok := reply.([]any)
				if !ok {
					list = []any{reply}
				}
				once := map[any]bool{}
				for _, name := range list {
					if once[name] && count != "-7" {
						t.Fatalf("%s came twice", name)
					}
					once[name] = true
					seen[name.(string)]++
					all++
				}
			}
			for name, n := range seen {
				if n < all/fields*6/10 || n > all/fields*14/10 {
					t.Errorf("large %v, count %q: %q was picked %d times of %d among %d", large, count, name, n, all, fields)
				}
			}
			if len(seen) != fields {
				t.Errorf("large %v, count %q: %d fields were picked of %d", large, count, len(seen), fields)
			}
		}
	}
}
