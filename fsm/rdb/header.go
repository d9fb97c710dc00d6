package rdb

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"unicode"
	"unicode/utf8"
)

// A file header is a magic string followed by version digits, headerSize bytes in total.
const (
	magicRedis  = "REDIS"
	magicValkey = "VALKEY"
	headerSize  = 9
)

func parseHeader(b []byte) (version int, ok bool) {
	if len(b) < headerSize {
		return 0, false
	}
	digits, redis := bytes.CutPrefix(b[:headerSize], []byte(magicRedis))
	digits, valkey := bytes.CutPrefix(digits, []byte(magicValkey))
	n, err := strconv.ParseUint(string(digits), 10, 16)
	return int(n), err == nil && n > 0 && (redis || valkey && n >= versionValkey9)
}

func appendHeader(dst []byte, version int) []byte {
	if version >= versionValkey9 {
		return fmt.Appendf(dst, "%s%03d", magicValkey, version)
	}
	return fmt.Appendf(dst, "%s%04d", magicRedis, version)
}

func (r *Reader) header() error {
	b, err := r.s.in.Peek(headerSize)
	version, ok := parseHeader(b)
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return err
	case !ok:
		b, _ = r.s.in.Peek(r.s.in.Buffered())
		return fmt.Errorf("%w: %s", ErrNotRDB, describeFile(b))
	}
	r.version = version
	r.s.skip(headerSize)
	return nil
}

// lookalikes lists the signatures of files that users mistake for RDB files.
var lookalikes = []struct{ start, what string }{
	{"\x1f\x8b", "it is compressed; unpack it with gunzip"},
	{"PK\x03\x04", "it is an archive; unpack it with unzip"},
	{"\xfd7zXZ\x00", "it is compressed; unpack it with unxz"},
	{"\x28\xb5\x2f\xfd", "it is compressed; unpack it with unzstd"},
	{"\x04\x22\x4d\x18", "it is compressed; unpack it with unlz4"},
	{"BZh", "it is compressed; unpack it with bunzip2"},
	{"*", "it looks like an append-only file"},
	{"#TS:", "it looks like an append-only file"},
	{"file ", "it is the manifest of an append-only directory"},
}

// describeFile guesses the type of a file that starts with b.
func describeFile(b []byte) string {
	const tarMark, shown = 257, 40
	for _, m := range lookalikes {
		if bytes.HasPrefix(b, []byte(m.start)) {
			return m.what
		}
	}
	start := b[:min(len(b), shown)]
	switch {
	case len(b) == 0:
		return "it is empty"
	case len(b) > tarMark && bytes.HasPrefix(b[tarMark:], []byte("ustar")):
		return "it is an archive; unpack it with tar"
	case len(b) < headerSize:
		return fmt.Sprintf("it contains only %q", b)
	case !bytes.ContainsFunc(start, func(c rune) bool { return c == utf8.RuneError || !unicode.IsPrint(c) && !unicode.IsSpace(c) }):
		return "it is text" // do not show it: a config file may contain a password
	}
	return fmt.Sprintf("it begins with %q", b[:headerSize])
}
