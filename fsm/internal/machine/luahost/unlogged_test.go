package luahost

import (
	"strconv"
	"testing"

	"github.com/raftkv/raftkv/fsm/script"
)

func TestUnloggedIsBounded(t *testing.T) {
	for _, size := range []int{1, 10_000, script.MaxSource} {
		var u Unlogged
		var k script.Registry
		text := make([]byte, size)
		for i := range 3 * maxUnlogged {
			name := strconv.Itoa(i)
			u.Add(k, &script.Script{Name: name, Text: text})
			if _, ok := u.Find(k, []byte(name)); !ok {
				t.Fatalf("size %d: script %d is missing", size, i)
			}
			if n := len(u.sources); n > maxUnlogged || n*size > maxUnloggedBytes {
				t.Fatalf("size %d: got %d scripts, which exceeds a limit", size, n)
			}
		}
	}
}
