package spec

import "sync"

// A prefix is a command that executes the command following its own arguments, as in RAFT.ONCE
// session seq INCR n.

// prefixed caches the results of Prefixed, because statistics identify a declaration by its
// address.
var prefixed sync.Map // [2]*Command -> *Command

// Prefixed returns the declaration for inner called through prefix. It has inner's name, flags and
// keys, but is always a write and never blocks. Argument lists used with it include the prefix.
func Prefixed(prefix, inner *Command) *Command {
	key := [2]*Command{prefix, inner}
	if c, ok := prefixed.Load(key); ok {
		return c.(*Command)
	}
	c := *inner
	c.Prefix, c.Inner, c.Kind, c.Flags = prefix, inner, Write, inner.Flags&^Blocking
	c.AlwaysModifies = false // the key is not the first argument, and the prefix may skip the command
	if c.Arity = Arity(inner); c.Arity < 0 {
		c.Arity -= prefix.Words
	} else {
		c.Arity += prefix.Words
	}
	first, _ := prefixed.LoadOrStore(key, &c)
	return first.(*Command)
}

// Bare returns the command without its prefixes, and the number of words they occupy.
func (c *Command) Bare() (bare *Command, skip int) {
	for ; c.Inner != nil; c = c.Inner {
		skip += c.Prefix.Words
	}
	return c, skip
}

// prefixedKeys implements Keys for a command wrapped in prefixes such as RAFT.ONCE.
func prefixedKeys(dst []KeyPos, c *Command, args [][]byte) ([]KeyPos, bool) {
	bare, skip := c.Bare()
	start := len(dst)
	dst, ok := bareKeys(dst, bare, args[skip:])
	for i := start; i < len(dst); i++ {
		dst[i].Pos += skip
	}
	return dst, ok
}
