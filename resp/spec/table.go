package spec

import (
	"fmt"
	"strings"
)

// Table is a case-insensitive index of commands that preserves declaration order. It is immutable
// and safe for concurrent use.
type Table[T any] struct {
	items  []T
	byName map[string]int // lower-case name -> index in items
}

// NewTable resolves and indexes the declaration that decl returns for each item. It panics on a
// duplicate name or an invalid declaration, so that these bugs surface at startup.
func NewTable[T any](items []T, decl func(*T) *Command) *Table[T] {
	t := &Table[T]{items: items, byName: make(map[string]int, len(items))}
	for i := range items {
		c := decl(&items[i])
		if err := c.Resolve(); err != nil {
			panic(fmt.Sprintf("spec: command %s: %v", c.Name, err))
		}
		name := strings.ToLower(c.Name)
		if _, dup := t.byName[name]; dup {
			panic("spec: command " + c.Name + " is declared twice")
		}
		t.byName[name] = i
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
	var buf [maxName]byte
	for i, c := range name {
		buf[i] = lowerByte(c)
	}
	i, ok := t.byName[string(buf[:len(name)])]
	if !ok {
		return nil, false
	}
	return &t.items[i], true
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
