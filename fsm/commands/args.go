package commands

import (
	"bytes"
	"math"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
)

// is reports whether arg equals word, ignoring case. word must be in upper case. Like Redis, which
// compares C strings, it ignores everything from the first NUL in arg.
func is(arg []byte, word string) bool {
	for i := range len(word) {
		if i >= len(arg) || upper(arg[i]) != word[i] {
			return false
		}
	}
	return len(arg) == len(word) || arg[len(word)] == 0
}

// cutNUL truncates arg at the first NUL, as C does.
func cutNUL(arg []byte) []byte {
	arg, _, _ = bytes.Cut(arg, []byte{0})
	return arg
}

func upper(c byte) byte {
	if 'a' <= c && c <= 'z' {
		return c - 'a' + 'A'
	}
	return c
}

func parseInt(arg []byte) (int64, error) {
	n, ok := decimal.ParseInt(arg)
	if !ok {
		return 0, resp.ErrNotInteger
	}
	return n, nil
}

// parseIntMin parses an integer that is at least lo. For any other input it returns errInvalid.
func parseIntMin(arg []byte, lo int64, errInvalid resp.Error) (int64, error) {
	n, ok := decimal.ParseInt(arg)
	if !ok || n < lo {
		return 0, errInvalid
	}
	return n, nil
}

// parseDB parses the database index of COPY and MOVE.
func parseDB(arg []byte) (int, error) {
	n, err := parseInt(arg)
	switch {
	case err != nil:
		return 0, err
	case n < math.MinInt32 || n > math.MaxInt32:
		return 0, resp.ErrIntRange
	case n < 0 || n >= keyspace.Databases:
		return 0, resp.ErrDBRange
	}
	return int(n), nil
}

// writeBool writes the integer reply 1 or 0.
func writeBool(w *resp.Writer, yes bool) {
	if yes {
		w.Int(1)
	} else {
		w.Int(0)
	}
}
