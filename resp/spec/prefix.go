package spec

import "sync"

// A prefix is a command that runs another one, which follows its own arguments:
// RAFT.ONCE session seq INCR n.

// prefixed has what Prefixed has returned. Counters know a declaration by its address.
var prefixed sync.Map // [2]*Command to *Command

// Prefixed returns the declaration of a call of inner behind a prefix. It has inner's name, flags
// and keys, so it is treated like inner. But it always writes, and never waits. Functions that take
// a call's arguments take them with the prefix.
func Prefixed(prefix, inner *Command) *Command {
	key := [2]*Command{prefix, inner}
	if c, ok := prefixed.Load(key); ok {
		return c.(*Command)
	}
	c := *inner
	c.Prefix, c.Inner, c.Kind, c.Flags = prefix, inner, Write, inner.Flags&^Blocking
	if c.Arity = Arity(inner); c.Arity < 0 {
		c.Arity -= prefix.Words
	} else {
		c.Arity += prefix.Words
	}
	first, _ := prefixed.LoadOrStore(key, &c)
	return first.(*Command)
}

// Bare returns the command without its prefixes, and how many words these take.
func (c *Command) Bare() (bare *Command, skip int) {
	for ; c.Inner != nil; c = c.Inner {
		skip += c.Prefix.Words
	}
	return c, skip
}

// prefixedKeys is Keys for a call with a prefix.
func prefixedKeys(dst []KeyPos, c *Command, args [][]byte) ([]KeyPos, bool) {
	bare, skip := c.Bare()
	start := len(dst)
	dst, ok := Keys(dst, bare, args[skip:])
	for i := start; i < len(dst); i++ {
		dst[i].Pos += skip
	}
	return dst, ok
}
