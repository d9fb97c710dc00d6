//go:build nightly

package compat

import (
	"bytes"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/support/realredis"
)

// TestFindsDifferences injects wrong replies. Each must be detected and reduced to a short script.
func TestFindsDifferences(t *testing.T) {
	tests := []struct {
		name, command, reply, with string   // ^ anchors at the start of the reply
		only                       string   // group or command to generate
		want                       []string // the commands of the shortest script; shrinking may leave one more
	}{
		{"a number", "STRLEN", ":1\r\n", ":2\r\n", "string", []string{"1 byte", "STRLEN"}},
		{"a missing write", "APPEND", ":", ":1", "string", []string{"APPEND"}},
		{"a kind", "HGETALL", "%", "*", "hash", []string{"HGETALL"}},
		{"an order's member", "KEYS", "$2\r\nh0\r\n", "$2\r\nh7\r\n", "hash", []string{"h0", "KEYS"}},
		{"in a transaction", "EXEC", ":0\r\n", ":7\r\n", "hexists", []string{"MULTI", "1", "EXEC"}},
		{"a transaction that is not to run", "EXEC", "^*-1\r\n", "^*0\r\n", "string", []string{"WATCH", "changes", "MULTI", "EXEC"}},
		{"an entry's id", "XRANGE", "$3\r\n1-1\r\n", "$3\r\n1-2\r\n", "stream", []string{"XADD", "XRANGE"}},
		{"a form", "OBJECT", "$8\r\nskiplist\r\n", "$8\r\nlistpack\r\n", "sorted-set", []string{"a long member", "OBJECT"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r, err := newRig(redis72)
			realredis.Must(t, err)
			defer r.close()
			r.distort = func(args [][]byte, reply []byte) []byte {
				if strings.EqualFold(string(args[0]), tt.command) {
					return bytes.Replace(append([]byte("^"), reply...), []byte(tt.reply), []byte(tt.with), 1)[1:]
				}
				return reply
			}
			var out bytes.Buffer
			result, err := r.run(Options{Commands: 100_000, Seed: 2, Only: tt.only, MaxDiffs: 1, Out: &out})
			if err != nil {
				t.Fatal(err)
			}
			lines := commandLines(out.String())
			if len(result.Differing) == 0 || len(lines) < len(tt.want) || len(lines) > len(tt.want)+1 {
				t.Fatalf("found %v, shown as\n%s", result.Differing, out.Bytes())
			}
			if last := strings.ToUpper(lines[len(lines)-1]); !strings.Contains(last, tt.command) {
				t.Errorf("the last command is %q", last)
			}
		})
	}
}

// commandLines are the commands of a printed script.
func commandLines(script string) (lines []string) {
	for block := range strings.SplitSeq(script, "\n\n") {
		if line, _, _ := strings.Cut(block, "\n"); line != "" && line[0] != '#' {
			lines = append(lines, line)
		}
	}
	return lines
}
