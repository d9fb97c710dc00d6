package zset_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/cmdtest"
)

// Sampling without repeats returns distinct members and eventually picks every member.
func TestZRandMember(t *testing.T) {
	o := cmdtest.NewStore(2)
	for i := range 300 {
		o.Do("ZADD", "k", strconv.Itoa(i), fmt.Sprint("m", i))
	}
	for _, count := range []string{"5", "299", "300", "1000", "-50"} {
		seen := map[string]int{}
		for range 100 {
			reply, _ := cmdtest.ParseReply(t, o.Do("ZRANDMEMBER", "k", count, "WITHSCORES"))
			list := reply.([]any)
			once := map[any]bool{}
			for i := 0; i < len(list); i += 2 {
				if "m"+list[i+1].(string) != list[i] {
					t.Fatalf("%v has the score %v", list[i], list[i+1])
				}
				once[list[i]] = true
				seen[list[i].(string)]++
			}
			n, _ := strconv.Atoi(count)
			if want := min(n, 300); n > 0 && (len(once) != want || len(list) != 2*want) || n < 0 && len(list) != -2*n {
				t.Fatalf("%s: %d members, %d different ones", count, len(list)/2, len(once))
			}
		}
		if least := map[string]int{"5": 200, "-50": 290}[count]; len(seen) < least {
			t.Errorf("%s: only %d members ever came up", count, len(seen))
		}
	}
	if got := string(o.Do("ZRANDMEMBER", "k", "-1000000000")); !strings.HasPrefix(got, "-"+string(resp.ErrReplyTooLong)) {
		t.Errorf("a reply that is too long: %.80q", got)
	}
}
