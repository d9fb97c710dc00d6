package textfile

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"path/filepath"
	"testing"
	"unicode/utf16"
)

// in16 encodes text as UTF-16.
func in16(text string, order binary.AppendByteOrder) string {
	var out []byte
	for _, u := range utf16.Encode([]rune(text)) {
		out = order.AppendUint16(out, u)
	}
	return string(out)
}

func TestDecode(t *testing.T) {
	const want = "node-id: n\nrequirepass: grün€😀\n"
	const windows = "node-id: n\r\nrequirepass: grün€😀\r\n"
	for name, data := range map[string]string{
		"as it is": want, "CRLF": windows, "CR": "node-id: n\rrequirepass: grün€😀\r", "mark": "\ufeff" + windows,
		"UTF-16LE": in16("\ufeff"+windows, binary.LittleEndian), "UTF-16BE": in16("\ufeff"+windows, binary.BigEndian),
		"UTF-16LE without a mark": in16(windows, binary.LittleEndian), "UTF-16BE without a mark": in16(want, binary.BigEndian),
		"put together": "\ufeffnode-id: n\r\n\ufeffrequirepass: grün€😀\n",
	} {
		if got := string(Decode([]byte(data))); got != want {
			t.Errorf("%s: %q", name, got)
		}
	}
	for _, same := range []string{"", "a", "ab", "caf\xe9 \n", "\x00\x00"} {
		if got := string(Decode([]byte(same))); got != same {
			t.Errorf("%q became %q", same, got)
		}
	}
}

func TestFindInvisible(t *testing.T) {
	for text, want := range map[string]struct {
		line int
		what string
	}{
		"a: b\n": {}, "a: grün\n": {}, "a: b\nc:\u00a0d\n": {2, "a no-break space (U+00A0)"},
		"a\u200b: b": {1, "an invisible space (U+200B)"}, "\n\na: caf\xe9": {3, "a character that is not valid UTF-8 (U+FFFD)"},
	} {
		line, what, plain := FindInvisible([]byte(text))
		if line != want.line || what != want.what || want.what == "" && string(plain) != text {
			t.Errorf("%q: line %d, %q, plainly %q", text, line, what, plain)
		}
	}
}

func TestInvisibleBecomesSpace(t *testing.T) {
	if _, _, plain := FindInvisible([]byte("a:\u00a0b\u200b\xff")); string(plain) != "a: b  " {
		t.Errorf("%q", plain)
	}
}

func TestReadNamesNoPath(t *testing.T) {
	if _, err := Read(filepath.Join(t.TempDir(), "x")); !errors.Is(err, fs.ErrNotExist) || err.Error() != "no such file or directory" {
		t.Error(err)
	}
}
