package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/evict"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/fsm/system"
)

// follow enables the backlog and returns a reader of later changes.
func follow(t testing.TB, m *Machine) *backlog.Reader {
	t.Helper()
	if m.Backlog() == nil {
		m.EnableBacklog(1 << 20)
	}
	s, r, err := m.Follow(backlog.Options{})
	if err != nil {
		t.Fatal(err)
	}
	s.Release()
	return r
}

// eachChange calls fn for each available change.
func eachChange(t testing.TB, r *backlog.Reader, fn func(*backlog.Change)) {
	t.Helper()
	for {
		c, err := r.Next()
		if err != nil {
			t.Fatal(err)
		}
		if c == nil {
			return
		}
		fn(c)
	}
}

// effectsOf formats changes as one line. Groups are in brackets, and T stands for the leading
// digits of start.
func effectsOf(t testing.TB, r *backlog.Reader) string {
	t.Helper()
	var all []string
	eachChange(t, r, func(c *backlog.Change) {
		line := string(bytes.Join(c.Args(nil), []byte(" ")))
		if c.Cause != backlog.Command {
			line += " (" + c.Cause.String() + ")"
		}
		if c.Begins {
			line = "[" + line
		}
		if c.Ends {
			line += "]"
		}
		all = append(all, strings.ReplaceAll(line, "170000000", "T"))
	})
	return strings.Join(all, "; ")
}

// keepExpired switches the removal of expired keys off or on.
func (r *rig) keepExpired(keep bool) {
	r.t.Helper()
	active := int64(1)
	if keep {
		active = 0
	}
	r.want("setting", r.system(system.SettingsSet(system.Value{Name: system.ActiveExpire, N: active})), "+OK")
}

func TestEffectsOfCommands(t *testing.T) {
	const group = "XADD x 1 f v; XADD x 2 f v; XGROUP CREATE x g 0"
	// The commands in before run 10 ms earlier. Keys that expire in between are still stored.
	for _, c := range []struct{ before, command, want string }{
		{"", "set k v", "SET k v"},
		{"SET k v", "SET k w NX; INCR k; SREM s a; DEL other; PERSIST k; GET k", ""},
		{"", "FLUSHALL; SWAPDB 0 1; SET k v PXAT 5", ""},
		{"", "SET k v GET EX 1; SETEX k 2 w; GETSET k x", "SET k v PXAT T1010; SET k w PXAT T2010; SET k x"},
		{"SET k v", "EXPIRE k 1 NX; GETEX k PERSIST; GETEX k PX 5; EXPIRE k -1", "PEXPIREAT k T1010; PERSIST k; PEXPIREAT k T0015; DEL k"},
		{"SET k v; SET l v", "GETDEL k; SET l v PXAT 5", "DEL k; DEL l"},
		{"SET k 1.5", "INCRBYFLOAT k 0.1", "SET k 1.6 KEEPTTL"},
		{"HSET h f 1; HEXPIRE h 1 FIELDS 1 f", "HINCRBYFLOAT h f 0.5", "[HSET h f 1.5; HPEXPIREAT h T1000 FIELDS 1 f]"},
		{"HSET h f 1 g 2", "HEXPIRE h 1 FIELDS 3 f no g; HGETEX h PERSIST FIELDS 1 f; HGETDEL h FIELDS 1 g",
			"HPEXPIREAT h T1010 FIELDS 2 f g; HPERSIST h FIELDS 1 f; HDEL h g"},
		{"", "HSETEX h FNX PX 5 FIELDS 2 f 1 g 2", "[HSET h f 1 g 2; HPEXPIREAT h T0015 FIELDS 2 f g]"},
		{"SADD s 1 2", "SPOP s 5", "SREM s 1 2"},
		{"RPUSH l a b c d", "BLPOP no l 0; BLMPOP 0 2 no l RIGHT COUNT 2; BRPOPLPUSH l m 0", "LPOP l; RPOP l 2; RPOPLPUSH l m"},
		{"RPUSH l a b c d", "LMOVEM l m LEFT LEFT COUNT 2 BULK; BLMOVEM l m RIGHT RIGHT 0 COUNT 9 OBO", "[LPOP l 2; LPUSH m b a]; [RPOP l 2; RPUSH m d c]"},
		{"RPUSH l a b; EXPIRE l 1", "LMOVEM l l LEFT LEFT EXACTLY 3 OBO; LMOVEM l l LEFT LEFT EXACTLY 2 OBO", "[LPOP l 2; LPUSH l a b; PEXPIREAT l T1000]"},
		{"RPUSH l a; RPUSH m b; PEXPIRE m 5", "LMOVEM l m LEFT LEFT", "[DEL m (expired); LPOP l 1; LPUSH m a]"},
		{"HSET h old 1; EXPIRE h 1", "HIMPORT SET h 1:f,1:g, 1 2", "[DEL h; HSET h f 1 g 2]"},
		{"ZADD z 1 a 1 b 1 c", "ZREMRANGEBYLEX z [b [b; BZPOPMAX z 0; ZMPOP 1 z MIN", "ZREMRANGEBYRANK z 1 1; ZPOPMAX z; ZPOPMIN z"},
		{"RPUSH l 2 1; ZADD z 0.1 a", "SORT l STORE d; ZUNIONSTORE d 1 z WEIGHTS 3", "[DEL d; RPUSH d 1 2]; [DEL d; ZADD d 0.30000000000000004 a]"},
		{"XADD x 1 f v", "XADD x MAXLEN ~ 1 * f v; XTRIM x MINID 2", "XADD x MAXLEN = 2 T0010-0 f v; XTRIM x MAXLEN = 1"},
		{group, "XREADGROUP GROUP g c COUNT 1 STREAMS x >",
			"[XGROUP CREATECONSUMER x g c; XCLAIM x g c 0 1-0 TIME T0010 RETRYCOUNT 1 FORCE JUSTID; XGROUP SETID x g 1-0 ENTRIESREAD 1]"},
		{group + "; XREADGROUP GROUP g c STREAMS x >; XDEL x 1", "XREADGROUP GROUP g c STREAMS x >; XAUTOCLAIM x g c 5 0",
			"[XACK x g 1-0; XCLAIM x g c 0 2-0 TIME T0010 RETRYCOUNT 2 FORCE JUSTID]"},
		{"", "RAFT.FENCE INCR n", "INCR n"},
		{"", "EVAL redis.call('incr','a')redis.call('incr','b')error() 0", "[INCR a; INCR b]"},
		{"SET k v PX 5", "EVAL redis.call('incr','k')return(string.rep('x',2^29)) 0", ""},

		{"SET k 5 PX 5", "GET k; DEL k; INCR k", "[DEL k (expired); INCR k]"},
		{"SET k v PX 5; SET l v; SET m v", "UNLINK k l m", "[DEL l; DEL m]"},
		{"SET k v PX 5; SET l v", "RENAMENX l k", "[DEL k (expired); RENAMENX l k]"},
		{"SADD a 1; PEXPIRE a 5; SADD b 2", "SUNIONSTORE d b; SUNIONSTORE d a b", "SUNIONSTORE d b; [DEL d; SADD d 2]"},
		{"HSET h f 1 g 2; HPEXPIRE h 5 FIELDS 1 f", "HPERSIST h FIELDS 1 f; HINCRBY h f 1", "[HDEL h f (expired); HINCRBY h f 1]"},
		{"HSET h f 1 g 2; HPEXPIRE h 5 FIELDS 1 f", "HDEL h g", "DEL h"},
	} {
		r := newRig(t)
		r.keepExpired(true)
		if c.before != "" {
			r.do(strings.Split(c.before, "; ")...)
		}
		changes := follow(t, r.m)
		r.now += 10
		r.do(strings.Split(c.command, "; ")...)
		r.want(c.command, effectsOf(t, changes), c.want)
	}
}

func TestChangeMetadata(t *testing.T) {
	r := newRig(t)
	changes := follow(t, r.m)
	apply := func(ps ...entry.Proposal) {
		r.index++
		r.m.Apply(Position{r.index, 1}, &entry.Batch{Version: feature.Newest, Now: r.now, WallOffset: 500, Proposals: ps}, nil)
	}
	apply(entry.Proposal{DB: 2, Atomic: true, Commands: writes("SADD a 1", "SINTERSTORE b a", "PEXPIRE a 5", "HSET h f 1 g 2", "HPEXPIRE h 5 FIELDS 1 f")},
		entry.Proposal{Waits: true, Commands: writes("BLMOVE l m LEFT RIGHT 0")}, entry.Proposal{Commands: writes("RPUSH l x", "MOVE m 1")})
	r.now += 5
	apply(evict.Proposal([]evict.Victim{{DB: 2, Key: []byte("b"), Version: r.m.Versions(2, words("b"))[0]}}), entry.Proposal{Commands: writes("FLUSHALL")})
	r.m.Skip(Position{r.index + 1, 1})
	var got []string
	eachChange(t, changes, func(c *backlog.Change) {
		name := "none"
		if len(c.Keys) > 0 {
			name = r.m.Types().Storage().Name(keyspace.Type(c.Type))
		}
		got = append(got, fmt.Sprintf("%v %d %d %s %v %v %v %v %s", c.Cursor, c.Time-start, c.DB, c.Keys, name, c.Cause, c.Begins, c.Ends, c.Args(nil)))
	})
	r.want("changes", "\n"+strings.Join(got, "\n"), `
{2 0} 500 2 [a] set command true false [SADD a 1]
{2 1} 500 2 [b] set command false false [SINTERSTORE b a]
{2 2} 500 2 [a] set command false false [PEXPIREAT a 1700000000505]
{2 3} 500 2 [h] hash command false false [HSET h f 1 g 2]
{2 4} 500 2 [h] hash command false true [HPEXPIREAT h 1700000000505 FIELDS 1 f]
{2 5} 500 0 [l] list command false false [RPUSH l x]
{2 6} 500 0 [m l] list command false false [LMOVE l m LEFT RIGHT]
{2 7} 500 0 [m] list command false false [MOVE m 1]
{3 0} 505 2 [a] set expired false false [DEL a]
{3 1} 505 2 [h] hash expired false false [HDEL h f]
{3 2} 505 2 [b] set evicted false false [DEL b]
{3 3} 505 0 [] none command false false [FLUSHALL]`)
	if changes.Seen() != r.index+1 {
		t.Errorf("seen up to %d of %d", changes.Seen(), r.index+1)
	}
}

func TestEffectsOfFunctionsAndPayloads(t *testing.T) {
	r := newRig(t)
	changes := follow(t, r.m)
	do := func(line string, more ...[]byte) string {
		r.apply(entry.Proposal{Commands: []entry.Command{{Args: append(words(line), more...)}}})
		return effectsOf(t, changes)
	}
	library := func(name, function string) []byte {
		return fmt.Appendf(nil, "#!lua name=%s\nredis.register_function('%s', function() end)", name, function)
	}
	a, b, load := library("a", "f"), library("b", "f"), "FUNCTION LOAD REPLACE "
	r.want("LOAD", do("FUNCTION LOAD", a), load+string(a))
	r.want("a LOAD that fails", do("FUNCTION LOAD", b), "")
	a = library("a", "g")
	r.want("RESTORE", do("FUNCTION RESTORE", rdb.AppendFunctions(nil, [][]byte{a, b}), []byte("REPLACE")),
		"[FUNCTION DELETE a; "+load+string(a)+"; "+load+string(b)+"]")
	r.want("FLUSH", do("FUNCTION FLUSH")+do("FUNCTION FLUSH"), "FUNCTION FLUSH")

	old, newer := rdb.Seal([]byte("\x00\x01v"), rdb.Version), rdb.Seal([]byte("\x00\x01v"), rdb.Version+1)
	r.want("a payload of 7.0", do("RESTORE k 5", old), "RESTORE k T0005 "+string(old)+" REPLACE ABSTTL")
	r.want("a payload of 7.2", do("RESTORE l 5", newer), "SET l v PXAT T0005")

	// A stream with the default retention is dumped without it, so the copy must be given that of the settings.
	r.do("XADD s 1 f v")
	dump := flat(stored{r.m}.ask(0, words("DUMP s")))[0]
	r.set("stream-idmp-duration", 5)
	effectsOf(t, changes)
	r.want("a stream", do("RESTORE t 0", []byte(dump)), "[RESTORE t 0 "+dump+" REPLACE ABSTTL; XCFGSET t IDMP-DURATION 5 IDMP-MAXSIZE 100]")
}

// An import's source may extend a deadline that has passed here, so the copy must keep the key.
func TestEffectsOfAnImport(t *testing.T) {
	r := newRig(t)
	r.do("RAFT.IMPORT OPEN i me REPLICA")
	r.step(1, "SET a 1 PXAT 5", "SET b 1 PXAT 5")
	r.m.EnableBacklog(1 << 20)
	s, changes, err := r.m.Follow(backlog.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if file, err := s.RDB(rdbfile.Options{Content: rdbfile.Keys}); err != nil || file.Keys() != 2 {
		t.Errorf("the file of the snapshot lacks keys, or %v", err)
	}
	r.step(2, "INCR a", "PERSIST a")
	r.do("RAFT.IMPORT CLOSE i")
	r.apply()
	r.want("effects", effectsOf(t, changes), "[INCR a; PERSIST a]; DEL b (expired)")
}

func TestASnapshotMakesAGap(t *testing.T) {
	r, other := newRig(t), newRig(t)
	if _, _, err := r.m.Follow(backlog.Options{}); !errors.Is(err, backlog.ErrOff) {
		t.Errorf("without a backlog: %v", err)
	}
	for name, replace := range map[string]func(){
		"Restore": func() { _ = r.m.Restore(bytes.NewReader(stream(t, other.m))) },
		"Become":  func() { r.m.Replace(other.copy()) },
	} {
		changes := follow(t, r.m)
		other.index += 10
		other.do("SET k v")
		replace()
		_, err := changes.Next()
		if gone, is := errors.AsType[*backlog.GoneError](err); !is || gone.Oldest != backlog.After(other.index) {
			t.Errorf("%s: %v", name, err)
		}
		changes, r.index = follow(t, r.m), other.index
		r.do("SET k w")
		r.want("after "+name, effectsOf(t, changes), "SET k w")
	}
}

func TestBacklogAddsNoAllocations(t *testing.T) {
	p := entry.Proposal{Commands: writes("SET k v", "SET e v EX 100", "EXPIRE e 200", "INCR n", "HSET h f v", "HDEL h f", "SADD s a", "SPOP s",
		"RPUSH l a", "BLPOP l 0", "XADD x MAXLEN 1 * f v", "DEL k")}
	count := func(size int64) float64 {
		r := newRig(t)
		r.m.EnableBacklog(size)
		b := &entry.Batch{Version: feature.Newest, Now: r.now, Proposals: []entry.Proposal{p}}
		return testing.AllocsPerRun(2000, func() {
			r.index++
			r.m.Apply(Position{r.index, 1}, b, nil)
		})
	}
	if with, without := count(1<<17), count(0); with > without {
		t.Errorf("%v allocations with a backlog, %v without", with, without)
	}
}

// The feed checks a user's permissions when it receives a change, and must not see those from
// before the entry.
func TestUsersArePublishedBeforeChanges(t *testing.T) {
	r := newRig(t)
	changes, early := follow(t, r.m), ""
	r.m.OnUsers(func(*system.Users) { early += effectsOf(t, changes) })
	r.apply(entry.Proposal{System: true, Commands: []entry.Command{system.UsersSet(0, system.UserChange{Name: "bob", Rules: "off"})}},
		entry.Proposal{Commands: writes("SET secret 1")})
	if late := effectsOf(t, changes); early != "" || late != "SET secret 1" {
		t.Errorf("%q arrived before OnUsers ran, and %q after", early, late)
	}
}
