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

type bitGenerator struct{ cmdtest.Generator }

func (g bitGenerator) bitKey() string {
	if g.IntN(30) == 0 {
		return "set"
	}
	return "b" + strconv.Itoa(g.IntN(5))
}

// bitString returns a short or multi-chunk string, often with nearly uniform bits.
func (g bitGenerator) bitString() string {
	n := []int{0, 1, 2, 5, 9, 40, 4000, 5000, 65536, 70000, 140000}[g.IntN(11)]
	b := bytes.Repeat([]byte{[]byte{0, 0xff, 0xa5}[g.IntN(3)]}, n)
	for range g.IntN(3) {
		if n > 0 {
			b[g.IntN(n)] = byte(g.IntN(256))
		}
	}
	return string(b)
}

func (g bitGenerator) bitIndex() string {
	return g.Pick("0", "1", "3", "7", "8", "9", "15", "16", "100", "-1", "-2", "-8", "-9", "-100", "39999", "65535", "65536", "524288", "600000",
		"9223372036854775807", "-9223372036854775808", strconv.Itoa(g.IntN(80)-40), strconv.Itoa(g.IntN(1_200_000)), "x")
}

func (g bitGenerator) bitOffset() string {
	if g.IntN(4) > 0 {
		return strconv.Itoa(g.IntN(300))
	}
	return g.Pick("0", "7", "32767", "32768", "33000", "524287", "524288", "700000", "-1", "4294967296", "#0", "#3", "#70000", "#-1", "x", "", "#", "#9223372036854775807")
}

func (g bitGenerator) encoding() string {
	return g.Pick("u1", "u8", "u63", "u64", "u0", "i1", "i8", "i64", "i65", "i", "", "x8", "u08", "u8\x00", "u"+strconv.Itoa(1+g.IntN(63)), "i"+strconv.Itoa(1+g.IntN(64)), "i"+strconv.Itoa(1+g.IntN(64)))
}

func (g bitGenerator) bigNumber() string {
	if g.IntN(2) == 0 {
		return strconv.FormatInt(int64(g.Uint64())>>g.IntN(64), 10)
	}
	return g.Pick("0", "1", "-1", "127", "128", "255", "256", "-128", "9223372036854775807", "-9223372036854775808", "x")
}

func (g bitGenerator) fieldOps() (args []string) {
	for range 1 + g.IntN(4) {
		switch g.IntN(8) {
		case 0, 1:
			args = append(args, g.Pick("GET", "get"), g.encoding(), g.bitOffset())
		case 2, 3, 4:
			args = append(args, g.Pick("INCRBY", "incrby"), g.encoding(), g.bitOffset(), g.bigNumber())
		case 5, 6:
			args = append(args, g.Pick("SET", "set"), g.encoding(), g.bitOffset(), g.bigNumber())
		case 7:
			args = append(args, "OVERFLOW", g.Pick("WRAP", "SAT", "FAIL", "fail", "FOO"))
		}
	}
	if g.IntN(20) == 0 {
		args = append(args, g.Pick("GET", "FOO", "SET u8 0"))
	}
	return args
}

func (g bitGenerator) bitCommand() []string {
	k := g.bitKey()
	unit := func(args ...string) []string { // sometimes drops trailing arguments
		return args[:len(args)-g.IntN(4)]
	}
	switch g.IntN(16) {
	case 0, 1:
		return []string{"SET", "b" + strconv.Itoa(g.IntN(5)), g.bitString()}
	case 2:
		return []string{"DEL", "b" + strconv.Itoa(g.IntN(5))}
	case 3, 4:
		return unit("BITCOUNT", k, g.bitIndex(), g.bitIndex(), g.Pick("BIT", "BYTE", "bit", "FOO"))
	case 5, 6, 7:
		return unit("BITPOS", k, g.Pick("0", "1", "0", "1", "2", "x"), g.bitIndex(), g.bitIndex(), g.Pick("BIT", "BYTE", "bit", "FOO"))
	case 8:
		return []string{"GETBIT", k, g.bitOffset()}
	case 9, 10:
		return []string{"SETBIT", k, g.bitOffset(), g.Pick("0", "1", "1", "2", "-1", "x")}
	case 11, 12:
		args := []string{"BITOP", g.Pick("AND", "OR", "XOR", "NOT", "not", "FOO"), "b" + strconv.Itoa(g.IntN(5))}
		return g.Some(args, g.bitKey)
	case 13:
		return append([]string{"BITFIELD_RO", k}, g.fieldOps()...)
	}
	return append([]string{"BITFIELD", k}, g.fieldOps()...)
}

// TestSameAsRedisBitmaps runs random bitmap commands and periodically compares the strings.
func TestSameAsRedisBitmaps(t *testing.T) {
	steps := tier.Size(4000, 20000)
	cmdtest.WithRedis70(t, func(t *testing.T, real *cmdtest.Redis, our *cmdtest.Store) {
		g := bitGenerator{cmdtest.NewGenerator(uint64(our.Out.Proto()), 6)}
		var last []string
		errors := 0
		check := func(args ...string) {
			t.Helper()
			last = append(last[max(0, len(last)-8):], fmt.Sprintf("%.90q", args))
			got, want := our.Do(args...), real.Do(args...)
			if !bytes.Equal(got, want) {
				t.Fatalf("after %s\n got %.300q\nwant %.300q", strings.Join(last, "\n"), got, want)
			}
			if got[0] == '-' {
				errors++
			}
		}
		check("SADD", "set", "x")
		for step := range steps {
			check(g.bitCommand()...)
			if step%10 == 0 {
				check("GET", "b"+strconv.Itoa(g.IntN(5)))
			}
			if step%500 == 0 {
				our.Space.Snapshot() // force copy-on-write
			}
		}
		if errors > steps/2 {
			t.Errorf("%d of %d commands failed, so the test is too weak", errors, steps)
		}
	})
}
