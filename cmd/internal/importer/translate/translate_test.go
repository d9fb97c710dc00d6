package translate

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
)

func words(line string) command { return bytes.Fields([]byte(line)) }

func text(commands []command) string {
	var lines []string
	for _, c := range commands {
		lines = append(lines, string(bytes.Join(c, []byte(" "))))
	}
	return strings.Join(lines, "; ")
}

// translated covers commands that the reference servers do not send, or whose translation is not
// visible in the data.
var translated = [][2]string{
	{"expire k 5", "PEXPIREAT k 6000"},
	{"PEXPIRE k 5 NX", "PEXPIREAT k 1005 NX"},
	{"EXPIRE k -9223372036854775808", "PEXPIREAT k 1000"},
	{"SETEX k 5 v", "SET k v PXAT 6000"},
	{"PSETEX k 5 v", "SET k v PXAT 1005"},
	{"SET k v nx ex 5", "SET k v PXAT 6000"},
	{"SET k EX IFEQ PX PX 5", "SET k EX PXAT 1005"},
	{"RESTORE k 5 ABSTTL REPLACE", "RESTORE k 1005 ABSTTL REPLACE ABSTTL"},
	{"RESTORE k 5 p absttl", "RESTORE k 5 p absttl"},
	{"RESTORE-ASKING k 0 p", "RESTORE-ASKING k 0 p"},
	{"HSETEX h XX FXX EX 5 FIELDS 1 f v", "HSETEX h PXAT 6000 FIELDS 1 f v"},
	{"DELIFEQ k v", "DEL k"},
	{"LMOVEM a b LEFT RIGHT", "LMOVE a b LEFT RIGHT"},
	{"BLMOVEM a b LEFT RIGHT 0", "LMOVE a b LEFT RIGHT"},
	{"SADDEX s MNX KEEPTTL MEMBERS 2 MEMBERS b", "SADD s MEMBERS b"},
	{"SPERSIST s MEMBERS 1 a", ""},
	{"BLESS CLEAR k NO-EVICT", ""},
	{"XIDMPRECORD x p i 1-1", "XIDMPRECORD x p i 1-1"},
	{"XADD x IDMP p LIMIT * f v", ""},
	{"XADD x IDMP p LIMIT ACKED MAXLEN = 1 LIMIT 5 1-1 f v", "XADD x IDMP p LIMIT ACKED MAXLEN = 1 1-1 f v"},
	{"PFCOUNT k", ""},
	{"EVAL return 0", "EVAL return 0"},
	{"GEOSEARCHSTORE d s BYPOLYGON 3 0 0 0 5 5 0", "GEOSEARCHSTORE d s BYPOLYGON 3 0 0 0 5 5 0"},
	{"ZINTERSTORE d 1 a AGGREGATE COUNT", "ZINTERSTORE d 1 a AGGREGATE COUNT"},
	{"BITOP ONE k a b c", "BITOP ONE k a b c"},
}

func TestTranslations(t *testing.T) {
	for _, c := range translated {
		if got, err := Append(nil, words(c[0]), 1000); err != nil || text(got) != c[1] {
			t.Errorf("%s: got %q, %v; want %q", c[0], text(got), err, c[1])
		}
	}
}

// refused pairs untranslatable commands with the key that their error must name.
var refused = [][2]string{
	{"GRAPH.DELETE k", "k"}, {"VADD k VALUES 1 1 e", "k"}, {"ARSET k 1 a", "k"},
	{"EVAL math.random() 1 k", "k"},
	{"TRIMSLOTS RANGES 1 0 5", ""}, {"SFLUSH 0 5", ""}, {"CLUSTER FLUSHSLOT 5", ""}, {"RAFT.FENCE SET k v", "k"},
	{"SET k v NEWER", "k"}, {"SET k", "k"}, {"EXPIRE k 9223372036854775807", "k"}, {"MSETEX 2 a b", ""}, {"MSETEX 1 k v EX", "k"},
	{"HIMPORT SET k 1:f, v", "k"}, {"LMOVEM k d LEFT LEFT COUNT 0 OBO", "k"}, {"ZMOVE k d MIDDLE", "k"}, {"ZMOVEMEMBER k d MEMBERS 2 a", "k"}, {"SADDEX k MEMBERS 2 a", "k"},
	{"SPEXPIREAT k 5 MEMBERS 1 a", "k"}, {"BLESS SET k NO-EVICT", "k"},
	{"HSETEX k FIELDS 2 f v", "k"}, {"XTRIM k MAXLEN 1 NEWER", "k"}, {"GEOSEARCHSTORE k s x", "k"},
}

func TestRefusalsNameCommandAndKey(t *testing.T) {
	for _, c := range refused {
		got, err := Append([]command{words("before")}, words(c[0]), 1000)
		e, ok := errors.AsType[*Error](err)
		if !ok || e.Command != strings.Fields(c[0])[0] || string(e.Key) != c[1] || text(got) != "before" {
			t.Errorf("%s: got %q, %v", c[0], text(got), err)
		}
	}
	if _, err := Append(nil, command{[]byte("X.\x1b"), []byte("a\nb")}, 0); strings.ContainsAny(err.Error(), "\x1b\n") {
		t.Errorf("%q is not plain text", err)
	}
}

func TestKeys(t *testing.T) {
	for line, want := range map[string]string{
		"MSET a 1 b 2": "a b", "MSETEX 2 a 1 b 2 NX": "a b", "BITOP DIFF d a b": "d a b", "XGROUP CREATE x g 0": "x",
		"LMOVEM a b LEFT LEFT": "a b", "ZMOVE a b MIN": "a b", "ZMOVEMEMBER a b MEMBERS 1 m": "a b",
		"GRAPH.DELETE k": "k", "FLUSHALL ASYNC": "", "TRIMSLOTS RANGES 1 0 5": "", "": "",
	} {
		if got := text([]command{Keys(nil, words(line))}); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

func TestPassThroughDoesNotAllocate(t *testing.T) {
	dst := make([]command, 0, 1)
	for _, line := range []string{"set k v", "SET k v PXAT 5", "INCR k", "XADD x MAXLEN = 5 1-1 f v", "HSETEX h PXAT 5 FIELDS 1 f v"} {
		args := words(line)
		if n := testing.AllocsPerRun(10, func() { dst, _ = Append(dst[:0], args, 0) }); n > 0 || text(dst) != line {
			t.Errorf("%s: %q with %v allocations", line, text(dst), n)
		}
	}
}

// Any input is either rejected or translated to supported commands, and is never modified.
func FuzzAppend(f *testing.F) {
	for _, c := range slices.Concat(translated, refused) {
		f.Add(c[0])
	}
	for line := range strings.Lines(newerWrites) {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line string) {
		args := words(line)
		got, _ := Append(nil, args, 1000)
		for _, c := range got {
			if _, err := declared().Lookup(c); err != nil {
				t.Errorf("%q: %v", c, err)
			}
		}
		if Keys(nil, args); text([]command{args}) != text([]command{words(line)}) {
			t.Errorf("changed to %q", args)
		}
	})
}

// newerWrites are commands that a server passes on in another form, or that only some servers have.
const newerWrites = `SET a 1 EX 1000
SET a 2 IFEQ 1 GET PX 1000000
SET a 3 IFEQ 2
SET a 9 IFEQ other
SET a 4 IFNE 2 KEEPTTL
SET a 5 IFDNE 0000000000000000
SETEX b 1000 v
DELEX a IFEQ other
DELEX a IFEQ 5
DELEX b
SET a 1
DELIFEQ a other
DELIFEQ a 1
MSETEX 2 a 1 b 2 EX 1000
MSETEX 2 a 3 b 4 XX KEEPTTL
MSETEX 2 c 1 b 5 NX
MSETEX 2 c 1 d 2 NX
MSETEX 1 c 1 PXAT 1
MSETEX 1 c 1 EXAT 33177117420 NX
INCREX d BYINT 5 EX 1000
INCREX d BYINT 5 UBOUND 8 SATURATE
INCREX d BYFLOAT 1.5 PERSIST
GETEX b EX 2000
HSET h z 1
HSETEX h EX 1000 FIELDS 2 a 1 b 2
HSETEX h FIELDS 1 c 1 FNX PX 1000000
HSETEX h FXX KEEPTTL FIELDS 1 a 2
HSETEX h XX FXX EX 3000 FIELDS 1 b 3
HSETEX h NX FIELDS 1 e 2
HSETEX h PXAT 9000000000000000 FIELDS 1 late 1
HPEXPIREAT h 8000000000000000 FIELDS 1 late
HDEL h late
HSETEX h PXAT 1 FIELDS 2 b 2 e 1
HEXPIRE h 1500 FIELDS 1 z
HINCRBYFLOAT h z 1.5
HGETEX h FIELDS 2 a none EX 4000
HGETEX h EX 5000 FIELDS 2 a none
HEXPIRE h 2000 GT FIELDS 2 a z
HGETEX h PERSIST FIELDS 1 a
HEXPIRE h 1000 FIELDS 2 a z NX
HGETDEL h FIELDS 2 a none
HEXPIRE h 0 FIELDS 1 z
XADD x KEEPREF 1-1 f v
XADD x DELREF NOMKSTREAM 2-1 f v
XADD x ACKED 3-1 f v
XADD x IDMP p i * f v
XADD x IDMP p i * f v
XADD x IDMPAUTO p * f w
XADD x IDMPAUTO p * f w
XADD x MAXLEN ~ 100 LIMIT 5 * f v
XCFGSET x IDMP-DURATION 10
XGROUP CREATE x g 0
XREADGROUP GROUP g c COUNT 2 STREAMS x >
XREADGROUP GROUP g d COUNT 3 CLAIM 0 STREAMS x >
XTRIM x KEEPREF MAXLEN 4
XTRIM x MAXLEN ~ 0 LIMIT 1000
EVAL redis.call('set','a',math.random(1000)) 0
UNLINK a b
FLUSHDB ASYNC`
