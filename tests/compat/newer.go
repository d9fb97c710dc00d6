package compat

import (
	"bytes"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// exception is a difference that arises because Redis 8.8 and Valkey 9.1 disagree with each other or
// with 7.2. In nearly all of them RaftKV matches one of the two.
type exception struct {
	ref      *realredis.Reference // nil for all
	commands string               // space-separated full names
	why      string
	applies  func(x *exchange) bool
}

const (
	fieldExpiries = "hexpire hpexpire hexpireat hpexpireat"
	fieldCommands = fieldExpiries + " httl hpttl hexpiretime hpexpiretime hpersist hgetdel hgetex hsetex"
	geoSearches   = "georadius georadius_ro georadiusbymember georadiusbymember_ro geosearch geosearchstore"
)

var exceptions = []exception{
	{nil, "xread", "since Redis 7.4, the error for a key without an ID mentions +", func(x *exchange) bool {
		return x.player.ref != redis8 && errorContains("Unbalanced")(x) && bytes.Contains(x.ours, []byte("Unbalanced"))
	}},

	{redis8, "geopos " + geoSearches, "Redis 8 writes coordinates with the fewest digits; 7.4 and Valkey with 17 decimals", sameNumbers},
	{redis8, "bitcount", "a start alone is valid in Valkey", func(x *exchange) bool { return len(x.args) == 3 && failed(x.theirs) }},
	{redis8, "bitcount", "Valkey checks the unit before the end", func(x *exchange) bool { return len(x.args) == 5 && bothFailed(x) }},
	{redis8, fieldExpiries, "XX with GT or LT is valid in Valkey", func(x *exchange) bool {
		return errorContains("Multiple condition flags")(x) && has(x.args, "XX") && (has(x.args, "GT") || has(x.args, "LT"))
	}},
	{redis8, "hsetex", "NX and XX are valid in Valkey", func(x *exchange) bool { return errorContains("unknown argument")(x) && hasAny(x.args, "NX", "XX") }},
	{redis8, "xnack", "Redis has another error for a count above 2^31", func(x *exchange) bool {
		return errorContains("numids must be")(x) && bytes.Contains(x.ours, []byte("match numids"))
	}},
	{redis8, "set", "Redis accepts NX or XX after a comparison, but not before it", func(x *exchange) bool {
		return isSyntaxError(x.ours) && hasAny(x.args, "NX", "XX") && hasAny(x.args, "IFEQ", "IFNE", "IFDEQ", "IFDNE")
	}},

	{valkey9, fieldCommands + " msetex", "Valkey has its own error texts for commands that it added after Redis", bothFailed},
	{valkey9, fieldCommands, "Valkey accepts any word for FIELDS, later times and repeated options, and checks a time only after the conditions", func(x *exchange) bool {
		return slices.ContainsFunc([]string{"FIELDS", "unknown argument", "expire time", "not an integer", "Only one of"}, func(text string) bool {
			return failed(x.ours) && bytes.Contains(x.ours, []byte(text))
		})
	}},
	{valkey9, fieldCommands, "Redis accepts options after the fields", errorContains("match the provided number of fields")},
	{valkey9, geoSearches, "Valkey has reworded the errors for a missing member and an invalid distance", func(x *exchange) bool {
		return bothFailed(x) && (errorContains("does not exist")(x) || bytes.Contains(x.ours, []byte("need numeric")))
	}},
	{valkey9, "getex", "Valkey checks the time before it looks up the key", func(x *exchange) bool {
		return (errorContains("invalid expire time")(x) || errorContains("not an integer")(x)) && (failed(x.ours) || isNil(x.ours))
	}},
	{valkey9, "set", "Valkey refuses a repeated IFEQ", func(x *exchange) bool { return isSyntaxError(x.theirs) && occurrences(x.args, "IFEQ") > 1 }},
	{valkey9, "", "Valkey no longer reads a float that is hexadecimal, empty or has a space before it", func(x *exchange) bool {
		return (errorContains("float")(x) || errorContains("need numeric")(x)) && hasAny(x.args, "0x10", "-0x10", "(0x10", "(-0x10", " 1", "( 1", "", "(")
	}},
}

// excepted returns the verdict of the first exception that applies, or differs. The sequence ends if
// only one side ran a command, because the states may then differ.
func (x *exchange) excepted(name string) verdict {
	for i := range exceptions {
		e := &exceptions[i]
		if e.ref != nil && e.ref != x.player.ref || e.commands != "" && !slices.Contains(strings.Fields(e.commands), name) || !e.applies(x) {
			continue
		}
		if failed(x.ours) != failed(x.theirs) && (x.player.writes(name) || x.player.session.multi) {
			x.player.result.Diverged[e.why]++
			return diverged
		}
		return same
	}
	return differs
}

// isNewer reports whether ref is newer than the version that RaftKV announces.
func isNewer(ref *realredis.Reference) bool { return ref == redis8 || ref == valkey9 }

// repliesTwice reports whether Redis 8.8 may answer with both the old value and an error, which
// would shift all later replies.
func repliesTwice(args [][]byte) bool {
	for i := 3; i+1 < len(args); i++ {
		if hasAny(args[i:i+1], "IFDEQ", "IFDNE") && len(args[i+1]) != 16 {
			return has(args, "GET")
		}
	}
	return false
}

// timesFields reports whether a command may give hash fields an expiry. Redis then orders the fields
// by expiry, and Valkey moves them to a hash table.
func timesFields(args [][]byte) bool {
	if has(args[:1], "RESTORE") && len(args) > 3 && len(args[3]) > 0 {
		return 22 <= args[3][0] && args[3][0] <= 25 // the RDB types of such hashes
	}
	return hasAny(args[:1], "HEXPIRE", "HPEXPIRE", "HEXPIREAT", "HPEXPIREAT", "HGETEX", "HSETEX")
}

// sameNumbers reports whether the replies differ only in how they write coordinates.
func sameNumbers(x *exchange) bool {
	return sameApartFrom(x, func(p, q float64) bool { return math.Abs(p-q) <= 1e-16 })
}

// sameApartFrom reports whether the replies differ only in numbers that are near each other.
func sameApartFrom(x *exchange, isNear func(p, q float64) bool) bool {
	ours, err := resp.Parse(x.ours)
	theirs, err2 := resp.Parse(x.theirs)
	var equal func(a, b resp.Value) bool
	equal = func(a, b resp.Value) bool {
		p, err := strconv.ParseFloat(string(a.Str), 64)
		q, err2 := strconv.ParseFloat(string(b.Str), 64)
		near := err == nil && err2 == nil && isNear(p, q)
		return a.Kind == b.Kind && a.Int == b.Int && (near || bytes.Equal(a.Str, b.Str)) && slices.EqualFunc(a.Elems, b.Elems, equal)
	}
	return err == nil && err2 == nil && equal(ours, theirs)
}

func failed(reply []byte) bool { return reply[0] == '-' }

func bothFailed(x *exchange) bool { return failed(x.ours) && failed(x.theirs) }

func isNil(reply []byte) bool { return string(reply) == "$-1\r\n" || string(reply) == "_\r\n" }

func isSyntaxError(reply []byte) bool { return string(reply) == "-"+string(resp.ErrSyntax)+"\r\n" }

func hasAny(args [][]byte, words ...string) bool {
	return slices.ContainsFunc(words, func(word string) bool { return has(args, word) })
}

func occurrences(args [][]byte, word string) (n int) {
	for i := range args {
		if has(args[i:i+1], word) {
			n++
		}
	}
	return n
}
