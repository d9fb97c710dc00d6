package spec

import (
	"fmt"
	"math/bits"
	"strings"
)

// Table is a case-insensitive index of commands that preserves declaration order. It is immutable
// and safe for concurrent use.
type Table[T any] struct {
	items []T
	// slots is an open-addressing hash table, at most a quarter full. Unlike a map, it needs no
	// lower-case copy of the name, which would dominate the cost of a lookup.
	slots []tableSlot[T]
}

type tableSlot[T any] struct {
	name string // in lower case
	item *T     // nil if the slot is free
}

// NewTable resolves and indexes the declaration that decl returns for each item. It panics on a
// duplicate name or an invalid declaration, so that these bugs surface at startup.
func NewTable[T any](items []T, decl func(*T) *Command) *Table[T] {
	t := &Table[T]{items: items, slots: make([]tableSlot[T], 4<<bits.Len(uint(len(items))))}
	for i := range items {
		c := decl(&items[i])
		if err := c.Resolve(); err != nil {
			panic(fmt.Sprintf("spec: command %s: %v", c.Name, err))
		}
		slot := t.find([]byte(c.Name))
		if slot.item != nil {
			panic("spec: command " + c.Name + " is declared twice")
		}
		*slot = tableSlot[T]{strings.ToLower(c.Name), &items[i]}
	}
	return t
}

// maxName limits the length of a command name.
const maxName = 64

// Get looks up an item by name, ignoring case. It does not allocate.
func (t *Table[T]) Get(name []byte) (*T, bool) {
	if len(name) > maxName {
		return nil, false
	}
	item := t.find(name).item
	return item, item != nil
}

// find returns the slot that holds name, or the free slot where it belongs.
func (t *Table[T]) find(name []byte) *tableSlot[T] {
	const caseBit = 'a' - 'A'
	hash := 0
	for _, c := range name {
		hash = hash*31 + int(c|caseBit)
	}
	for ; ; hash++ {
		if slot := &t.slots[hash&(len(t.slots)-1)]; slot.item == nil || equalsLower(name, slot.name) {
			return slot
		}
	}
}

// equalsLower reports whether name, in lower case, equals lower.
func equalsLower(name []byte, lower string) bool {
	if len(name) != len(lower) {
		return false
	}
	for i, c := range name {
		if lowerByte(c) != lower[i] {
			return false
		}
	}
	return true
}

// All returns the items in declaration order. The caller must not modify them.
func (t *Table[T]) All() []T { return t.items }

// Len returns the number of items.
func (t *Table[T]) Len() int { return len(t.items) }

// Upper returns word with its ASCII letters in upper case.
func Upper(word []byte) string {
	b := make([]byte, len(word))
	for i, c := range word {
		if 'a' <= c && c <= 'z' {
			c -= 'a' - 'A'
		}
		b[i] = c
	}
	return string(b)
}
