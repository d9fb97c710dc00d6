//go:build integration && nightly

package memory

import (
	"fmt"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestNodeExitsWhateverTheData(t *testing.T) {
	repeat := func(scripts, calls int, args string) func(*testing.T, *proc.Node) {
		return func(t *testing.T, n *proc.Node) {
			client := newLoad(t, n).client
			for i := range scripts {
				script := fmt.Sprintf("for i = %d, %d do redis.call(%s) end return 1", i*calls+1, (i+1)*calls, args)
				proc.Must(t, client.Eval(t.Context(), script, nil).Err())
			}
		}
	}
	for name, fill := range map[string]func(*testing.T, *proc.Node){
		"one script":     repeat(1, 300, "'SETRANGE', i, 500000, 'x'"),
		"one sorted set": repeat(30, 10000, "'ZADD', 'k', i, string.rep('x', 200) .. i"),
		"deadlines":      repeat(30, 10000, "'SET', string.rep('x', 200) .. i, 1, 'EX', 100000"),
		"JSON":           repeat(30, 1000, "'JSON.SET', i, '$', '[' .. string.rep('[1],', 800) .. '1]'"),
		"one member": func(t *testing.T, n *proc.Node) {
			proc.Must(t, newLoad(t, n).client.HSet(t.Context(), "k", "f", make([]byte, 100*mib)).Err())
		},
		"long log": func(t *testing.T, n *proc.Node) { coldData{newLoad(t, n), t, 140 * mib / 4096, 4096}.write(0) },
	} {
		t.Run(name+" in the log", oversized{fill: fill}.run)
		t.Run(name+" in a snapshot", oversized{fill: fill, snapshot: true}.run)
		t.Run(name+" from the leader", oversized{fill: fill, join: true}.run)
	}
}
