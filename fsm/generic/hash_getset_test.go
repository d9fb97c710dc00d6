package generic

import (
	"fmt"
	"strings"
	"testing"
)

// TestFieldTimesFollowNow checks that relative times count from now, in the right unit.
func TestFieldTimesFollowNow(t *testing.T) {
	our := newOurs(2)
	for line, ms := range map[string]int{
		"HSETEX h EX 7 FIELDS 1 f v": 7000, "HSETEX h PX 7 FIELDS 1 f v": 7, "HGETEX h EX 9 FIELDS 1 f": 9000, "HGETEX h PX 9 FIELDS 1 f": 9,
	} {
		our.do("HSET", "h", "f", "v")
		our.do(strings.Fields(line)...)
		if got, want := string(our.do("HPTTL", "h", "FIELDS", "1", "f")), fmt.Sprintf("*1\r\n:%d\r\n", ms); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}
