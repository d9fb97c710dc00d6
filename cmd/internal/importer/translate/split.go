package translate

import (
	"bytes"
	"slices"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// The values of Part.Slot for commands without keys.
const (
	EveryGroup = -1 // it changes whole databases
	HomeGroup  = -2 // it changes functions, scripts or search indexes
)

// Part is a command that stays within one slot.
type Part struct {
	Slot int
	Args [][]byte
}

const mixesSlots = "it uses keys of several slots, which a sharded cluster does not allow; " +
	"give such keys a common hash tag, or import into a cluster of one group"

// Splittable reports whether Split accepts a command whatever the slots of its keys.
func Splittable(c *spec.Command) bool {
	return c.SplitsByKey || is([]byte(c.Name), "DEL", "UNLINK", "MSET", "MSETNX", "MSETEX", "SMOVE") // Append has already split MSETEX
}

// Split appends to dst the parts that together have the effect of args, which is a result of Append.
// It returns an *Error if the effect on one slot may depend on another slot.
func Split(dst []Part, args [][]byte) ([]Part, error) {
	var buf [8][]byte
	keys := Keys(buf[:0], args)
	switch {
	case is(args[0], "FLUSHALL", "FLUSHDB", "SWAPDB"):
		return append(dst, Part{EveryGroup, args}), nil
	case is(args[0], "FUNCTION", "SCRIPT"), IsSearch(args[0]):
		return append(dst, Part{HomeGroup, args}), nil
	case len(keys) == 0:
		return dst, refuse(args, "it declares no keys, so its group in a sharded cluster is unknown")
	}
	slot := resp.Slot(keys[0])
	add := func(args command) { dst = append(dst, Part{resp.Slot(args[1]), args}) }
	switch {
	case is(args[0], "SORT") && !patternsInSlot(args[2:], slot):
		return dst, refuse(args, mixesSlots)
	case !slices.ContainsFunc(keys[1:], func(key []byte) bool { return resp.Slot(key) != slot }):
		dst = append(dst, Part{slot, args})
	case is(args[0], "DEL", "UNLINK"):
		for _, key := range keys {
			add(command{args[0], key})
		}
	case is(args[0], "MSET", "MSETNX") && len(args)%2 == 1:
		for pair := range slices.Chunk(args[1:], 2) {
			add(newCommand("SET", pair...))
		}
	case is(args[0], "SMOVE"):
		add(newCommand("SREM", args[1], args[3]))
		add(newCommand("SADD", args[2], args[3]))
	default:
		c, err := declared().Lookup(args)
		if err != nil || !c.SplitsByKey || (len(args)-1)%c.Keys[0].Step != 0 {
			return dst, refuse(args, mixesSlots)
		}
		for group := range slices.Chunk(args[1:], c.Keys[0].Step) {
			add(newCommand(c.Name, group...))
		}
	}
	return dst, nil
}

// patternsInSlot reports whether the BY and GET options of SORT can only name keys of one slot.
func patternsInSlot(options [][]byte, slot int) bool {
	for i := 0; i+1 < len(options); i++ {
		switch {
		case is(options[i], "STORE"):
			i++
		case is(options[i], "BY", "GET"):
			i++
			if prefix, _, isPattern := bytes.Cut(options[i], []byte("*")); isPattern && (!HasTag(prefix) || resp.Slot(prefix) != slot) {
				return false
			}
		}
	}
	return true
}

// HasTag reports whether key has a hash tag.
func HasTag(key []byte) bool {
	_, rest, _ := bytes.Cut(key, []byte("{"))
	return bytes.IndexByte(rest, '}') > 0
}
