package spec

import (
	"math"
	"slices"
)

// KeyPos is the position of a key in a command line, where the name is 0, and how the command uses
// the key.
type KeyPos struct {
	Pos   int
	Flags KeyFlags
}

// Keys appends the key positions of one call of c to dst. args starts with the command name,
// followed by the subcommand name if any. Keys does not check the arity, and does not allocate if
// dst has enough capacity.
//
// It returns false for what Redis calls "Invalid arguments": a bad key count, missing keys, or keys
// that the specifications cannot locate. A command with NoMandatoryKeys returns true instead.
// Source: redis/src/db.c:getKeysUsingKeySpecs, getKeysSubcommandImpl (7.0).
func Keys(dst []KeyPos, c *Command, args [][]byte) ([]KeyPos, bool) {
	if c.Inner != nil {
		return prefixedKeys(dst, c, args)
	}
	return bareKeys(dst, c, args)
}

// longSpan is the number of arguments beyond which Keys allocates at once. Appending a million keys one by one would
// allocate five times their size.
const longSpan = 64

// bareKeys implements Keys for a command without prefixes. Recursion would make dst escape to the heap.
func bareKeys(dst []KeyPos, c *Command, args [][]byte) ([]KeyPos, bool) {
	start := len(dst)
	for i := range c.Keys {
		k := &c.Keys[i]
		if k.Flags&NotKey != 0 {
			continue
		}
		if (k.Unknown || k.Keyword != "") && c.CallKeys != nil {
			if keys := c.CallKeys(args); len(keys) > 0 {
				return append(dst[:start], keys...), true
			}
		}
		r, ok := k.find(args)
		if !ok || k.Flags&Incomplete != 0 {
			return dst[:start], c.Flags&NoMandatoryKeys != 0
		}
		flags := k.Flags
		if flags&VariableFlags != 0 && c.CallFlags != nil {
			flags = c.CallFlags(args)
		}
		if r.last-r.first > longSpan {
			dst = slices.Grow(dst, (r.last-r.first)/r.step+1)
		}
		for pos := r.first; pos <= r.last; pos += r.step {
			dst = append(dst, KeyPos{Pos: pos, Flags: flags})
		}
	}
	return dst, len(dst) > start || !c.HasKeys() || c.Flags&NoMandatoryKeys != 0
}

// ReadsSourceKey reports whether the command has a key that it only reads. The size of what such a
// write stores depends on that key's value.
func (c *Command) ReadsSourceKey() bool {
	for i := range c.Keys {
		if c.Keys[i].Flags&RO != 0 {
			return true
		}
	}
	return false
}

// HasKeys reports whether the command can take keys.
func (c *Command) HasKeys() bool {
	for i := range c.Keys {
		if c.Keys[i].Flags&NotKey == 0 {
			return true
		}
	}
	return false
}

// FirstKey returns the first key of a call, which determines its slot, or false if there is none.
// It allocates only if CallKeys does.
func FirstKey(c *Command, args [][]byte) ([]byte, bool) {
	c, skip := c.Bare()
	args = args[skip:]
	for i := range c.Keys {
		if c.Keys[i].Flags&NotKey != 0 {
			continue
		}
		if c.Keys[i].Keyword != "" && c.CallKeys != nil {
			if keys := c.CallKeys(args); len(keys) > 0 {
				return args[keys[0].Pos], true
			}
		}
		if r, ok := c.Keys[i].find(args); ok && r.first <= r.last {
			return args[r.first], true
		}
	}
	return nil, false
}

// span is a range of key positions. It is empty if last < first.
type span struct{ first, last, step int }

var noKeys = span{first: 1, last: 0, step: 1}

// find returns the positions of the specification's keys, all within args.
func (k *KeySpec) find(args [][]byte) (span, bool) {
	if k.Unknown {
		return noKeys, false
	}
	first := k.Index
	if k.Keyword != "" {
		if first = k.afterKeyword(args); first == 0 {
			return noKeys, true // an absent keyword is not an error
		}
	}
	r := span{first: first, step: max(k.Step, 1)}
	switch {
	case k.KeyCount:
		n, ok := keyCount(args, first+k.CountAt)
		if !ok {
			return noKeys, false
		}
		r.first = first + k.FirstKey
		if n == 0 {
			return noKeys, true
		}
		if n > len(args)-r.first {
			return noKeys, false
		}
		r.last = r.first + (n-1)*r.step
	case k.Last >= 0:
		r.last = first + k.Last
	case k.Limit > 1:
		r.last = first + (len(args)-first)/k.Limit + k.Last
	default:
		r.last = len(args) + k.Last
	}
	if r.first >= len(args) || r.last >= len(args) || r.last < r.first {
		return noKeys, false
	}
	return r, true
}

// afterKeyword returns the position after the keyword, or 0 if it is absent. A negative StartFrom
// searches backward from the end.
func (k *KeySpec) afterKeyword(args [][]byte) int {
	if k.StartFrom >= 0 {
		for i := max(k.StartFrom, 1); i < len(args)-1; i++ {
			if foldEqual(args[i], k.Keyword) {
				return i + 1
			}
		}
		return 0
	}
	for i := len(args) + k.StartFrom; i > 1; i-- {
		if foldEqual(args[i], k.Keyword) {
			return i + 1
		}
	}
	return 0
}

// keyCount parses the key count at args[at].
func keyCount(args [][]byte, at int) (int, bool) {
	if at >= len(args) || len(args[at]) == 0 || len(args[at]) > 10 {
		return 0, false
	}
	n := 0
	for _, c := range args[at] {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = n*10 + int(c-'0')
	}
	return n, n <= math.MaxInt32
}

// foldEqual reports whether b equals s, ignoring ASCII case and anything in b after a NUL. Handlers
// match keywords the same way, as does Redis.
func foldEqual(b []byte, s string) bool {
	if len(b) < len(s) || len(b) > len(s) && b[len(s)] != 0 {
		return false
	}
	for i := range len(s) {
		if lowerByte(b[i]) != lowerByte(s[i]) {
			return false
		}
	}
	return true
}

func lowerByte(c byte) byte {
	if 'A' <= c && c <= 'Z' {
		return c + 'a' - 'A'
	}
	return c
}

// LegacyKeys returns the first key, last key and step fields of COMMAND INFO. All are 0 if no key
// specification is a simple range. Source: redis/src/server.c:populateCommandLegacyRangeSpec (7.0).
func (c *Command) LegacyKeys() (first, last, step int) {
	first, last, step, _ = c.legacyKeys()
	return first, last, step
}

// MovableKeys reports whether the command has keys outside LegacyKeys, which COMMAND INFO shows as
// the "movablekeys" flag.
func (c *Command) MovableKeys() bool {
	_, _, _, movable := c.legacyKeys()
	return movable
}

func (c *Command) legacyKeys() (first, last, step int, movable bool) {
	if len(c.Keys) == 1 && c.Keys[0].isRange() {
		k := &c.Keys[0]
		return k.Index, k.absoluteLast(), max(k.Step, 1), k.Flags&Incomplete != 0
	}
	prev := 0
	for i := range c.Keys {
		k := &c.Keys[i]
		if !k.isRange() || k.Step > 1 || prev != 0 && prev != k.Index-1 {
			movable = true
			continue
		}
		movable = movable || k.Flags&Incomplete != 0
		if first == 0 || k.Index < first {
			first = k.Index
		}
		// A negative position counts from the end, so it is treated as the greatest.
		if l := k.absoluteLast(); l < 0 || last >= 0 && l > last {
			last = l
		}
		prev = last
	}
	if first == 0 {
		return 0, 0, 0, movable
	}
	return first, last, 1, movable
}

func (k *KeySpec) isRange() bool { return !k.Unknown && !k.KeyCount && k.Keyword == "" }

// absoluteLast returns the position of the last key. A negative result counts from the end.
func (k *KeySpec) absoluteLast() int {
	if k.Last >= 0 {
		return k.Index + k.Last
	}
	return k.Last
}
