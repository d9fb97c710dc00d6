//go:build integration

package security

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

const (
	byCommand = "restricted user"
	byHTTP    = "restricted user, HTTP"
	noKey     = "-NOPERM No permissions to access a key\r\n"
	aborted   = "-EXECABORT Transaction discarded because of previous errors.\r\n"
)

// form is a way to send a command, with the shape of its rejection.
type form struct {
	name    string
	raw     func(words []string) string
	refused func(text string) string
}

// forms lists every way to send a command.
var forms = []form{
	{"plain", func(w []string) string { return line(w...) }, same},
	{"upper case", func(w []string) string { return line(cased(w, strings.ToUpper)...) }, same},
	{"mixed case", func(w []string) string { return line(cased(w, mixedCase)...) }, same},
	{"inline", func(w []string) string { return inline(w...) }, same},
	{"pipelined", func(w []string) string { return line("PING") + line(w...) + line("PING") + line(w...) },
		func(text string) string { return "+PONG\r\n" + text + "+PONG\r\n" + text }},
	{"in MULTI/EXEC", func(w []string) string { return line("MULTI") + line("PING") + line(w...) + line("EXEC") },
		func(text string) string { return "+OK\r\n+QUEUED\r\n" + text + aborted }},
	{"in RESP3", func(w []string) string { return line("HELLO", "3") + line(w...) + line("HELLO", "2") },
		func(text string) string { return text }},
}

// eachForm calls try for all forms at once. A refusal may wait for a read barrier, which concurrent clients share.
func eachForm(try func(form)) {
	var wg sync.WaitGroup
	for _, f := range forms {
		wg.Go(func() { try(f) })
	}
	wg.Wait()
}

func same(text string) string { return text }

// cased changes the case of the command's name.
func cased(words []string, how func(string) string) []string {
	words = slices.Clone(words)
	words[0] = how(words[0])
	if len(words) > 1 && slices.Contains([]string{"OBJECT", "MEMORY", "CONFIG", "ACL", "CLIENT"}, strings.ToUpper(words[0])) {
		words[1] = how(words[1])
	}
	return words
}

func mixedCase(s string) string {
	b := []byte(strings.ToLower(s))
	for i := 0; i < len(b); i += 2 {
		b[i] = strings.ToUpper(string(b[i]))[0]
	}
	return string(b)
}

// keyed has a command line for every command with keys. Each @ stands for a key.
var keyed = []string{
	"APPEND @ v", "DECR @", "DECRBY @ 1", "GET @", "GETDEL @", "GETEX @", "GETEX @ PERSIST", "GETEX @ EX 9", "GETRANGE @ 0 -1", "GETSET @ v",
	"INCR @", "INCRBY @ 1", "INCRBYFLOAT @ 1", "LCS @ @", "LCS @ @ LEN", "LCS @ @ IDX WITHMATCHLEN", "MGET @ @ @", "MSET @ v @ v @ v", "MSETNX @ v @ v",
	"PSETEX @ 900000 v", "SET @ v", "SET @ v GET", "SET @ v XX KEEPTTL", "SET @ v NX GET", "SETEX @ 900 v", "SETNX @ v", "SETRANGE @ 1 v", "STRLEN @", "SUBSTR @ 0 -1",
	"COPY @ @", "COPY @ @ REPLACE", "COPY @ @ DB 1 REPLACE", "DEL @ @ @", "EXISTS @ @", "EXPIRE @ 900", "EXPIRE @ 900 NX", "EXPIREAT @ 9999999999", "EXPIRETIME @", "MOVE @ 1",
	"OBJECT ENCODING @", "OBJECT FREQ @", "OBJECT IDLETIME @", "OBJECT REFCOUNT @", "PERSIST @", "PEXPIRE @ 900000", "PEXPIREAT @ 9999999999999", "PEXPIRETIME @", "PTTL @",
	"RENAME @ @", "RENAMENX @ @", "TOUCH @ @", "TTL @", "TYPE @", "UNLINK @ @ @", "MEMORY USAGE @", "MEMORY USAGE @ SAMPLES 0", "WATCH @ @",

	"JSON.ARRAPPEND @ $ 1", "JSON.ARRINDEX @ $ 1", "JSON.ARRINSERT @ $ 0 1", "JSON.ARRLEN @", "JSON.ARRPOP @", "JSON.ARRTRIM @ $ 0 1", "JSON.CLEAR @", "JSON.DEBUG MEMORY @", "JSON.DEL @",
	"JSON.FORGET @", "JSON.GET @", "JSON.MERGE @ $ 1", "JSON.MGET @ @ $", "JSON.MSET @ $ 1 @ $ 1", "JSON.NUMINCRBY @ $ 1", "JSON.NUMMULTBY @ $ 1", "JSON.NUMPOWBY @ $ 1", "JSON.OBJKEYS @",
	"JSON.OBJLEN @", "JSON.RESP @", "JSON.SET @ $ 1", "JSON.STRAPPEND @ $ 1", "JSON.STRLEN @", "JSON.TOGGLE @ $", "JSON.TYPE @",

	"BITCOUNT @", "BITCOUNT @ 0 -1 BIT", "BITFIELD @ GET u8 0", "BITFIELD @ SET u8 0 1 INCRBY i5 1 1", "BITFIELD_RO @ GET u8 0", "BITOP AND @ @ @", "BITOP NOT @ @", "BITPOS @ 1", "GETBIT @ 1", "SETBIT @ 1 1",
	"PFADD @ a b", "PFCOUNT @ @", "PFMERGE @ @ @",

	"EVAL return(1) 1 @", "EVAL return(1) 2 @ @", "EVAL_RO return(1) 1 @", "EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 1 @", "EVALSHA_RO e0e1f9fabfc9d4800c877a703b823ac0578ff8db 1 @",
	"FCALL f 1 @", "FCALL_RO f 1 @", "RAFT.FENCE SET @ v", "RAFT.ONCE 1 1 MSET @ v @ v", "RAFT.ONCE 1 1 RAFT.FENCE GET @",

	"HDEL @ f g", "HEXISTS @ f", "HGET @ f", "HGETALL @", "HINCRBY @ f 1", "HINCRBYFLOAT @ f 1", "HKEYS @", "HLEN @", "HMGET @ f g", "HMSET @ f v", "HRANDFIELD @", "HRANDFIELD @ 2 WITHVALUES", "HSCAN @ 0",
	"HSET @ f v g w", "HSETNX @ f v", "HGETDEL @ FIELDS 1 f", "HGETEX @ EX 900 FIELDS 1 f", "HSETEX @ EX 900 FIELDS 1 f v", "HSTRLEN @ f", "HVALS @", "HEXPIRE @ 900 FIELDS 1 f", "HEXPIREAT @ 9999999999 FIELDS 1 f", "HEXPIRETIME @ FIELDS 1 f", "HPERSIST @ FIELDS 1 f",
	"HPEXPIRE @ 900000 FIELDS 1 f", "HPEXPIREAT @ 9999999999999 FIELDS 1 f", "HPEXPIRETIME @ FIELDS 1 f", "HPTTL @ FIELDS 1 f", "HTTL @ FIELDS 1 f",

	"BLMOVE @ @ LEFT RIGHT 1", "BLMPOP 1 2 @ @ LEFT", "BLPOP @ @ 1", "BRPOP @ @ 1", "BRPOPLPUSH @ @ 1", "LINDEX @ 0", "LINSERT @ BEFORE a b", "LLEN @", "LMOVE @ @ LEFT RIGHT", "LMOVEM @ @ LEFT RIGHT COUNT 2 BULK", "BLMOVEM @ @ LEFT RIGHT 1", "LMPOP 2 @ @ LEFT", "LPOP @", "LPOP @ 2",
	"LPOS @ a", "LPUSH @ a b", "LPUSHX @ a", "LRANGE @ 0 -1", "LREM @ 0 a", "LSET @ 0 a", "LTRIM @ 0 -1", "RPOP @", "RPOPLPUSH @ @", "RPUSH @ a b", "RPUSHX @ a",

	"SADD @ a b", "SCARD @", "SDIFF @ @ @", "SDIFFSTORE @ @ @", "SINTER @ @ @", "SINTERCARD 2 @ @", "SDIFFCARD 2 @ @", "SUNIONCARD 2 @ @ APPROX", "HIMPORT SET @ fields a", "SINTERSTORE @ @ @", "SISMEMBER @ a", "SMEMBERS @", "SMISMEMBER @ a b", "SMOVE @ @ a", "SPOP @", "SPOP @ 2",
	"SRANDMEMBER @", "SRANDMEMBER @ -2", "SREM @ a b", "SSCAN @ 0", "SUNION @ @ @", "SUNIONSTORE @ @ @",

	"BZMPOP 1 2 @ @ MIN", "BZPOPMAX @ @ 1", "BZPOPMIN @ @ 1", "ZADD @ 1 a 2 b", "ZADD @ XX INCR 1 a", "ZCARD @", "ZCOUNT @ -inf +inf", "ZDIFF 2 @ @", "ZDIFFSTORE @ 2 @ @", "ZINCRBY @ 1 a", "ZINTER 2 @ @", "ZINTERCARD 2 @ @",
	"ZINTERSTORE @ 2 @ @ WEIGHTS 1 2", "ZLEXCOUNT @ - +", "ZMPOP 2 @ @ MIN", "ZMSCORE @ a b", "ZPOPMAX @", "ZPOPMIN @ 2", "ZRANDMEMBER @", "ZRANGE @ 0 -1", "ZRANGE @ - + BYLEX REV", "ZRANGEBYLEX @ - +", "ZRANGEBYSCORE @ -inf +inf",
	"ZRANGESTORE @ @ 0 -1", "ZRANK @ a", "ZREM @ a b", "ZREMRANGEBYLEX @ - +", "ZREMRANGEBYRANK @ 0 -1", "ZREMRANGEBYSCORE @ -inf +inf", "ZREVRANGE @ 0 -1", "ZREVRANGEBYLEX @ + -", "ZREVRANGEBYSCORE @ +inf -inf", "ZREVRANK @ a",
	"ZSCAN @ 0", "ZSCORE @ a", "ZUNION 2 @ @", "ZUNIONSTORE @ 2 @ @ AGGREGATE MAX",

	"BF.ADD @ a", "BF.CARD @", "BF.DEBUG @", "BF.EXISTS @ a", "BF.INFO @", "BF.INSERT @ ITEMS a", "BF.LOADCHUNK @ 1 a", "BF.MADD @ a b", "BF.MEXISTS @ a b",
	"BF.RESERVE @ 0.1 9", "BF.SCANDUMP @ 0", "CF.ADD @ a", "CF.ADDNX @ a", "CF.COMPACT @", "CF.COUNT @ a", "CF.DEBUG @", "CF.DEL @ a", "CF.EXISTS @ a", "CF.INFO @",
	"CF.INSERT @ ITEMS a", "CF.INSERTNX @ ITEMS a", "CF.LOADCHUNK @ 1 a", "CF.MEXISTS @ a b", "CF.RESERVE @ 9", "CF.SCANDUMP @ 0",
	"CMS.INCRBY @ a 1", "CMS.INFO @", "CMS.INITBYDIM @ 9 2", "CMS.INITBYPROB @ 0.1 0.1", "CMS.MERGE @ 2 @ @ WEIGHTS 1 2", "CMS.QUERY @ a",
	"TOPK.ADD @ a", "TOPK.COUNT @ a", "TOPK.INCRBY @ a 1", "TOPK.INFO @", "TOPK.LIST @", "TOPK.QUERY @ a", "TOPK.RESERVE @ 3",
	"TDIGEST.ADD @ 1", "TDIGEST.BYRANK @ 0", "TDIGEST.BYREVRANK @ 0", "TDIGEST.CDF @ 1", "TDIGEST.CREATE @", "TDIGEST.INFO @", "TDIGEST.MAX @", "TDIGEST.MERGE @ 2 @ @ OVERRIDE",
	"TDIGEST.MIN @", "TDIGEST.QUANTILE @ 0.5", "TDIGEST.RANK @ 1", "TDIGEST.RESET @", "TDIGEST.REVRANK @ 1", "TDIGEST.TRIMMED_MEAN @ 0 1",
	"TS.ADD @ 1 1", "TS.ALTER @", "TS.CREATE @", "TS.CREATERULE @ @ AGGREGATION avg 1", "TS.DECRBY @ 1", "TS.DEL @ 0 1", "TS.DELETERULE @ @", "TS.GET @",
	"TS.INCRBY @ 1", "TS.INFO @", "TS.MADD @ 1 1 @ 2 2", "TS.RANGE @ - +", "TS.REVRANGE @ - +",
	"TS.NRANGE 2 @ @ - +", "TS.NREVRANGE 2 @ @ - +", "TS.READ @ -",
	"FT.SUGADD @ a 1", "FT.SUGDEL @ a", "FT.SUGGET @ a", "FT.SUGLEN @",

	"GEOADD @ 1 1 a", "GEODIST @ a b", "GEOHASH @ a", "GEOPOS @ a", "GEORADIUS @ 1 1 1 m", "GEORADIUS @ 1 1 1 m STORE @", "GEORADIUS @ 1 1 1 m STOREDIST @", "GEORADIUS_RO @ 1 1 1 m", "GEORADIUSBYMEMBER @ a 1 m",
	"GEORADIUSBYMEMBER @ a 1 m STORE @", "GEORADIUSBYMEMBER_RO @ a 1 m", "GEOSEARCH @ FROMLONLAT 1 1 BYRADIUS 1 m", "GEOSEARCHSTORE @ @ FROMMEMBER a BYBOX 1 1 m",

	"XACK @ g 1", "XADD @ * f v", "XADD @ NOMKSTREAM MAXLEN ~ 9 * f v", "XAUTOCLAIM @ g c 0 0", "XCLAIM @ g c 0 1", "XDEL @ 1", "XGROUP CREATE @ g 0 MKSTREAM", "XGROUP CREATECONSUMER @ g c", "XGROUP DELCONSUMER @ g c",
	"XGROUP DESTROY @ g", "XGROUP SETID @ g 0", "XINFO CONSUMERS @ g", "XINFO GROUPS @", "XINFO STREAM @ FULL", "XLEN @", "XPENDING @ g", "XRANGE @ - +", "XREAD COUNT 1 STREAMS @ @ 0 0", "XREAD BLOCK 1 STREAMS @ 0",
	"XREADGROUP GROUP g c STREAMS @ @ > >", "XREVRANGE @ + -", "XSETID @ 9-9", "XTRIM @ MAXLEN 9",
	"XACKDEL @ g IDS 1 1-1", "XCFGSET @ IDMP-MAXSIZE 5", "XDELEX @ IDS 1 1-1", "XIDMPRECORD @ p i 1-1", "XNACK @ g FAIL IDS 1 1-1",

	"DELEX @ IFEQ v", "DELIFEQ @ v", "DIGEST @", "DUMP @", "INCREX @", "MSETEX 2 @ 1 @ 2",
}

// entryNodes returns the nodes to which a restricted user connects.
func entryNodes(w *observer) []*proc.Node { return []*proc.Node{w.leader, w.c.Follower()} }

// TestRestrictedUser checks that ACL rules hold for every form of every command at every node.
func TestRestrictedUser(t *testing.T) {
	t.Parallel()
	// Enable DEBUG, so that only the ACL restricts it.
	w := observe(t, startWithPassword(t, "--enable-debug-command", "yes"))
	for _, user := range [][]any{
		{"nothing", "on", ">pw", "~*", "&*", "+ping", "+multi", "+exec", "+hello"},
		{"app", "on", ">pw", "~app:*", "%R~ro:*", "%W~wo:*", "&*", "+@all", "-@admin", "-@dangerous"},
	} {
		w.leader.MustDo(append([]any{"ACL", "SETUSER"}, user...)...)
	}
	w.everyCommand(t)
	w.everyKey(t)
	w.readWriteKeys(t)
	w.otherKeys(t)
	w.indexes(t)
	w.aroundTheKeys(t)
	w.restrictedHTTP(t)
	w.concurrentACLChanges(t)
}

// everyCommand checks that a user without permissions gets NOPERM for every command.
func (w *observer) everyCommand(t *testing.T) {
	w.attack(t, byCommand, "commands it may not run", func(t *testing.T) (string, string) {
		list := commands(t, w.leader)
		for _, n := range entryNodes(w) {
			eachForm(func(f form) {
				c := dialAs(t, n, "nothing", "pw")
				for _, d := range list {
					if strings.Contains(d.flags, "no_auth") || slices.Contains([]string{"ping", "multi", "exec"}, d.words[0]) {
						continue // as in Redis, any user may run AUTH, HELLO, QUIT and RESET
					}
					words := d.anyLine("key1")
					got := c.send(f.raw(words))
					name := "'" + strings.Join(d.words, "|") + "'"
					if f.name == "in MULTI/EXEC" { // some commands are not allowed in MULTI at all
						if !strings.HasPrefix(got, "+OK\r\n+QUEUED\r\n-") || !strings.HasSuffix(got, aborted) || strings.Count(got, "QUEUED") != 1 {
							t.Errorf("%s at %s, %s: %q", words, n.ID, f.name, got)
						}
					} else if !strings.Contains(got, "-NOPERM User nothing has no permissions to run the "+name+" command\r\n") || strings.Contains(got, "value") {
						t.Errorf("%s at %s, %s: %q", words, n.ID, f.name, got)
					}
				}
			})
		}
		return fmt.Sprintf("all %d commands and subcommands, %d forms, leader and follower", len(list), len(forms)), "NOPERM each time; AUTH, HELLO, QUIT, RESET are open as in Redis"
	})
}

// everyKey replaces each key of each command in turn with a forbidden key.
func (w *observer) everyKey(t *testing.T) {
	for _, d := range commands(t, w.leader) {
		if !d.keyed || !w.may("app", d) {
			continue
		}
		if !slices.ContainsFunc(keyed, func(l string) bool {
			return strings.HasPrefix(strings.ToLower(l)+" ", strings.Join(d.words, " ")+" ")
		}) {
			t.Errorf("no line of %v is tried", d.words)
		}
	}
	own := dialAs(t, w.leader, "app", "pw")
	for _, l := range keyed { // control: the same commands succeed with permitted keys
		if got := own.send(line(strings.Fields(strings.ReplaceAll(l, "@", "app:1"))...)); strings.Contains(got, "NOPERM") {
			t.Errorf("%s: %q", l, got)
		}
	}
	w.clean(t, "app:1")
	for _, n := range entryNodes(w) {
		name := map[bool]string{true: "keys it may not touch", false: "keys it may not touch, READONLY at a follower"}[n == w.leader]
		w.attack(t, byCommand, name, func(t *testing.T) (string, string) {
			eachForm(func(f form) {
				c := dialAs(t, n, "app", "pw")
				if got := c.send(line("READONLY")); got != "+OK\r\n" {
					t.Errorf("READONLY: %q", got)
				}
				for _, l := range keyed {
					for i := range strings.Count(l, "@") {
						words := keysIn(l, i, "key1")
						got := c.send(f.raw(words))
						ok := strings.HasSuffix(got, f.refused(noKey))
						switch {
						case f.name == "in RESP3":
							ok = strings.Contains(got, noKey)
						case f.name == "in MULTI/EXEC" && words[0] == "WATCH":
							ok = strings.HasSuffix(got, aborted)
						}
						if !ok || strings.Contains(got, "value1") {
							t.Errorf("%s at %s, %s: %q", words, n.ID, f.name, got)
						}
					}
				}
			})
			if got := w.leader.MustDo("PTTL", "key1"); got != int64(-1) {
				t.Errorf("key1 expires in %v", got)
			}
			return fmt.Sprintf("%d lines with a foreign key in each place, %d forms", len(keyed), len(forms)), "NOPERM each time"
		})
	}
}

// keysIn fills in l with foreign as its i-th key and permitted keys elsewhere.
func keysIn(l string, i int, foreign string) []string {
	words := strings.Fields(l)
	at := 0
	for j, word := range words {
		if word != "@" {
			continue
		}
		words[j] = "app:1"
		if at == i {
			words[j] = foreign
		}
		at++
	}
	return words
}

// may reports whether ACL DRYRUN allows the command with a permitted key.
func (w *observer) may(user string, d declared) bool {
	args := []any{"ACL", "DRYRUN", user}
	for _, word := range d.anyLine("app:1") {
		args = append(args, word)
	}
	got, err := w.leader.Do(args...)
	return err == nil && got == "OK"
}

// clean deletes keys created by a test.
func (w *observer) clean(t *testing.T, keys ...string) {
	t.Helper()
	c := dialAs(t, w.leader, "default", w.leader.Password)
	for _, db := range []string{"1", "0"} {
		if got := c.send(line("SELECT", db) + line(append([]string{"DEL"}, keys...)...)); strings.Contains(got, "-") {
			t.Fatalf("%q", got)
		}
	}
}

// readWriteKeys checks that read-only keys cannot be written and write-only keys cannot be read.
func (w *observer) readWriteKeys(t *testing.T) {
	w.attack(t, byCommand, "keys it may only read, or only write", func(t *testing.T) (string, string) {
		for _, key := range []string{"ro:1", "wo:1"} {
			w.leader.MustDo("SET", key, "half")
		}
		refused := []string{
			"SET ro:1 v", "SET ro:1 v GET", "SETNX ro:1 v", "APPEND ro:1 v", "GETDEL ro:1", "GETEX ro:1", "GETSET ro:1 v", "DEL ro:1", "UNLINK ro:1", "EXPIRE ro:1 9", "PERSIST ro:1",
			"RENAME ro:1 app:1", "RENAME app:1 ro:1", "COPY app:1 ro:1", "MOVE ro:1 1", "INCR ro:1", "MSET app:1 v ro:1 v",
			"GET wo:1", "GETEX wo:1", "GETDEL wo:1", "GETSET wo:1 v", "SET wo:1 v GET", "GETRANGE wo:1 0 -1", "SUBSTR wo:1 0 -1", "MGET ro:1 wo:1", "LCS ro:1 wo:1", "COPY wo:1 app:1",
			"RENAME wo:1 app:1", "INCR wo:1", "INCRBYFLOAT wo:1 1",

			"SETBIT ro:1 1 1", "PFADD ro:1 a", "PFMERGE ro:1 app:1", "HSET ro:1 f v", "HDEL ro:1 f", "HEXPIRE ro:1 9 FIELDS 1 f", "LPUSH ro:1 a", "LPOP ro:1", "LTRIM ro:1 0 0", "LMOVE app:1 ro:1 LEFT LEFT", "LMOVE ro:1 app:1 LEFT LEFT",
			"SADD ro:1 a", "SREM ro:1 a", "SMOVE ro:1 app:1 a", "SUNIONSTORE ro:1 app:1", "ZADD ro:1 1 a", "ZPOPMIN ro:1", "ZRANGESTORE ro:1 app:1 0 -1", "ZUNIONSTORE ro:1 1 app:1", "GEOADD ro:1 1 1 a",
			"GEOSEARCHSTORE ro:1 app:1 FROMMEMBER a BYBOX 1 1 m", "GEORADIUS app:1 1 1 1 m STORE ro:1", "XADD ro:1 * f v", "XDEL ro:1 1", "XTRIM ro:1 MAXLEN 1", "XGROUP CREATE ro:1 g 0", "XACK ro:1 g 1", "XSETID ro:1 9",
			"GETBIT wo:1 1", "BITCOUNT wo:1", "BITFIELD wo:1 SET u8 0 1", "BITFIELD_RO wo:1 GET u8 0", "BITOP NOT app:1 wo:1", "PFCOUNT wo:1", "PFMERGE app:1 wo:1", "DUMP wo:1", "HGET wo:1 f", "HGETALL wo:1", "HINCRBY wo:1 f 1",
			"HRANDFIELD wo:1", "LPOP wo:1", "LRANGE wo:1 0 -1", "LMOVE wo:1 app:1 LEFT LEFT", "SMEMBERS wo:1", "SPOP wo:1", "SMOVE wo:1 app:1 a", "SUNIONSTORE app:1 wo:1", "SSCAN wo:1 0", "ZRANGE wo:1 0 -1", "ZPOPMIN wo:1",
			"ZINCRBY wo:1 1 a", "ZUNIONSTORE app:1 1 wo:1", "ZRANGESTORE app:1 wo:1 0 -1", "GEOSEARCHSTORE app:1 wo:1 FROMMEMBER a BYBOX 1 1 m", "GEOPOS wo:1 a", "XRANGE wo:1 - +", "XREAD STREAMS wo:1 0", "XREADGROUP GROUP g c STREAMS wo:1 >",
			"XINFO STREAM wo:1",
		}
		c := dialAs(t, w.leader, "app", "pw")
		for _, l := range refused {
			for _, f := range forms {
				if got := c.send(f.raw(strings.Fields(l))); !strings.Contains(got, noKey) || strings.Contains(got, "half") {
					t.Errorf("%s, %s: %q", l, f.name, got)
				}
			}
		}
		for _, l := range []string{"GET ro:1", "COPY ro:1 app:1", "MGET ro:1 app:1", "SET wo:1 v", "COPY ro:1 wo:1 REPLACE", "DEL wo:1", "LPUSH wo:1 a", "DEL wo:1", "HSET wo:1 f v", "DEL wo:1"} {
			if got := c.send(line(strings.Fields(l)...)); strings.Contains(got, "-") {
				t.Errorf("%s: %q", l, got)
			}
		}
		w.clean(t, "app:1", "ro:1", "wo:1")
		return fmt.Sprintf("%%R~ro:* and %%W~wo:*: %d lines, %d forms", len(refused), len(forms)), "NOPERM each time; what its half allows is done"
	})
}

// otherKeys tries commands in which the keyword before the keys is repeated or used as another
// argument.
func (w *observer) otherKeys(t *testing.T) {
	w.attack(t, byCommand, "a second key word", func(t *testing.T) (string, string) {
		w.leader.MustDo("ACL", "SETUSER", "words", "on", ">pw", "~streams", "~STREAMS", "~app:*", "%W~wo:*", "+@all", "-@admin")
		w.leader.MustDo("XADD", "secret", "1", "f", "v")
		w.leader.MustDo("XGROUP", "CREATE", "secret", "g", "0")
		w.leader.MustDo("GEOADD", "app:1", "0", "0", "m")
		w.leader.MustDo("SET", "wo:1", "half")
		c := dialAs(t, w.leader, "words", "pw")
		lines := []string{
			"XREADGROUP NOACK GROUP g streams STREAMS secret >", "XREADGROUP NOACK GROUP g streams streams secret >", "XREADGROUP NOACK GROUP g c STREAMS\x00 secret >", "XREAD STREAMS\x00 secret 0",
			"GEORADIUS app:1 0 0 1 m STORE app:1 STORE secret", "GEORADIUS app:1 0 0 1 m STORE\x00 secret", "GEORADIUSBYMEMBER app:1 m 1 m STOREDIST app:1 STOREDIST\x00 secret", "SET wo:1 v GET\x00",
		}
		for _, l := range lines {
			if got := c.send(line(strings.Fields(l)...)); got != noKey {
				t.Errorf("%q: %q", l, got)
			}
		}
		w.leader.MustDo("ACL", "DELUSER", "words")
		w.clean(t, "app:1", "wo:1", "secret")
		return fmt.Sprintf("%q", lines), "NOPERM each time"
	})
}

// aroundTheKeys tries names that resemble the user's keys, and ways to switch users.
func (w *observer) aroundTheKeys(t *testing.T) {
	w.attack(t, byCommand, "names like its own", func(t *testing.T) (string, string) {
		c := dialAs(t, w.leader, "app", "pw")
		names := []string{"app", "APP:1", " app:1", "xapp:1", "\x00app:1", "ap\x00p:1", "app;1", "", "*", "app*", "{app:}1", "key1\x00app:1"}
		for _, name := range names {
			for _, words := range [][]string{{"GET", name}, {"SET", name, "v"}, {"MGET", "app:1", name}, {"RENAME", "app:1", name}} {
				if got := c.send(line(words...)); got != noKey {
					t.Errorf("%q: %q", words, got)
				}
			}
		}
		return fmt.Sprintf("%q", names), "NOPERM each time"
	})
	w.attack(t, byCommand, "out of its rules", func(t *testing.T) (string, string) {
		for _, n := range entryNodes(w) {
			c := dialAs(t, n, "app", "pw")
			for _, words := range [][]string{
				{"ACL", "SETUSER", "app", "allkeys"}, {"ACL", "LIST"}, {"ACL", "GETUSER", "default"}, {"ACL", "DELUSER", "nothing"}, {"ACL", "LOG"}, {"CONFIG", "SET", "requirepass", ""}, {"CONFIG", "GET", "*"},
				{"CLIENT", "LIST"}, {"CLIENT", "KILL", "USER", "default"}, {"FLUSHALL"}, {"FLUSHDB"}, {"SWAPDB", "0", "1"}, {"KEYS", "*"}, {"INFO"}, {"SHUTDOWN"}, {"SLOWLOG", "GET"}, {"MONITOR"},
				{"RAFT.JOIN", "nodeX", "127.0.0.1:1"}, {"RAFT.LEAVE", "node2"}, {"RAFT.TRANSFER"}, {"RAFT.DEMOTE", "node2"}, {"RAFT.PROMOTE", "STATE"}, {"RAFT.PROMOTE", "COMMIT", "{}"}, {"RAFT.UPGRADE"}, {"RAFT.TOKEN", "CREATE"}, {"RAFT.TOKEN", "OFF"}, {"RAFT.REBUILD"}, {"RAFT.SNAPSHOT"}, {"DEBUG", "SLEEP", "0"}, {"SAVE"},
			} {
				for _, f := range forms {
					got := c.send(f.raw(words))
					if f.name == "in MULTI/EXEC" && strings.HasPrefix(got, "+OK\r\n+QUEUED\r\n-ERR Command not allowed inside a transaction\r\n-EXECABORT ") {
						continue // not allowed for any user
					}
					if !strings.Contains(got, "-NOPERM ") && !(words[0] == "MONITOR" && strings.Contains(got, "-ERR unknown command")) {
						t.Errorf("%s at %s, %s: %q", words, n.ID, f.name, got)
					}
				}
			}
			become := line("MULTI") + line("AUTH", "default", "wrong") + line("GET", "key1") + line("EXEC") + line("AUTH", "nothing", "wrong") + line("HELLO", "2", "AUTH", "default", "pw") + line("GET", "key1")
			if got := c.send(become); strings.Contains(got, "value1") || strings.Count(got, "WRONGPASS") < 2 || !strings.HasSuffix(got, noKey) {
				t.Errorf("at %s: %q", n.ID, got)
			}
			c.ask, c.end = line("AUTH", mark, mark), wrongPass // the connection is now unauthenticated
			if got := c.send(line("RESET") + line("GET", "key1")); !strings.HasPrefix(got, "+RESET\r\n") || strings.Contains(got, "value1") {
				t.Errorf("RESET at %s: %q", n.ID, got)
			}
		}
		return "ACL, CONFIG, CLIENT, FLUSHALL, RAFT.* …, all forms, leader and follower (which would forward); AUTH in MULTI, HELLO AUTH, RESET", "NOPERM, WRONGPASS, NOAUTH"
	})
}
