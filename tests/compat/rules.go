package compat

import (
	"bytes"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/resp"
)

// leftOut maps each command that is not compared to the reason.
var leftOut = map[string]string{
	"debug":          "looks into the process, and Redis refuses it by default",
	"migrate":        "needs another server",
	"restore-asking": "is RESTORE",
	"xidmprecord":    "is for replicas; the IDs of old entries expire at once here, and in Redis at its next periodic scan",
	"object|help":    "lists our subcommands, in our own words",
	"memory|help":    "as OBJECT HELP",
	"xinfo|help":     "as OBJECT HELP",
	"xgroup|help":    "as OBJECT HELP",
	"function|help":  "as OBJECT HELP",
	"script|help":    "as OBJECT HELP",
	"script|debug":   "there is no debugger here, and we say so",
	"function|dump":  "Redis 7.0 writes an older version into it; tests/scripts compares it with 7.2",
	"pfdebug":        "looks into the encoding, which Redis changes when it counts",
	"pfselftest":     "does not look at keys, and takes a second",
}

// rule defines how the replies of some commands may differ.
type rule struct {
	commands   string // space-separated full names
	why        string
	same       func(x *exchange, ours, theirs resp.Value) bool
	needsState bool // same queries our side's state
}

// rules lists all permitted differences. Every other reply, and every error, must match byte for
// byte.
var rules = []rule{
	{"httl hexpiretime", "as ttl, for each field", eachWithin(2), false},
	{"hpttl hpexpiretime", "as pttl, for each field", eachWithin(3000), false},
	{"ttl expiretime", "the clock goes on between the two runs of a command", within(2), false},
	{"pttl pexpiretime", "the same, in milliseconds", within(3000), false},
	{"object|idletime", "always 0 here, because a read changes nothing; in Redis it may even seem to go back", integers, false},
	{"object|refcount", "what Redis shares depends on the history", integers, false},
	{"object|encoding", "for strings and lists it depends on the content here, and in Redis also on the history; in Redis, a set with too many integers becomes a hash table even if it would fit a listpack; 7.2 chooses the large encoding by the number of members that a command names, duplicates included; and SORT, a read, converts a sorted set to the large encoding; each server has its own encoding for expiring fields", sameEncoding, false},
	{"memory|usage", "memory is laid out differently, and Redis also answers for expired keys", sameUsage, false},
	{"dbsize", "Redis counts expired keys until somebody looks at them", sameCount, false},
	{"keys sunion sinter sdiff", "the order is that of a hash table", sameMembers, false},
	{"hgetall hkeys hvals smembers", "in a hash table, the order is its own; a small set has another order after a member was put back (see spop), or if it is a hash table on one side", sameTable, true},
	{"dump", "Redis's compression depends on uninitialized memory; a hash table has its own order; lists are split into nodes differently; in Redis, a set keeps its integers as wide as the widest that it ever had; and the clock goes on for pending entries. The contents must be the same", sameDump, true},
	{"randomkey", "random: any existing key", sameRandomKey, true},
	{"srandmember hrandfield zrandmember", "random: members, in the same shape", samePicks, true},
	{"spop", "random: the same number; then our set is made the same as Redis's again", samePops, true},
	{"scan hscan sscan zscan", "cursors and order are those of a hash table; whole walks must find the same", sameScan, true},
	{"sort sort_ro", "if a set is not to be sorted, the order is that of a hash table", sameSort, true},
	{"xreadgroup", "the clock goes on, so the idle times of CLAIM differ", sameClaims, false},
	{"xpending xinfo|consumers xinfo|groups xinfo|stream", "the clock goes on, so idle and delivery times differ; a consumer has one more field, inactive or active-time as in 7.2, and also counts as seen when it gets nothing; radix-tree-nodes describes a tree that we do not have; the fields of Redis 8 appear here only once their feature is used; read counts and lags follow Redis 8", sameStream, false},
}

// undefinedCases lists cases in which Redis does not define the result. The states may diverge
// afterwards, so the sequence ends there.
var undefinedCases = []struct {
	commands string
	why      string
	open     func(x *exchange) bool
}{
	{"zrangebylex zrevrangebylex zremrangebylex zlexcount zrange zrangestore", "the order of members is defined only if all scores are equal", unequalScores},
	{"sort sort_ro", "elements that are equal by the text of other keys, or up to a zero byte, have no defined order in Redis", sortsTexts},
	{"sort sort_ro", "Redis never resets errno, so it blames this command for an earlier number that was too large", staleErrno},
	{"xread", "an empty stream has no last entry; Valkey returns an error", errorContains("last element ID is")},
	{"xread", "Valkey 8.0 finds no last entry once the newest was deleted; Redis 8 does", missesLastEntry},
	{"exec", "for WATCH, a change of a stream's groups or last id changes the key here, and not in Redis", groupsChanged},
	{showScores, "a small sorted set stores -0 as 0 and a large one does not, and in Redis SORT, a read, converts it to a large one", sortedZero},
	{showScores + " dump", "the last bit of a stored distance from a polygon's center depends on the C library", storedPolygonDistance},
	{"xreadgroup", "after one stream's history, Redis ignores CLAIM for the streams that follow", claimsAfterHistory},
	{"restore", endless, func(*exchange) bool { return false }}, // detected by compareAs
	{"exec", madeInside, func(*exchange) bool { return false }}, // detected by compare
	{"exec", "the version of an absent key rises when another key is created in its bucket, and when databases are swapped", absentChanged},
}

const showScores = "zscore zmscore zincrby zpopmin zpopmax zmpop zrange zrevrange zrangebyscore zrevrangebyscore zrandmember zscan zunion zinter zdiff"

const madeInside = "7.2 creates a consumer even if it gets nothing, and 7.0 does not; inside a transaction this cannot be corrected"

const endless = "a time to live that is too large overflows: the key is gone here and in 7.0, and stays in 7.2"

func overflows(args [][]byte) bool {
	n, err := strconv.ParseInt(string(args[min(2, len(args)-1)]), 10, 64)
	return err == nil && n > math.MaxInt64-time.Now().UnixMilli()
}

// verdict is the result of a comparison.
type verdict int

const (
	same verdict = iota
	differs
	diverged // the replies may differ, and so may the states from now on
)

// needsState reports whether a command's replies can be compared only in the state that produced
// them.
func needsState(name string) bool {
	for i := range rules {
		if rules[i].needsState && slices.Contains(strings.Fields(rules[i].commands), name) {
			return true
		}
	}
	for i := range undefinedCases {
		if slices.Contains(strings.Fields(undefinedCases[i].commands), name) {
			return name != "exec"
		}
	}
	return false
}

// compare checks the replies against the rules. It also returns the command's name; for a
// transaction, the name of the inner command.
func (x *exchange) compare() (verdict, string) {
	name := fullName(x.player.rig, x.args)
	if x.inner == nil {
		return x.compareAs(name), name
	}
	verdict, at := same, len(x.inner)
	for i := 0; i < len(x.inner) && verdict == same && !bytes.Equal(x.ours, x.theirs); i++ {
		if verdict, name = x.inner[i].compare(); verdict != same {
			at = i
		}
	}
	if verdict != diverged && x.player.ref == redis70 && slices.ContainsFunc(x.inner[:at], gotNothing) {
		x.player.result.Diverged[madeInside]++
		return diverged, name
	}
	return verdict, name
}

func (x *exchange) compareAs(name string) verdict {
	x.normalize(name)
	switch {
	case x.within && needsState(name): // never generated, but shrinking can produce it; the result is unknown
		return same
	case name == "spop": // even after equal replies the sets may differ
		if x.matches(name) {
			return same
		}
		return differs
	case name == "restore" && x.player.ref != redis70 && overflows(x.args):
		x.player.result.Diverged[endless]++
		return diverged
	case name == "sort" && x.after != nil && bytes.Equal(x.ours, x.theirs):
		return x.storedOtherwise()
	case bytes.Equal(x.ours, x.theirs), x.matches(name):
		return same
	}
	if ok, parts := x.excused(name); ok {
		if parts || x.player.session.multi { // an error aborted the transaction on one side
			return diverged
		}
		return same
	}
	for i := range undefinedCases {
		if slices.Contains(strings.Fields(undefinedCases[i].commands), name) && undefinedCases[i].open(x) {
			x.player.result.Diverged[undefinedCases[i].why]++
			return diverged
		}
	}
	return x.excepted(name)
}

func (x *exchange) matches(name string) bool {
	for i := range rules {
		if !slices.Contains(strings.Fields(rules[i].commands), name) {
			continue
		}
		ours, err := resp.Parse(x.ours)
		theirs, err2 := resp.Parse(x.theirs)
		if err != nil || err2 != nil {
			return false
		}
		if ours.Err() != nil || theirs.Err() != nil {
			return bytes.Equal(x.ours, x.theirs)
		}
		return rules[i].same(x, ours, theirs)
	}
	return false
}

// sortedZero reports whether Redis may have converted a sorted set to the large encoding and the
// replies differ only in the sign of zeros. Valkey converts before adding the first member if a
// later member is too long.
func sortedZero(x *exchange) bool {
	unsigned := strings.NewReplacer("$2\r\n-0\r\n", "$1\r\n0\r\n", ",-0\r\n", ",0\r\n")
	large := x.player.enlarged || x.player.shuffled && x.player.ref != redis70
	ours, theirs := strings.Fields(unsigned.Replace(string(x.ours))), strings.Fields(unsigned.Replace(string(x.theirs)))
	if has(x.args[:1], "ZSCAN") { // its order is not defined
		slices.Sort(ours)
		slices.Sort(theirs)
	}
	return large && slices.Equal(ours, theirs)
}

// storedPolygonDistance reports whether GEOSEARCHSTORE has stored distances from a polygon, and the
// replies agree to 12 digits or are DUMP payloads.
func storedPolygonDistance(x *exchange) bool {
	near := func(p, q float64) bool { return math.Abs(p-q) <= 1e-12*math.Abs(p) }
	return x.player.polygonDistances && (has(x.args[:1], "DUMP") || sameApartFrom(x, near))
}

func sortsTexts(x *exchange) bool {
	return (sortsByTexts(x.args) || has(x.args, "ALPHA") && bytes.IndexByte(x.ours, 0) >= 0) && len(x.ours) > 0 && len(x.theirs) > 0 && x.ours[0] == x.theirs[0]
}

func sortsByTexts(args [][]byte) bool { return has(args, "BY") && has(args, "ALPHA") }

// storedOtherwise compares the lists stored by SORT, ignoring order.
func (x *exchange) storedOtherwise() verdict {
	raw, _, err := x.player.runOurs(followUp(x.args))
	if err != nil {
		return differs
	}
	ours, err := resp.Parse(raw)
	theirs, err2 := resp.Parse(x.after)
	switch {
	case bytes.Equal(raw, x.after):
		return same
	case err == nil && err2 == nil && len(ours.Elems) == len(theirs.Elems):
		return diverged
	}
	return differs
}

// groupsChanged reports whether only our side aborted EXEC, after a change to a stream's groups.
func groupsChanged(x *exchange) bool {
	ofGroups := strings.Fields("xgroup|create xgroup|createconsumer xgroup|delconsumer xgroup|destroy xgroup|setid xreadgroup xack xclaim xautoclaim xsetid")
	return isNull(x.ours) && !isNull(x.theirs) &&
		slices.ContainsFunc(x.player.session.ran, func(name string) bool { return slices.Contains(ofGroups, name) })
}

// absentChanged reports whether only our side aborted EXEC, with a watched key absent before and
// after.
func absentChanged(x *exchange) bool {
	s := &x.player.session
	return isNull(x.ours) && !isNull(x.theirs) && slices.ContainsFunc(s.watched, func(w entry.Watch) bool {
		const absentBit = 1
		return w.Version&absentBit != 0 && x.player.typeOf(w.DB, string(w.Key)) == "none"
	})
}

func isNull(reply []byte) bool { return string(reply) == "*-1\r\n" || string(reply) == "_\r\n" }

func missesLastEntry(x *exchange) bool {
	return x.player.ref == redis72 && has(x.args, "+") && isNull(x.theirs)
}

func staleErrno(x *exchange) bool {
	return string(x.theirs) == "-ERR One or more scores can't be converted into double\r\n"
}

// unequalScores reports whether a command uses lexicographic order on members with different
// scores. This cannot be detected once the command has modified the set.
func unequalScores(x *exchange) bool {
	name := strings.ToUpper(string(x.args[0]))
	key := 1
	if name == "ZRANGESTORE" {
		key = 2
	}
	byLex := slices.ContainsFunc(x.args, func(arg []byte) bool { return strings.EqualFold(string(arg), "BYLEX") })
	if strings.HasPrefix(name, "ZRANGE") && name != "ZRANGEBYLEX" && !byLex || key >= len(x.args) {
		return false
	}
	if name == "ZREMRANGEBYLEX" {
		return true
	}
	all := x.player.query("ZRANGE", string(x.args[key]), "0", "-1", "WITHSCORES").Elems
	return len(all) > 0 && all[0].Elems[1].Double != all[len(all)-1].Elems[1].Double
}

// within accepts numbers that differ by at most n. The special values -1 and -2 must match exactly.
func within(n int64) func(*exchange, resp.Value, resp.Value) bool {
	return func(_ *exchange, a, b resp.Value) bool {
		return a.Kind == resp.KindInt && b.Kind == resp.KindInt && a.Int >= 0 && b.Int >= 0 && max(a.Int-b.Int, b.Int-a.Int) <= n
	}
}

// eachWithin is like within, for arrays.
func eachWithin(n int64) func(*exchange, resp.Value, resp.Value) bool {
	return func(x *exchange, a, b resp.Value) bool {
		return a.Kind == b.Kind && slices.EqualFunc(a.Elems, b.Elems, func(p, q resp.Value) bool { return p.Int == q.Int || within(n)(x, p, q) })
	}
}

func integers(_ *exchange, a, b resp.Value) bool {
	return a.Kind == resp.KindInt && b.Kind == resp.KindInt
}

func sameUsage(_ *exchange, a, b resp.Value) bool {
	return b.Kind == resp.KindInt && (a.Kind == resp.KindInt || a.IsNull())
}

func sameCount(x *exchange, a, b resp.Value) bool {
	return integers(x, a, b) && a.Int <= b.Int
}

func sameEncoding(x *exchange, a, b resp.Value) bool {
	ofStrings, ofLists := []string{"int", "embstr", "raw"}, []string{"listpack", "quicklist"}
	switch x.player.typeOf(x.player.session.db, string(x.args[2])) {
	case "hash":
		if x.player.timedFields && a.Text() != "hashtable" && (b.Text() == "listpackex" || b.Text() == "hashtable" && x.player.ref == valkey9) {
			return true
		}
	case "list":
		return a.Kind == b.Kind && slices.Contains(ofLists, a.Text()) && slices.Contains(ofLists, b.Text())
	case "set":
		// After SPOP, 7.2 keeps the encoding of a small set of strings; 7.0 chooses it again.
		reencoded := b.Text() == "intset" && x.player.shuffled && x.player.ref == redis70
		return a.Text() == "listpack" && (b.Text() == "hashtable" || reencoded) ||
			a.Text() == "hashtable" && b.Text() == "listpack" && x.player.putBack
	}
	if a.Text() == "listpack" && (b.Text() == "skiplist" || b.Text() == "hashtable") {
		return x.player.enlarged || x.player.shuffled && x.player.ref != redis70
	}
	return a.Kind == b.Kind && slices.Contains(ofStrings, a.Text()) && slices.Contains(ofStrings, b.Text())
}

// parts returns the sorted elements or pairs of a reply.
func parts(v resp.Value, pairs bool) []string {
	var all []string
	for i := 0; i < len(v.Elems); i++ {
		b := v.Elems[i].Append(nil)
		if pairs && i+1 < len(v.Elems) {
			i++
			b = v.Elems[i].Append(b)
		}
		all = append(all, string(b))
	}
	slices.Sort(all)
	return all
}

func sameMembers(_ *exchange, a, b resp.Value) bool {
	return a.Kind == b.Kind && slices.Equal(parts(a, false), parts(b, false))
}

// unordered reports whether the two sides may order a key's members differently. This holds for a
// hash table, a compact set after differing SPOPs, and a set that may be a hash table in Redis.
func (p *player) unordered(key string) bool {
	return p.query("OBJECT", "ENCODING", key).Text() == "hashtable" ||
		(p.shuffled && p.ref != redis70 || p.timedFields) && p.typeOf(p.session.db, key) == "hash" ||
		(p.shuffled || p.ref == redis70) && p.typeOf(p.session.db, key) == "set"
}

func sameTable(x *exchange, a, b resp.Value) bool {
	pairs := strings.EqualFold(string(x.args[0]), "HGETALL")
	return x.player.unordered(string(x.args[1])) && a.Kind == b.Kind && slices.Equal(parts(a, pairs), parts(b, pairs))
}

// sameSort compares the replies of a SORT that does not sort.
func sameSort(x *exchange, a, b resp.Value) bool {
	by := slices.IndexFunc(x.args, func(arg []byte) bool { return strings.EqualFold(string(arg), "BY") })
	if by < 0 || by+1 >= len(x.args) || bytes.Contains(x.args[by+1], []byte("*")) ||
		!x.player.unordered(string(x.args[1])) {
		return false
	}
	if slices.ContainsFunc(x.args, func(arg []byte) bool { return strings.EqualFold(string(arg), "LIMIT") }) {
		return len(a.Elems) == len(b.Elems)
	}
	return sameMembers(x, a, b)
}
