//go:build integration

package generic

import (
	"bytes"
	"fmt"
	"testing"
)

// TestDumpBothWays moves values between Redis and RaftKV in both directions.
func TestDumpBothWays(t *testing.T) {
	our := newOurs(3)
	real := startRedis70(t, our)
	real.do("HELLO", "3")
	for name, s := range dumpSamples() {
		t.Run(name, func(t *testing.T) {
			for _, end := range []interface{ do(...string) []byte }{real, our} {
				end.do("FLUSHALL")
				end.do(s.make...)
			}
			theirs, ours := payload(t, real.do("DUMP", "k")), payload(t, our.do("DUMP", "k"))
			for end, got := range map[string][]byte{
				"ours": our.do("RESTORE", "k", "0", theirs, "REPLACE"), "Redis": real.do("RESTORE", "k", "0", ours, "REPLACE"),
			} {
				if string(got) != "+OK\r\n" {
					t.Fatalf("%s replied %q", end, got)
				}
			}
			if got, want := our.do(s.show...), real.do(s.show...); !bytes.Equal(got, want) && !equalLines(got, want) {
				t.Errorf("got %.300q\nwant %.300q", got, want)
			}
			if got, want := our.do("OBJECT", "ENCODING", "k"), real.do("OBJECT", "ENCODING", "k"); !bytes.Equal(got, want) {
				t.Errorf("encoding %q, want %q", got, want)
			}
		})
	}
}

func equalLines(a, b []byte) bool {
	return fmt.Sprint(sortedLines(a)) == fmt.Sprint(sortedLines(b))
}

// TestDumpGroupReadOverflow checks that both servers accept a group whose read count has
// overflowed.
func TestDumpGroupReadOverflow(t *testing.T) {
	r := newDumpRig(t, 10)
	r.both("XADD", "k", "1-0", "f", "v")
	r.both("XGROUP", "CREATE", "k", "g", "0", "ENTRIESREAD", "9223372036854775807")
	r.both("XREADGROUP", "GROUP", "g", "c", "STREAMS", "k", ">")
	for _, p := range []string{payload(t, r.real.do("DUMP", "k")), payload(t, r.our.do("DUMP", "k"))} {
		r.both("RESTORE", "k", "0", p, "REPLACE")
		if got, want := r.our.do("XINFO", "GROUPS", "k"), r.real.do("XINFO", "GROUPS", "k"); !bytes.Equal(got, want) {
			t.Errorf("got  %q\nwant %q", got, want)
		}
	}
}
