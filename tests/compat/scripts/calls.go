package scripts

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/tests/support/gen"
)

// leftOut lists the commands that programs do not call, because their replies depend on randomness,
// the clock, or hash table order. PFCOUNT caches its result, and Valkey rejects some uses of
// BITCOUNT, BITPOS, LSET and LREM. Package compat covers all of these commands.
var leftOut = strings.Fields(`randomkey srandmember hrandfield zrandmember spop scan hscan sscan zscan keys sunion sinter sdiff
	ttl pttl expiretime pexpiretime object|idletime object|freq object|refcount object|encoding memory|usage dbsize
	dump restore restore-asking migrate xpending xinfo|stream xinfo|consumers xinfo|groups xautoclaim xclaim
	debug pfcount bitcount bitpos lset lrem pfdebug pfselftest object|help memory|help xinfo|help xgroup|help script|help function|help
	eval evalsha eval_ro evalsha_ro fcall fcall_ro`)

// newCommands returns a generator of the commands that programs call.
func (p *pair) newCommands(seed uint64) *gen.Generator {
	g := gen.New(seed, p.specs, func(command, token string) bool {
		return !slices.Contains(leftOut, command) && (command != "xadd" || token != "*") && p.has(command, token)
	})
	g.Now = time.Now().UnixMilli()
	return g
}

// call returns a Redis call, some of whose arguments are Lua values.
func (m *generator) call() string {
	_, args := m.commands.Command()
	for unsuitable(args) {
		_, args = m.commands.Command()
	}
	words := make([]string, len(args))
	timed := strings.Contains(strings.ToLower(string(args[0])), "ex") || strings.EqualFold(string(args[0]), "set") // the key could expire immediately
	for i, a := range args {
		words[i] = literal(a)
		if i > 1 && !timed && m.chance(12) {
			words[i] = m.simple()
		}
	}
	return m.pick("redis.pcall(", "pcall(redis.call, ", "pcall(redis.call, ") + strings.Join(words, ", ") + ")"
}

// unsuitable reports whether a command would reveal the time, block, write half a gigabyte, or
// exceed Lua's argument limit. Redis rejects blocking before it validates the rest of a command,
// and Valkey has its own errors for a read from +. A numeric SORT fails in Redis if a script's
// arithmetic has left errno set.
func unsuitable(args [][]byte) bool {
	name := strings.ToLower(string(args[0]))
	if strings.HasPrefix(name, "sort") && !slices.ContainsFunc(args, func(a []byte) bool { return strings.EqualFold(string(a), "alpha") }) {
		return true
	}
	return len(args) > 60 || slices.ContainsFunc(args[1:], func(a []byte) bool {
		switch word := strings.ToLower(string(a)); word {
		case "*":
			return name == "xadd"
		case "+":
			return strings.HasPrefix(name, "xread")
		default:
			return word == "block" || len(word) == 9 && word >= "500000000" && word <= "999999999"
		}
	})
}

// literal quotes s as a Lua string.
func literal(s []byte) string {
	var b strings.Builder
	b.WriteByte('"')
	for _, c := range s {
		switch {
		case c == '"' || c == '\\':
			b.WriteByte('\\')
			b.WriteByte(c)
		case c < ' ' || c > '~':
			fmt.Fprintf(&b, "\\%03d", c)
		default:
			b.WriteByte(c)
		}
	}
	b.WriteByte('"')
	return b.String()
}
