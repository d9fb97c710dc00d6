//go:build integration

package str_test

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/support/cmdtest"
	"github.com/raftkv/raftkv/tests/support/tier"
)

type hllGenerator struct{ cmdtest.Generator }

// hllCommand returns a random HyperLogLog command. Key n draws from a pool of 10^n elements.
func (g hllGenerator) hllCommand() []string {
	n := 1 + g.IntN(5)
	k := "h" + strconv.Itoa(n)
	pool := 1
	for range n {
		pool *= 10
	}
	element := func() string { return "element:" + strconv.Itoa(g.IntN(pool)) }
	some := func() string {
		if g.IntN(30) == 0 {
			return g.Pick("text", "set", "none", "empty")
		}
		return "h" + strconv.Itoa(1+g.IntN(6))
	}
	switch g.IntN(20) {
	case 0:
		return []string{"PFADD", k}
	case 1:
		return []string{"PFADD", some(), element()}
	case 2:
		return []string{"PFADD", k, g.Pick("", "a", "abcdefgh", strings.Repeat("long", 1+g.IntN(50)))}
	case 3:
		return g.Some([]string{"PFMERGE", g.Pick("h6", some())}, some)
	case 4:
		return g.Some([]string{"PFCOUNT", some(), "none"}, some)
	case 5:
		return []string{"PFDEBUG", g.Pick("GETREG", "DECODE", "decode", "ENCODING", "TODENSE", "FOO"), some()}
	case 6:
		if g.IntN(6) == 0 {
			return []string{"DEL", g.Pick(k, "h6")}
		}
		return []string{"COPY", some(), g.Pick("h6", "h5"), "REPLACE"}
	case 7:
		return []string{"PFCOUNT", some()}
	case 8:
		return []string{"EXPIRETIME", k}
	}
	args := []string{"PFADD", k}
	for range 1 + g.IntN(pool/20+3)%120 {
		args = append(args, element())
	}
	return args
}

// TestSameAsRedisHyperLogLogs runs random commands and compares the strings byte for byte. The
// first round avoids single-key PFCOUNT. The second uses it and masks the cardinality that Redis
// then caches.
func TestSameAsRedisHyperLogLogs(t *testing.T) {
	steps := tier.Size(1500, 6000)
	cmdtest.WithRedis70(t, func(t *testing.T, real *cmdtest.Redis, our *cmdtest.Store) {
		g := hllGenerator{cmdtest.NewGenerator(uint64(our.Out.Proto()), 7)}
		cache, seen := our.Out.Proto() == 3, map[string]int{}
		var last []string
		check := func(args ...string) []byte {
			t.Helper()
			last = append(last[max(0, len(last)-8):], fmt.Sprintf("%.90q", args))
			got, want := our.Do(args...), real.Do(args...)
			if cache && args[0] == "GET" {
				got, want = maskCache(got), maskCache(want)
			}
			if !bytes.Equal(got, want) {
				t.Fatalf("after %s\n got %.300q\nwant %.300q", strings.Join(last, "\n"), got, want)
			}
			return got
		}
		check("SADD", "set", "x")
		check("SET", "text", "HYLL is what it begins with")
		check("SET", "empty", "")
		check("PFADD", "h3", "a")
		check("EXPIREAT", "h3", "5000000000")
		for step := range steps {
			if args := g.hllCommand(); cache || args[0] != "PFCOUNT" || len(args) > 2 {
				check(args...)
			}
			if step%3 == 0 {
				k := "h" + strconv.Itoa(1+g.IntN(6))
				check("GET", k)
				seen[string(check("PFDEBUG", "ENCODING", k))]++
			}
			if step%500 == 0 {
				our.Space.Snapshot() // force copy-on-write
			}
		}
		for n := range 6 {
			check("PFCOUNT", "h"+strconv.Itoa(n+1))
		}
		if few := steps / 30; seen["+dense\r\n"] < few || seen["+sparse\r\n"] < few {
			t.Errorf("encodings seen: %v", seen)
		}
	})
}

func maskCache(reply []byte) []byte {
	if at := bytes.Index(reply, []byte("HYLL")); at >= 0 && len(reply) > at+16 {
		copy(reply[at+8:], "........")
	}
	return reply
}

func TestSameAsRedisCorruptHyperLogLogs(t *testing.T) {
	our := cmdtest.NewStore(2)
	real := cmdtest.StartRedis70(t, our)
	g := hllGenerator{cmdtest.NewGenerator(1, 8)}
	rounds, refused := tier.Size(400, 2000), 0
	for range rounds {
		var last []string
		check := func(args ...string) (ok bool) {
			t.Helper()
			last = append(last, fmt.Sprintf("%q", args))
			got, want := our.Do(args...), real.Do(args...)
			if !bytes.Equal(got, want) {
				t.Fatalf("after %s\n got %.300q\nwant %.300q", strings.Join(last, "\n"), got, want)
			}
			if got[0] == '-' {
				refused++
			}
			return got[0] != '-'
		}
		check("DEL", "h", "d")
		args := []string{"PFADD", "h"}
		for range g.IntN(20) {
			args = append(args, "e"+strconv.Itoa(g.IntN(1000)))
		}
		check(args...)
		if g.IntN(3) == 0 {
			check("PFDEBUG", "TODENSE", "h")
		}
		switch g.IntN(3) {
		case 0:
			check("SETRANGE", "h", strconv.Itoa(g.IntN(30)), string(rune(g.IntN(128))))
		case 1:
			check("APPEND", "h", g.Pick("\x00", "\x80", "x"))
		case 2:
			check("SETRANGE", "h", strconv.Itoa(16+g.IntN(30)), string(rune(g.IntN(64)))) // another run of zeros
		}
		if check("PFADD", "h", "e"+strconv.Itoa(g.IntN(1000))) {
			check("GET", "h")
		}
		check("PFCOUNT", "h", "none")
		check("PFMERGE", "d", "h")
		check("PFCOUNT", "d")
		check("PFDEBUG", "GETREG", "h")
		check("PFCOUNT", "h")
	}
	if refused < rounds/4 {
		t.Errorf("only %d commands detected corruption", refused)
	}
}
