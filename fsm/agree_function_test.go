package fsm

import (
	"fmt"
	"strings"

	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/resp/spec"
)

// function fills in names and code for a function command, from a small pool so that commands
// collide.
func (g *generator) function(c *spec.Command, args [][]byte) {
	switch name := fmt.Sprint("lib", g.IntN(3)); c.Name {
	case "FCALL", "FCALL_RO":
		args[1] = fmt.Appendf(nil, "f%d", g.IntN(5))
	case "LOAD":
		args[len(args)-1] = []byte(g.library(name))
	case "RESTORE":
		args[2] = rdb.AppendFunctions(nil, [][]byte{[]byte(g.library(name)), []byte(g.library("other"))})
	case "DELETE":
		args[2] = []byte(name)
	}
}

// library generates a library of random functions. One modifies a library variable, which must not
// persist.
func (g *generator) library(name string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "#!lua name=%s\nlocal count = 0\n", name)
	for range 1 + g.IntN(3) {
		flags := []string{"", "'no-writes'", "'allow-oom'"}[g.IntN(3)]
		fmt.Fprintf(&b, "redis.register_function{function_name = 'f%d', flags = {%s}, callback = function(keys, args)\n", g.IntN(5), flags)
		b.WriteString([]string{
			"count = count + 1 return redis.call('SET', 'count', count)",
			"return {keys, args, redis.call('TIME')}",
			"redis.call('INCR', 'k1') return string.rep('x', 2^29)", // exceeds the memory limit
			g.script(),
		}[min(3, g.IntN(20))])
		b.WriteString("\nend}\n")
	}
	return b.String()
}
