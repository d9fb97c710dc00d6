// Package textfile reads user-written text files, tolerating byte-order marks, UTF-16 and any line
// endings. It does not interpret the text.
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

// Read reads a file and decodes it with Decode. Its errors omit the path, which the caller adds.
func Read(path string) ([]byte, error) {
	data, err := uring.Isolated(func() ([]byte, error) { return os.ReadFile(path) })
	if onPath, ok := errors.AsType[*fs.PathError](err); ok {
		return nil, onPath.Err
	}
	return Decode(data), err
}

// Byte-order marks.
var (
	bomUTF8  = []byte("\xef\xbb\xbf")
	bomUTF16 = map[string]binary.ByteOrder{"\xff\xfe": binary.LittleEndian, "\xfe\xff": binary.BigEndian}
)

// Decode converts text to UTF-8 with LF line endings. It removes byte-order marks anywhere in the
// data, because files may have been concatenated. Other encodings are not converted.
func Decode(data []byte) []byte {
	if order := utf16Order(data); order != nil {
		units := make([]uint16, len(data)/2)
		for i := range units {
			units[i] = order.Uint16(data[2*i:])
		}
		data = []byte(string(utf16.Decode(units)))
	}
	data = bytes.ReplaceAll(data, bomUTF8, nil)
	data = bytes.ReplaceAll(data, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(data, []byte("\r"), []byte("\n"))
}

// utf16Order returns the byte order of UTF-16 data, or nil for other data. Without a byte-order
// mark it relies on the first character being ASCII, so that one of its two bytes is zero.
func utf16Order(data []byte) binary.ByteOrder {
	if len(data) < 2 || len(data)%2 != 0 {
		return nil
	}
	if order, ok := bomUTF16[string(data[:2])]; ok {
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

// invisible describes the characters that are invisible or look like a space.
var invisible = map[rune]string{
	'\u00a0': "a no-break space", '\u202f': "a no-break space", '\u3000': "a wide space", '\u200b': "an invisible space",
	'\u200c': "an invisible character", '\u200d': "an invisible character", '\u2060': "an invisible character", 0: "a zero byte",
	'\ufffd': "a character that is not valid UTF-8",
}

// FindInvisible returns the line number and a description of the first invisible or invalid
// character in text. The description is empty if there is none. plain is a copy of text with all
// such characters replaced by spaces.
func FindInvisible(text []byte) (line int, what string, plain []byte) {
	at := 1
	for _, r := range string(text) { // invalid UTF-8 appears as U+FFFD
		name := invisible[r]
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
