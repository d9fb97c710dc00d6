package aof

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

func directory(t *testing.T, files map[string]string) string {
	dir := t.TempDir()
	for name, text := range files {
		realredis.Must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		realredis.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return dir
}

// each calls fn for every item of the AOF at path.
func each(path string, fn func(Item)) (*Tail, error) {
	r, err := Open(path)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	for at := int64(0); ; at = r.Offset() {
		it, err := r.Next()
		switch {
		case err == io.EOF && r.Offset() == r.Size():
			return r.Dropped(), nil
		case err != nil:
			return nil, err
		case r.Offset() < at:
			return nil, errors.New("the offset went back")
		}
		fn(it)
	}
}

// read returns the keys and commands of the AOF at path.
func read(path string) (text string, dropped *Tail, err error) {
	var all []string
	dropped, err = each(path, func(it Item) {
		if it.Args != nil {
			all = append(all, string(bytes.Join(it.Args, []byte(" "))))
		} else if it.Record.What == rdb.Value {
			all = append(all, "key "+string(it.Record.Key))
		}
	})
	return strings.Join(all, ", "), dropped, err
}

const (
	preamble = "REDIS0009\x00\x01k\x01v\xff\x00\x00\x00\x00\x00\x00\x00\x00"
	manifest = "file b seq 1 type b\nfile 1.incr.aof seq 1 type i\nfile 2.incr.aof seq 2 type i\n"
)

func TestPaths(t *testing.T) {
	const many = "key k, SELECT 3, SET a 1, SELECT 0, SET b 2"
	dir := directory(t, map[string]string{
		"new/appendonlydir/x.manifest": manifest + "file gone seq 1 type h\n", "new/appendonlydir/temp-x.manifest": "", "new/appendonlydir/b": preamble,
		"new/appendonlydir/1.incr.aof": "#TS:1\r\n" + wire("SELECT 3", "SET a 1") + "#TS:2\r\n", "new/appendonlydir/2.incr.aof": wire("SET b 2"),
		"old/appendonly.aof": preamble + wire("DEL k"), "plain": wire("SET a 1"), "empty": "", "gzip": "\x1f\x8b",
		"two/a.manifest": manifest, "two/b.manifest": manifest,
	})
	for path, want := range map[string]string{
		"new": many, "new/appendonlydir": many, "new/appendonlydir/x.manifest": many, "old": "key k, DEL k", "plain": "SET a 1", "empty": "",
	} {
		if got, dropped, err := read(filepath.Join(dir, path)); got != want || dropped != nil || err != nil {
			t.Errorf("%s: got %q, %v, %v", path, got, dropped, err)
		}
	}
	for path, want := range map[string]string{
		"two": "several manifests", "two/a.manifest": `two/b": no such file`, ".": "contains neither", "missing": "no such file",
		"new/appendonlydir/2.incr.aof": "specify its directory", "gzip": "unpack it with gunzip",
	} {
		if _, _, err := read(filepath.Join(dir, path)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", path, err, want)
		}
	}
}

// A truncated last file yields its complete commands and transactions. Truncating any other file is
// an error.
func TestCutAtEveryByte(t *testing.T) {
	units := [][]string{{"SET a 1"}, {"MULTI", "INCR a", "INCR b", "EXEC"}, {"multi", "DEL a", "exec"}, {"DEL b"}}
	text, want := "", []string{"key k"}
	for _, unit := range units {
		for n := range len(wire(unit...)) {
			cut := text + wire(unit...)[:n]
			got, dropped, err := read(directory(t, map[string]string{"m.manifest": manifest, "b": preamble, "1.incr.aof": "", "2.incr.aof": cut}))
			if err != nil || got != strings.Join(want, ", ") || (dropped != nil) != (n > 0) {
				t.Fatalf("%q: got %q, %v, %v", cut, got, dropped, err)
			}
			if n > 0 && (dropped.Offset != int64(len(text)) || dropped.Bytes != int64(n) || dropped.InMulti != (n >= len(wire(unit[0])))) {
				t.Errorf("%q: %s", cut, dropped)
			}
			_, _, err = read(directory(t, map[string]string{"m.manifest": manifest, "b": preamble, "1.incr.aof": cut, "2.incr.aof": ""}))
			if errors.Is(err, ErrTruncated) != (n > 0) {
				t.Errorf("%q before the last file: %v", cut, err)
			}
		}
		text, want = text+wire(unit...), append(want, unit...)
	}
}

func TestDamage(t *testing.T) {
	for text, want := range map[string]string{
		preamble + wire("DEL k") + "\x00\x00":    `f": at byte 43: not a command: expected '*', got "\x00"`,
		wire("MULTI", "DEL k") + "?":             `f": at byte 35: not a command`,
		wire("MULTI", "MULTI", "EXEC"):           `f": at byte 15: not a command: nested MULTI`,
		preamble[:13]:                            `f": at byte 13, in key "k" of database 0: RDB file is truncated`,
		"*1\r\n$1\r\nab\r\n" + wire("SET k one"): "longer than its declared length",
	} {
		if _, _, err := read(filepath.Join(directory(t, map[string]string{"f": text}), "f")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}

func TestManifests(t *testing.T) {
	for text, want := range map[string]string{
		"# note\r\n\r\nseq 4 TYPE i file i startoffset 9\r\nfile b seq 2 type b": `["b" "i"]`,
		`file "a \"b\"\n\xc3\xa4" seq 1 type b` + "\nfile 'c d'\tseq 1 type i":   `["a \"b\"\nä" "c d"]`,
		"file h seq 1 type h\n":                    "no files listed",
		"file a seq 1":                             "line 1: expected file NAME",
		"file a seq x type b":                      "line 1: expected file NAME",
		"file ../a seq 1 type b":                   "line 1: the file name is a path",
		`file "a seq 1 type b`:                     "line 1: unterminated quote",
		"file a seq 1 type x":                      "line 1: the type must be",
		"file a seq 1 type b\nfile b seq 2 type b": "line 2: duplicate base file",
		"file a seq 2 type i\nfile b seq 2 type i": "line 2: the incremental files are not in seq order",
		"file a seq 1 type i\nfile a seq 2 type i": "line 2: the file is listed twice",
	} {
		names, err := parseManifest(text)
		if got := fmt.Sprintf("%q %v", names, err); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

// No file name in a manifest escapes the directory.
func FuzzManifest(f *testing.F) {
	f.Add(manifest + `file "a\x20b" seq 3 type 'i'`)
	f.Fuzz(func(t *testing.T, text string) {
		names, _ := parseManifest(text)
		for _, name := range names {
			if filepath.Dir(filepath.Join("dir", name)) != "dir" {
				t.Fatalf("%q names %q", text, name)
			}
		}
	})
}
