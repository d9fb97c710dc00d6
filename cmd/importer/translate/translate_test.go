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

// translated has what the servers that run here do not send, or what their data cannot show.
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
	{"XIDMPRECORD x p i 1-1", ""},
	{"PFCOUNT k", ""},
	{"EVAL return 0", "EVAL return 0"},
	{"GEOSEARCHSTORE d s FROMMEMBER BYPOLYGON BYRADIUS 1 m", "GEOSEARCHSTORE d s FROMMEMBER BYPOLYGON BYRADIUS 1 m"},
	{"ZUNIONSTORE d 1 COUNT", "ZUNIONSTORE d 1 COUNT"},
}

func TestTranslations(t *testing.T) {
	for _, c := range translated {
		if got, err := Append(nil, words(c[0]), 1000); err != nil || text(got) != c[1] {
			t.Errorf("%s: got %q, %v; want %q", c[0], text(got), err, c[1])
		}
	}
}

// refused are commands with the key that their error names.
var refused = [][2]string{
	{"JSON.SET k $ 1", "k"}, {"VADD k VALUES 1 1 e", "k"}, {"ARSET k 1 a", "k"}, {"XNACK k g FAIL IDS 1 1-1", "k"},
	{"XADD k ACKED MAXLEN 1 1-1 f v", "k"}, {"XTRIM k MAXLEN 1 DELREF", "k"}, {"BITOP ONE k a b c", "k"}, {"BITOP DIFF1 k k a", "k"},
	{"ZINTERSTORE k 1 a AGGREGATE COUNT", "k"}, {"GEOSEARCHSTORE k s BYPOLYGON 3 0 0 0 5 5 0", "k"}, {"EVAL math.random() 1 k", "k"},
	{"TRIMSLOTS RANGES 1 0 5", ""}, {"SFLUSH 0 5", ""}, {"CLUSTER FLUSHSLOT 5", ""}, {"RAFT.FENCE SET k v", "k"},
	{"SET k v NEWER", "k"}, {"SET k", "k"}, {"EXPIRE k 9223372036854775807", "k"}, {"MSETEX 2 a b", ""}, {"MSETEX 1 k v EX", "k"},
	{"HSETEX k FIELDS 2 f v", "k"}, {"XDELEX k IDS 2 1-1", "k"}, {"GEOSEARCHSTORE k s x", "k"},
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
		"JSON.SET k $ 1": "k", "FLUSHALL ASYNC": "", "TRIMSLOTS RANGES 1 0 5": "", "": "",
	} {
		if got := text([]command{Keys(nil, words(line))}); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

func TestWhatStaysAllocatesNothing(t *testing.T) {
	dst := make([]command, 0, 1)
	for _, line := range []string{"set k v", "SET k v PXAT 5", "INCR k", "XADD x MAXLEN = 5 1-1 f v", "HSETEX h PXAT 5 FIELDS 1 f v"} {
		args := words(line)
		if n := testing.AllocsPerRun(10, func() { dst, _ = Append(dst[:0], args, 0) }); n > 0 || text(dst) != line {
			t.Errorf("%s: %q with %v allocations", line, text(dst), n)
		}
	}
}

// FuzzAppend: any words are refused or become commands that we have, and are not changed.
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
			if _, err := declared.Lookup(c); err != nil {
				t.Errorf("%q: %v", c, err)
			}
		}
		if Keys(nil, args); text([]command{args}) != text([]command{words(line)}) {
			t.Errorf("changed to %q", args)
		}
	})
}
