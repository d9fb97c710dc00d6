// Package textfile reads text files as editors, Windows and people write them: with a
// byte-order mark, in UTF-16, with other line endings. Every file that a user writes for
// the program is read here. The package does not know what the text means.
package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/raftkv/raftkv/cluster/sys/uring"
)

// Read reads a file and decodes it with Decode. Its errors are the system's, without the
// path: the caller adds that.
func Read(path string) ([]byte, error) {
	data, err := uring.Isolated(func() ([]byte, error) { return os.ReadFile(path) })
	var onPath *fs.PathError
	if errors.As(err, &onPath) {
		return nil, onPath.Err
	}
	return Decode(data), err
}

// The byte-order marks.
var (
	mark8  = []byte("\xef\xbb\xbf")
	mark16 = map[string]binary.ByteOrder{"\xff\xfe": binary.LittleEndian, "\xfe\xff": binary.BigEndian}
)

// Decode converts text to UTF-8 with line feeds. It removes byte-order marks everywhere,
// not only at the start, because a file may be made of several others. Data that is neither
// UTF-8 nor UTF-16 stays as it is.
func Decode(data []byte) []byte {
	if order := wide(data); order != nil {
		units := make([]uint16, len(data)/2)
		for i := range units {
			units[i] = order.Uint16(data[2*i:])
		}
		data = []byte(string(utf16.Decode(units)))
	}
	data = bytes.ReplaceAll(data, mark8, nil)
	data = bytes.ReplaceAll(data, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(data, []byte("\r"), []byte("\n"))
}

// wide returns the byte order of UTF-16 text, and nil for other text. Without a mark it
// looks at the first character. That is always ASCII in the files that the program reads,
// so one of its two bytes is zero.
func wide(data []byte) binary.ByteOrder {
	if len(data) < 2 || len(data)%2 != 0 {
		return nil
	}
	if order, ok := mark16[string(data[:2])]; ok {
		return order
	}
	switch {
	case data[0] != 0 && data[1] == 0:
		return binary.LittleEndian
	case data[0] == 0 && data[1] != 0:
		return binary.BigEndian
	}
	return nil
}

// unseen are characters that look like a space, or are invisible.
var unseen = map[rune]string{
	'\u00a0': "a no-break space", '\u202f': "a no-break space", '\u3000': "a wide space", '\u200b': "an invisible space",
	'\u200c': "an invisible character", '\u200d': "an invisible character", '\u2060': "an invisible character", 0: "a zero byte",
	'\ufffd': "a character that is not valid UTF-8",
}

// Stray finds the first character that breaks a parser but that nobody sees, or that is not
// valid UTF-8. It returns the character's line and description, or "" if there is none. plain
// is the text with spaces in place of all such characters.
func Stray(text []byte) (line int, what string, plain []byte) {
	at := 1
	for _, r := range string(text) { // invalid UTF-8 appears as U+FFFD
		name := unseen[r]
		if name != "" && what == "" {
			line, what = at, fmt.Sprintf("%s (U+%04X)", name, r)
		}
		if name != "" {
			r = ' '
		}
		if r == '\n' {
			at++
		}
		plain = utf8.AppendRune(plain, r)
	}
	return line, what, plain
}
