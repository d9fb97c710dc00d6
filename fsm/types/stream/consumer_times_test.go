package stream_test

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/support/cmdtest"
)

// TestConsumerTimes checks how each command updates a consumer's seen and active times, as in Redis
// 7.2.
func TestConsumerTimes(t *testing.T) {
	const start, never = 1_000_000, -1
	for _, c := range []struct {
		command      string
		seen, active int64 // of consumer c, in ms since start; seen == never means c does not exist
	}{
		{"XREADGROUP GROUP g c STREAMS s >", 500, 500},
		{"XREADGROUP GROUP g c STREAMS s 18446744073709551615-18446744073709551615", 500, 500},
		{"XREADGROUP GROUP g c NOACK STREAMS s >", 500, never},
		{"XREADGROUP GROUP end c STREAMS s >", 500, never},
		{"XREADGROUP GROUP end c BLOCK 10 STREAMS s >", 500, never},
		{"XREADGROUP GROUP end c NOACK STREAMS s >", 500, never},
		{"XREADGROUP GROUP g c STREAMS s 0", 500, never},
		{"XREADGROUP GROUP g c STREAMS s $", never, never},
		{"XREADGROUP GROUP g c STREAMS s none > >", never, never},
		{"XCLAIM s g c 0 1", 500, 500},
		{"XCLAIM s g c 0 1 JUSTID", 500, 500},
		{"XCLAIM s g c 0 1 TIME 1", 500, 500},
		{"XCLAIM s g c 100000 1", 500, never},
		{"XCLAIM s g c 0 3", 500, never},
		{"XCLAIM s g c 0 3 FORCE JUSTID", 500, 500},
		{"XCLAIM s g c 0 9 FORCE", 500, never},
		{"XCLAIM s g c 0 2", 500, never}, // the entry is gone
		{"XCLAIM s g c 0 LASTID 9", 500, never},
		{"XCLAIM s g c 0 1 FOO", never, never},
		{"XAUTOCLAIM s g c 0 0", 500, 500},
		{"XAUTOCLAIM s g c 0 0 JUSTID", 500, 500},
		{"XAUTOCLAIM s g c 0 2 COUNT 1", 500, never}, // the entry is gone
		{"XAUTOCLAIM s g c 100000 0", 500, never},
		{"XAUTOCLAIM s end c 0 0", 500, never},
		{"XAUTOCLAIM s g c 0 0 COUNT 0", never, never},
		{"XGROUP CREATECONSUMER s g c", 500, never},
		{"XPENDING s g - + 10 c", never, never},
	} {
		our := cmdtest.NewStore(2)
		our.Now = start
		do := func(line string) string { return string(our.Do(strings.Split(line, " ")...)) }
		for _, line := range []string{"XADD s 1 a 1", "XADD s 2 a 1", "XADD s 3 a 1", "XGROUP CREATE s g 0", "XGROUP CREATE s end $", "XREADGROUP GROUP g b COUNT 2 STREAMS s >", "XDEL s 2"} {
			if reply := do(line); reply[0] == '-' {
				t.Fatalf("%s: %s", line, reply)
			}
		}
		our.Now = start + 500
		do(c.command)
		our.Now = start + 1200
		group := "g"
		if strings.Contains(c.command, " end ") {
			group = "end"
		}
		got := do("XINFO CONSUMERS s " + group)
		inactive, since := int64(never), c.active
		if since != never {
			inactive, since = 1200-since, start+since
		}
		tail := fmt.Sprintf("$4\r\nidle\r\n:%d\r\n$8\r\ninactive\r\n:%d\r\n", 1200-c.seen, inactive)
		times := fmt.Sprintf("$1\r\nc\r\n$9\r\nseen-time\r\n:%d\r\n$11\r\nactive-time\r\n:%d\r\n", start+c.seen, since)
		full := do("XINFO STREAM s FULL")
		if c.seen == never {
			if strings.Contains(got, "$1\r\nc\r\n") {
				t.Errorf("%s: a consumer is made: %q", c.command, got)
			}
		} else if !strings.HasSuffix(got, tail) || !strings.Contains(full, times) {
			t.Errorf("%s: got %q and %q, want %q and %q", c.command, got, full, tail, times)
		}
	}
}

// TestConsumerTimesUnchanged checks that commands that deliver nothing keep the active time, and
// that unrelated commands also keep the seen time.
func TestConsumerTimesUnchanged(t *testing.T) {
	for command, seen := range map[string]int64{
		"XREADGROUP GROUP g c STREAMS s >": 7000, "XREADGROUP GROUP g c STREAMS s 0": 7000, "XCLAIM s g c 100000 1": 7000, "XAUTOCLAIM s g c 100000 0": 7000,
		"XACK s g 1": 5000, "XGROUP CREATECONSUMER s g c": 5000, "XCLAIM s g d 0 1": 5000, "XPENDING s g - + 5 c": 5000, "XADD s 9 a 1": 5000,
	} {
		our := cmdtest.NewStore(3)
		our.Now = 5000
		for _, line := range []string{"XADD s 1 a 1", "XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >"} {
			our.Do(strings.Split(line, " ")...)
		}
		our.Now = 7000
		our.Do(strings.Split(command, " ")...)
		want := "$9\r\nseen-time\r\n:" + strconv.FormatInt(seen, 10) + "\r\n$11\r\nactive-time\r\n:5000\r\n"
		if got := our.Do("XINFO", "STREAM", "s", "FULL"); !bytes.Contains(got, []byte(want)) {
			t.Errorf("%s: got %q, want %q", command, got, want)
		}
	}
}
