package resp

import (
	"bytes"
	"reflect"
	"testing"
)

func TestLen(t *testing.T) {
	for _, value := range []string{
		"+OK\r\n", "-ERR x\r\n", ":1\r\n", "$-1\r\n", "*-1\r\n", "_\r\n", "#t\r\n", ",1.5\r\n", "$5\r\na\r\nbc\r\n", "$0\r\n\r\n",
		"*0\r\n", "*2\r\n:1\r\n*1\r\n$1\r\na\r\n", "%2\r\n+a\r\n:1\r\n+b\r\n*1\r\n:2\r\n", "~1\r\n:1\r\n", "=5\r\ntxt:a\r\n",
	} {
		if got := Len([]byte(value + "+next\r\n")); got != len(value) {
			t.Errorf("%q: got %d, want %d", value, got, len(value))
		}
	}
}

// ParseInPlace accepts and rejects the same input as Parse.
func TestParseInPlace(t *testing.T) {
	for _, raw := range []string{
		"$3\r\nabc\r\n", "$0\r\n\r\n", "$-1\r\n", "_\r\n", "+OK\r\n", "-ERR x\r\n", ":1\r\n", "*1\r\n$1\r\na\r\n",
		"", "\r\n", "$", "$\r\n", "$-2\r\n", "$3\r\nab\r\n", "$1\r\nabc", "$1\r\na\r\n+more\r\n", "*********",
	} {
		want, fault := Parse([]byte(raw))
		got, err := ParseInPlace([]byte(raw))
		if !reflect.DeepEqual(got, want) || (err == nil) != (fault == nil) {
			t.Errorf("%q: got %v, %v, want %v, %v", raw, got, err, want, fault)
		}
	}
	b := []byte("$3\r\nabc\r\n")
	if v, _ := ParseInPlace(b); !bytes.Equal(v.Str, b[4:7]) || &v.Str[0] != &b[4] {
		t.Error("a bulk string was copied")
	}
}
