package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
)

func TestCommandsOfRedis810NeedTheirVersion(t *testing.T) {
	r := newRigOf(t, New(), feature.Redis810-1)
	for line, want := range map[string]string{
		"LMOVEM a b LEFT LEFT":    "-ERR unknown command",
		"BLMOVEM a b LEFT LEFT 0": "-ERR unknown command",
		"SUNIONCARD 1 s":          "-ERR unknown command",
		"SDIFFCARD 1 s":           "-ERR unknown command",
		"HIMPORT SET h 1:f, v":    "-ERR unknown command",
		"EVAL return(redis.pcall('HIMPORT','DISCARDALL')) 0": "-ERR Unknown Redis command",
		"XREAD MAXCOUNT 1 BLOCK 0 STREAMS x $":               "-ERR syntax error",
		"XREADGROUP GROUP g c MAXSIZE 1 BLOCK 0 STREAMS x >": "-ERR syntax error",
	} {
		if got := r.do(line); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
		if _, waits := r.m.BlockTimeout(words(line)); waits {
			t.Errorf("%s blocks", line)
		}
	}
}

// MAXSIZE bounds the bytes of every reply that has several entries, and paging with it delivers each entry once.
func TestMaxSizeBoundsTheReply(t *testing.T) {
	const entries = 40
	for _, options := range []string{"", "NOACK", "CLAIM 1000000"} {
		for size := 1; size < 3000; size += 211 {
			r := newRig(t)
			for i := 1; i <= entries; i++ {
				r.do(fmt.Sprintf("XADD %c %d field %s", 'a'+i%2, i, strings.Repeat("v", 1+i*i%150)))
			}
			r.do("XGROUP CREATE a g 0", "XGROUP CREATE b g 0")
			line, total := fmt.Sprintf("XREADGROUP GROUP g c MAXSIZE %d %s STREAMS a b > >", size, options), 0
			for n := -1; n != 0; total += n {
				w := resp.NewWriter(2, nil)
				r.index++
				batch := entry.Batch{Version: feature.Newest, ID: r.index, Now: r.now, Proposals: []entry.Proposal{{Commands: writes(line)}}}
				r.m.Apply(Position{Index: r.index, Term: 1}, &batch, []*resp.Writer{w})
				if n = strings.Count(string(w.Bytes()), "field"); n > 1 && len(w.Bytes()) > size {
					t.Fatalf("%s: got %d bytes", line, len(w.Bytes()))
				}
			}
			if total != entries {
				t.Errorf("%s: got %d entries, want %d", line, total, entries)
			}
		}
	}
}
