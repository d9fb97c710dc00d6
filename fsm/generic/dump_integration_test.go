//go:build integration

package generic_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/raftkv/raftkv/tests/support/cmdtest"
)

// TestDumpBothWays moves values between Redis and RaftKV in both directions.
func TestDumpBothWays(t *testing.T) {
	our := cmdtest.NewStore(3)
	real := cmdtest.StartRedis70(t, our)
	real.Do("HELLO", "3")
	for name, s := range dumpSamples() {
		t.Run(name, func(t *testing.T) {
			for _, end := range []interface{ Do(...string) []byte }{real, our} {
				end.Do("FLUSHALL")
				end.Do(s.make...)
			}
			theirs, ours := payload(t, real.Do("DUMP", "k")), payload(t, our.Do("DUMP", "k"))
			for end, got := range map[string][]byte{
				"ours": our.Do("RESTORE", "k", "0", theirs, "REPLACE"), "Redis": real.Do("RESTORE", "k", "0", ours, "REPLACE"),
			} {
				if string(got) != "+OK\r\n" {
					t.Fatalf("%s replied %q", end, got)
				}
			}
			if got, want := our.Do(s.show...), real.Do(s.show...); !bytes.Equal(got, want) && !equalLines(got, want) {
				t.Errorf("got %.300q\nwant %.300q", got, want)
			}
			if got, want := our.Do("OBJECT", "ENCODING", "k"), real.Do("OBJECT", "ENCODING", "k"); !bytes.Equal(got, want) {
				t.Errorf("encoding %q, want %q", got, want)
			}
		})
	}
}

func equalLines(a, b []byte) bool {
	return fmt.Sprint(cmdtest.SortedLines(a)) == fmt.Sprint(cmdtest.SortedLines(b))
}

// TestDumpGroupReadOverflow checks that both servers accept a group whose read count has
// overflowed.
func TestDumpGroupReadOverflow(t *testing.T) {
	r := newDumpRig(t, 10)
	r.both("XADD", "k", "1-0", "f", "v")
	r.both("XGROUP", "CREATE", "k", "g", "0", "ENTRIESREAD", "9223372036854775807")
	r.both("XREADGROUP", "GROUP", "g", "c", "STREAMS", "k", ">")
	for _, p := range []string{payload(t, r.real.Do("DUMP", "k")), payload(t, r.our.Do("DUMP", "k"))} {
		r.both("RESTORE", "k", "0", p, "REPLACE")
		if got, want := r.our.Do("XINFO", "GROUPS", "k"), r.real.Do("XINFO", "GROUPS", "k"); !bytes.Equal(got, want) {
			t.Errorf("got  %q\nwant %q", got, want)
		}
	}
}
