package compat

import (
	"bytes"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// divergence is a case in which the two reference servers disagree. Replies must match the followed
// reference byte for byte; the other reference's replies are excused.
type divergence struct {
	commands string // space-separated full names
	what     string
	example  []string // command lines; the replies to the last one show the difference
	follows  *realredis.Reference
	// excuse recognizes the other reference's reply. If it is nil, both replies are normalized
	// before comparison.
	excuse func(x *exchange) bool
	// diverges is set if the two states differ afterwards.
	diverges bool
}

var redis72, redis70, redis8, valkey9 = realredis.Followed, realredis.Former, realredis.Redis8, realredis.Valkey9

// References lists the servers that Run can compare with.
var References = []*realredis.Reference{redis70, redis72, redis8, valkey9}

// divergences is the source of the table in testdata/divergences.md. TestTable keeps the two in sync.
var divergences = []divergence{
	{"zadd zincrby zscore zmscore zrange zrangebyscore zrevrange zrevrangebyscore zpopmin zpopmax zmpop bzmpop bzpopmin bzpopmax zrank zrevrank zinter zunion zdiff",
		"scores have the fewest digits that read back", []string{"ZADD k 0.1 a", "ZSCORE k a"}, redis72, nil, false},
	{"zadd zscore", "scores up to 2^62 are whole numbers", []string{"ZADD k 1e17 a", "ZSCORE k a"}, redis72, nil, false},
	{"object|encoding", "a short list is a listpack", []string{"RPUSH k a", "OBJECT ENCODING k"}, redis72, named("quicklist"), false},
	{"object|encoding", "a small set of texts is a listpack", []string{"SADD k a", "OBJECT ENCODING k"}, redis72, named("hashtable"), false},
	{"blpop brpop blmpop blmove brpoplpush bzpopmin bzpopmax bzmpop xread xreadgroup", "a timeout that is too large", []string{"BLPOP k inf"}, redis72, tooLong, true},
	{"xreadgroup", "keys without an id, of a group", []string{"XREADGROUP GROUP g c STREAMS a b >"}, redis72, errorContains("Unbalanced XREAD list"), false},
	{"zrank zrevrank", "WITHSCORE", []string{"ZADD k 1 a", "ZRANK k a WITHSCORE"}, redis72, errorContains("wrong number of arguments"), true},
	{"lpos", "the lowest rank is refused", []string{"RPUSH k a", "LPOS k a RANK -9223372036854775808"}, redis72, lowestRank, false},
	{"xread", "+ is the last entry (Redis 7.4)", []string{"XADD k 1-1 a b", "XREAD STREAMS k +"}, redis72, errorContains("Invalid stream ID"), true},
	{"xreadgroup", "a group cannot read from + (Redis 7.4)", []string{"XGROUP CREATE k g 0 MKSTREAM", "XREADGROUP GROUP g c STREAMS k +"}, redis72, readsPlus, false},
	{"xsetid", "an id below that of an entry that was deleted", []string{"XADD k 2-1 a b", "XDEL k 2-1", "XSETID k 1-1"}, redis72, always, true},
	{"bitcount bitpos", "the range is checked before the key (Redis 7.4), and may be a start alone", []string{"BITCOUNT k x y"}, redis72, ranges, false},

	{"scan sscan hscan zscan", "Valkey refuses a negative or empty cursor, but takes one after a space", []string{"SCAN -1"}, redis70, cursor, false},
	{"scan", "Valkey refuses an unknown type", []string{"SCAN 0 TYPE x"}, redis70, errorContains("unknown type name"), false},
	{"lset", "7.2 and Valkey truncate the index of a short list to 32 bits", []string{"RPUSH k a", "LSET k 9223372036854775807 b"}, redis70, always, true},
	{"lrem", "Valkey refuses the lowest count", []string{"LREM k -9223372036854775808 a"}, redis70, errorContains("value is out of range"), true},
	{"multi", "in Valkey, MULTI inside a transaction aborts it", []string{"MULTI", "MULTI"}, redis70, errorContains("not allowed inside a transaction"), true},
	{"watch", "in Valkey, WATCH inside a transaction aborts it", []string{"MULTI", "WATCH k"}, redis70, errorContains("not allowed inside a transaction"), true},
	{"evalsha evalsha_ro", "Valkey's error for an unknown script is shorter", []string{"EVALSHA x 0"}, redis70, unknownScript, false},
	{"object|encoding", "Valkey enlarges a sorted set for a long member that it does not add",
		[]string{"ZADD k 1 a", "ZADD k XX 1 " + strings.Repeat("m", 65), "OBJECT ENCODING k"}, redis70, nil, false},
	{"pfmerge pfcount", "Valkey ignores bytes behind the last register when it merges",
		[]string{"PFADD k", "APPEND k é", "PFMERGE k"}, redis70, corrupt, true},
	{"dump", "payloads have version 10, which 7.0 also accepts", []string{"SET k a", "DUMP k"}, redis70, nil, false},
}

func always(*exchange) bool { return true }

func tooLong(x *exchange) bool { return bytes.Contains(x.ours, []byte("timeout is out of range")) }

func readsPlus(x *exchange) bool {
	return bothFailed(x) && bytes.Contains(x.ours, []byte("+ ID is meaningless"))
}

func lowestRank(x *exchange) bool { return bytes.Contains(x.ours, []byte("value must between")) }

func unknownScript(x *exchange) bool {
	return errorContains("NOSCRIPT")(x) && bytes.HasPrefix(x.ours, []byte("-NOSCRIPT"))
}

func corrupt(x *exchange) bool {
	return x.theirs[0] != '-' && bytes.HasPrefix(x.ours, []byte("-INVALIDOBJ"))
}

// offersLong reports whether a command may reveal that Valkey converts a sorted set from a listpack earlier than Redis.
// Such a command is a ZADD or GEOADD with a member that is too long for a listpack. It also has either XX, so that the
// long member may not be added, or a score of -0, which may be added before the long member.
func offersLong(args [][]byte) bool {
	return (has(args[:1], "ZADD") || has(args[:1], "GEOADD")) && hasAny(args, "XX", "-0") &&
		slices.ContainsFunc(args, func(a []byte) bool { return len(a) > 64 })
}

func cursor(x *exchange) bool { return errorContains("invalid cursor")(x) || x.ours[0] == '-' }

func ranges(x *exchange) bool { return failed(x.ours) || len(x.args) == 3 }

// errorContains excuses errors that contain words.
func errorContains(words string) func(*exchange) bool {
	return func(x *exchange) bool { return x.theirs[0] == '-' && bytes.Contains(x.theirs, []byte(words)) }
}

// named excuses the old name of an encoding that is now called listpack.
func named(name string) func(*exchange) bool {
	return func(x *exchange) bool {
		return bytes.Contains(x.theirs, []byte(name)) && bytes.Contains(x.ours, []byte("listpack"))
	}
}

// excused reports whether the reply is a known divergence from the followed reference.
func (x *exchange) excused(name string) (ok, parts bool) {
	for i := range divergences {
		a := &divergences[i]
		agrees := a.follows == x.player.ref || a.follows == redis72 && isNewer(x.player.ref)
		if !agrees && a.excuse != nil && slices.Contains(strings.Fields(a.commands), name) && a.excuse(x) {
			return true, a.diverges
		}
	}
	return false, false
}

// normalize rewrites the scores in both replies to one format, because the references format them
// differently.
func (x *exchange) normalize(name string) {
	if x.player.ref == redis70 && slices.Contains(strings.Fields(divergences[0].commands), name) {
		x.ours, x.theirs = shortScores(x.ours), shortScores(x.theirs)
	}
}

// shortScores rewrites the numbers in a reply from 7.0's form to that of 7.2.
func shortScores(raw []byte) []byte {
	v, err := resp.Parse(raw)
	if err != nil {
		return raw
	}
	shorten(v.Elems)
	one := []resp.Value{v}
	shorten(one)
	return one[0].Append(nil)
}

func shorten(values []resp.Value) {
	for i := range values {
		v := &values[i]
		shorten(v.Elems)
		f, err := strconv.ParseFloat(string(v.Str), 64)
		if (v.Kind == resp.KindBulk || v.Kind == resp.KindDouble) && err == nil && !math.IsInf(f, 0) && !math.IsNaN(f) {
			v.Str = decimal.AppendDouble(nil, f)
		}
	}
}
