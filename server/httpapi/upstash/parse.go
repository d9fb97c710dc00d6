package upstash

import (
	"bytes"
	"encoding/json"
	"errors"
	"iter"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/request"
)

// maxArgs limits the arguments of a command, as on a connection.
const maxArgs = 1024 * 1024

// A bad command fails alone, because the client puts the commands of unrelated callers into one pipeline.
const (
	errEmptyCommand resp.Error = "ERR empty command"
	errArgumentType resp.Error = "ERR an argument must be a string, a number or a boolean"
)

// parse checks that body is a command or, if list is set, an array of commands. The sequence can be used once. It decodes
// one command at a time and in place, so a large body needs little more memory.
func parse(body []byte, list bool) (commands iter.Seq2[[][]byte, error], count int, err error) {
	if !utf8.Valid(body) || !json.Valid(body) {
		return nil, 0, errors.New("the body is not valid JSON")
	}
	if body = skipSpace(body); body[0] != '[' {
		return nil, 0, errors.New("the body is not a JSON array")
	}
	if !list {
		return func(yield func([][]byte, error) bool) { yield(parseCommand(body)) }, 1, nil
	}
	for command := range elements(body) {
		if count++; command[0] != '[' {
			return nil, 0, errors.New("the body is not an array of commands, which are arrays")
		}
	}
	if count == 0 {
		return nil, 0, errors.New("the body has no commands")
	}
	return func(yield func([][]byte, error) bool) {
		for command := range elements(body) {
			if !yield(parseCommand(command)) {
				return
			}
		}
	}, count, nil
}

// smallBody is the size up to which the number of arguments does not matter for memory.
const smallBody = 32 << 10

// peakArgs returns how many of the arguments in a body that parse has accepted can be in memory at once.
func peakArgs(body []byte, path string) int {
	const partArgs = 1 << 20 / len("$0\r\n\r\n") // a session runs a pipeline in parts of 1 MiB
	if body = skipSpace(body); path == pathCommand {
		n, _ := countArgs(body)
		return n
	}
	total, largest := 0, 0
	for command := range elements(body) {
		n, _ := countArgs(command)
		total, largest = total+n, max(largest, n)
	}
	if path == pathPipeline {
		return min(total, largest+partArgs)
	}
	return total
}

// countArgs returns 0 and false for a command with too many arguments, which is never parsed.
func countArgs(array []byte) (n int, ok bool) {
	for range elements(array) {
		if n++; n > maxArgs {
			return 0, false
		}
	}
	return n, true
}

func parseCommand(array []byte) (args [][]byte, err error) {
	if len(array) > smallBody {
		n, ok := countArgs(array)
		if !ok {
			return nil, resp.Error("ERR " + request.ErrMultibulkLength.Error())
		}
		args = make([][]byte, 0, n)
	}
	for v := range elements(array) {
		switch {
		case v[0] == '"':
			v = unescape(v[1 : len(v)-1])
		case v[0] == '[' || v[0] == '{' || v[0] == 'n':
			return nil, errArgumentType
		}
		args = append(args, v[:len(v):len(v)])
	}
	if len(args) == 0 {
		return nil, errEmptyCommand
	}
	return args, nil
}

func skipSpace(b []byte) []byte { return bytes.TrimLeft(b, " \t\r\n") }

// elements yields the text of each element of a valid JSON array. The caller may overwrite that text.
func elements(array []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for rest := skipSpace(array[1:]); rest[0] != ']'; {
			n := valueLen(rest)
			if !yield(rest[:n]) {
				return
			}
			if rest = skipSpace(rest[n:]); rest[0] == ',' {
				rest = skipSpace(rest[1:])
			}
		}
	}
}

// valueLen returns the length of the element with which b starts.
func valueLen(b []byte) int {
	if !strings.ContainsRune(`"[{`, rune(b[0])) {
		return bytes.IndexAny(b, ",] \t\r\n")
	}
	for i, depth := 0, 0; ; i++ {
		switch b[i] {
		case '"':
			for i++; b[i] != '"'; i++ {
				if b[i] == '\\' {
					i++
				}
			}
		case '[', '{':
			depth++
		case ']', '}':
			depth--
		}
		if depth == 0 {
			return i + 1
		}
	}
}

// unescape decodes the content of a valid JSON string in place. A lone surrogate becomes U+FFFD.
func unescape(s []byte) []byte {
	hex := func(b []byte) rune {
		n, _ := strconv.ParseUint(string(b[2:6]), 16, 16) // the string is valid
		return rune(n)
	}
	first := bytes.IndexByte(s, '\\')
	if first < 0 {
		return s
	}
	out := s[:first]
	for rest := s[first:]; len(rest) > 0; {
		switch {
		case rest[0] != '\\':
			out, rest = append(out, rest[0]), rest[1:]
		case rest[1] != 'u':
			out, rest = append(out, "\"\\/\b\f\n\r\t"[strings.IndexByte(`"\/bfnrt`, rest[1])]), rest[2:]
		default:
			r := hex(rest)
			if rest = rest[6:]; utf16.IsSurrogate(r) && bytes.HasPrefix(rest, []byte(`\u`)) {
				if pair := utf16.DecodeRune(r, hex(rest)); pair != utf8.RuneError {
					r, rest = pair, rest[6:]
				}
			}
			out = utf8.AppendRune(out, r)
		}
	}
	return out
}
