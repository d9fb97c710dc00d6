package fsm

import (
	"crypto/sha1"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/raftkv/raftkv/resp/spec"
)

// known lists scripts that the generator sends repeatedly, by source and by hash.
var known = []string{
	"return redis.call('incr', KEYS[1] or 'k1')",
	"local t = redis.call('time') return redis.call('zadd', 'sorted-set1', t[1], t[2])",
	"#!lua flags=no-writes\nreturn redis.call('keys', '*')",
	"#!lua\nfor i = 1, 20 do redis.call('rpush', 'list' .. i % 3, i, math.random(100)) end",
	"redis.call('del', 'k1') redis.call('set', 'k2', 'gone') return string.rep('x', 2^29)", // exceeds the memory limit
	"redis.call('select', 1) redis.call('publish', 'c', 'm') return redis.call('flushdb')",
}

// scripted generates the first argument of a scripting command: a script or a hash.
func (g *generator) scripted(c *spec.Command) []byte {
	text := known[g.IntN(len(known))]
	if g.IntN(3) > 0 && !strings.HasPrefix(c.Name, "EVALSHA") && c.Name != "EXISTS" {
		text = g.script()
	}
	if strings.HasPrefix(c.Name, "EVALSHA") || c.Name == "EXISTS" {
		sum := sha1.Sum([]byte(text))
		text = hex.EncodeToString(sum[:])
	}
	return []byte(text)
}

// script makes a script that runs some random commands and returns their replies.
func (g *generator) script() string {
	var b strings.Builder
	b.WriteString("local r = {}\n")
	if g.IntN(4) == 0 {
		b.WriteString("redis.setresp(3)\n")
	}
	for range 1 + g.IntN(4) {
		cmd := g.command()
		for i, arg := range cmd.Args {
			cmd.Args[i] = []byte(quoteLua(arg))
		}
		var words []string
		for _, arg := range cmd.Args {
			words = append(words, string(arg))
		}
		fmt.Fprintf(&b, "r[#r + 1] = redis.%s(%s)\n", []string{"call", "pcall", "pcall"}[g.IntN(3)], strings.Join(words, ", "))
	}
	if b.Len()%2 == 0 { // store the replies in half of the scripts, so that a differing reply makes the states differ
		b.WriteString("redis.pcall('append', 'seen', redis.sha1hex(cmsgpack.pack(r)):sub(1, 4))\n")
	}
	b.WriteString("return r")
	return b.String()
}

// quoteLua formats text as a Lua string literal.
func quoteLua(text []byte) string {
	if len(text) > 1000 {
		return fmt.Sprintf("string.rep('%s', %d)", fmt.Sprintf(`\%03d`, text[0]), len(text))
	}
	var b strings.Builder
	b.WriteByte('"')
	for _, c := range text {
		fmt.Fprintf(&b, `\%03d`, c)
	}
	b.WriteByte('"')
	return b.String()
}
