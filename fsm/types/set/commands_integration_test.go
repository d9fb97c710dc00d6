//go:build integration

package set_test

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/cmdtest"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// sortedElements sorts the elements of a collection or SSCAN reply.
func sortedElements(t *testing.T, reply []byte) string {
	t.Helper()
	v, err := resp.Parse(reply)
	if err != nil {
		t.Fatal(err)
	}
	list := v.Elems
	if len(list) == 2 && len(list[1].Elems) > 0 {
		list = list[1].Elems
	}
	slices.SortFunc(list, func(a, b resp.Value) int { return bytes.Compare(a.Str, b.Str) })
	return string(reply[:1]) + resp.FormatCLI(v)
}

// sameSetReply compares set replies, ignoring hash table order and random picks.
func sameSetReply(t *testing.T, args []string, got, want []byte) bool {
	t.Helper()
	if bytes.Equal(got, want) {
		return true
	}
	if got[0] == '-' || want[0] == '-' {
		return false
	}
	switch args[0] {
	case "SMEMBERS", "SUNION", "SINTER", "SDIFF":
		return sortedElements(t, got) == sortedElements(t, want)
	case "SPOP", "SRANDMEMBER":
		if len(args) == 2 {
			return got[0] == want[0] && (string(got) == "$-1\r\n") == (string(want) == "$-1\r\n")
		}
		end := bytes.IndexByte(got, '\n')
		return bytes.HasPrefix(want, got[:end+1])
	case "SSCAN": // Redis may return one page where we return everything
		return got[0] == want[0]
	}
	return false
}

type setGenerator struct{ cmdtest.Generator }

// setMember returns an integer of any width, an integer-like string or another string.
func (g setGenerator) setMember(kind int) string {
	switch {
	case kind == 0 || kind == 1 && g.IntN(30) > 0:
		return strconv.Itoa(g.IntN(60) - 20)
	case kind == 2 && g.IntN(3) > 0:
		return "m" + strconv.Itoa(g.IntN(200))
	case g.IntN(20) == 0:
		return strings.Repeat("x", 60+g.IntN(8))
	}
	return g.Pick("32768", "-32769", "2147483648", "9223372036854775807", "-9223372036854775808", "9223372036854775808", "-0", "+1", "01", "", " 1", "a\x00b", "x", "y")
}

func (g setGenerator) setKey() string {
	if g.IntN(40) == 0 {
		return "string"
	}
	return "s" + strconv.Itoa(g.IntN(6))
}

func (g setGenerator) setCommand() []string {
	k, kind := g.setKey(), g.IntN(4)
	member := func() string { return g.setMember(kind) }
	switch g.IntN(24) {
	case 0, 1, 2, 3, 4:
		return g.Some([]string{"SADD", k}, member)
	case 5:
		args := []string{"SADD", k}
		from, n := g.IntN(500), g.IntN(300)
		for i := range n {
			args = append(args, g.Pick("", "", "", "n")+strconv.Itoa(from+i))
		}
		return append(args, "7")
	case 6, 7:
		return g.Some([]string{"SREM", k}, member)
	case 8:
		return g.Some([]string{"SMISMEMBER", k}, member)
	case 9:
		return []string{"SISMEMBER", k, member()}
	case 10:
		return []string{g.Pick("SCARD", "SMEMBERS"), k}
	case 11, 12:
		return []string{"SMOVE", k, g.setKey(), member()}
	case 13, 14:
		return g.Some([]string{g.Pick("SUNION", "SINTER", "SDIFF")}, g.setKey)
	case 15, 16, 17:
		return g.Some([]string{g.Pick("SUNIONSTORE", "SINTERSTORE", "SDIFFSTORE"), k}, g.setKey)
	case 18:
		args := append([]string{"SINTERCARD", g.Pick("1", "2", "2", "3", "0", "x")}, k, g.setKey())
		return g.With(args, "LIMIT", "limit", "0", "2", "-1", "x")
	case 19:
		return []string{g.Pick("SPOP", "SRANDMEMBER"), k}
	case 20:
		return []string{"SPOP", k, g.Pick("0", "1", "3", "50", "300", "10000", g.Integer())}
	case 21:
		return []string{"SRANDMEMBER", k, g.Pick("0", "1", "3", "100", "10000", "-1", "-50", "-9223372036854775808", "x")}
	case 22:
		return g.With([]string{"SSCAN", k, "0"}, "MATCH", "*", "COUNT", "100", "TYPE", "x")
	}
	return []string{g.Pick("DEL", "TYPE"), "s" + strconv.Itoa(g.IntN(6))}
}

// TestSameAsRedisSets runs random set commands and periodically compares members and encodings.
func TestSameAsRedisSets(t *testing.T) {
	steps := tier.Size(3000, 12000)
	cmdtest.WithRedis(t, func(t *testing.T, real *cmdtest.Redis, our *cmdtest.Store) {
		g := setGenerator{cmdtest.NewGenerator(uint64(our.Out.Proto()), 5)}
		var last []string
		check := func(args ...string) {
			t.Helper()
			last = append(last[max(0, len(last)-8):], fmt.Sprintf("%.90q", args))
			if got, want := our.Do(args...), real.Do(args...); !sameSetReply(t, args, got, want) {
				t.Fatalf("after %s\n got %.300q\nwant %.300q", strings.Join(last, "\n"), got, want)
			}
		}
		check("SET", "string", "x")
		for step := range steps {
			args := g.setCommand()
			check(args...)
			if args[0] == "SPOP" { // the picks differ
				check("SCARD", args[1])
				check("DEL", args[1])
				check("SET", "string", "x")
			}
			if step%20 == 0 {
				for i := range 6 {
					check("OBJECT", "ENCODING", "s"+strconv.Itoa(i))
					check("SMEMBERS", "s"+strconv.Itoa(i))
				}
			}
			if step%500 == 0 {
				our.Space.Snapshot() // force copy-on-write
			}
		}
	})
}
