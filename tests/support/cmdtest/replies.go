package cmdtest

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// SameReply reports whether two replies match, allowing for small differences in times, and for the
// order of keys.
func SameReply(args []string, got, want []byte) bool {
	if bytes.Equal(got, want) {
		return true
	}
	switch strings.ToUpper(args[0]) {
	case "TTL", "EXPIRETIME":
		return Near(got, want, 2)
	case "PTTL", "PEXPIRETIME":
		return Near(got, want, 3000)
	case "OBJECT":
		return len(args) > 1 && strings.EqualFold(args[1], "IDLETIME") && Near(got, want, 2)
	case "KEYS":
		return slices.Equal(SortedLines(got), SortedLines(want))
	case "MEMORY":
		// Redis counts expired keys until it removes them.
		return want[0] == ':' && (got[0] == ':' || string(got) == "$-1\r\n" || string(got) == "_\r\n")
	case "RANDOMKEY":
		return got[0] == '$' && want[0] == '$' && (string(got) == "$-1\r\n") == (string(want) == "$-1\r\n")
	}
	return false
}

// Near reports whether two replies are integers, not negative, that differ by at most within.
func Near(got, want []byte, within int64) bool {
	if got[0] != ':' || want[0] != ':' {
		return false
	}
	a, _ := strconv.ParseInt(strings.TrimSpace(string(got[1:])), 10, 64)
	b, _ := strconv.ParseInt(strings.TrimSpace(string(want[1:])), 10, 64)
	return a >= 0 && b >= 0 && a-b <= within && b-a <= within
}

// SortedLines returns the lines of a reply in order, for comparing replies whose order is unspecified.
func SortedLines(b []byte) []string {
	lines := strings.Split(string(b), "\r\n")
	slices.Sort(lines)
	return lines
}

// ParseReply reads a RESP2 reply as strings, numbers and slices.
func ParseReply(t *testing.T, b []byte) (v any, rest []byte) {
	t.Helper()
	line, rest, _ := bytes.Cut(b, []byte("\r\n"))
	n, _ := strconv.Atoi(string(line[1:]))
	switch line[0] {
	case '*':
		list := make([]any, n)
		for i := range list {
			list[i], rest = ParseReply(t, rest)
		}
		return list, rest
	case '$':
		return string(rest[:n]), rest[n+2:]
	case ':':
		return n, rest
	}
	return string(line[1:]), rest
}
