package hash_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/support/cmdtest"
)

// TestFieldTimesFollowNow checks that relative times count from now, in the right unit.
func TestFieldTimesFollowNow(t *testing.T) {
	our := cmdtest.NewStore(2)
	for line, ms := range map[string]int{
		"HSETEX h EX 7 FIELDS 1 f v": 7000, "HSETEX h PX 7 FIELDS 1 f v": 7, "HGETEX h EX 9 FIELDS 1 f": 9000, "HGETEX h PX 9 FIELDS 1 f": 9,
	} {
		our.Do("HSET", "h", "f", "v")
		our.Do(strings.Fields(line)...)
		if got, want := string(our.Do("HPTTL", "h", "FIELDS", "1", "f")), fmt.Sprintf("*1\r\n:%d\r\n", ms); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}
