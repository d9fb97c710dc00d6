package conn

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/resp/request"
)

func parseFirst(t *testing.T, raw string) [][]byte {
	t.Helper()
	frames, err := request.NewReader(strings.NewReader(raw)).Next(request.Limits{MaxBulk: 1 << 20, MaxCommand: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	args, err := new(Reader).Parse(frames[0])
	if err != nil {
		t.Fatal(err)
	}
	return args
}

// Appending to one argument must not overwrite the next.
func TestParseClipsArguments(t *testing.T) {
	args := parseFirst(t, "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\nb\r\n")
	_ = append(args[1], "overwritten"...)
	if got := string(args[2]); got != "b" {
		t.Errorf("got %q, want %q", got, "b")
	}
}
