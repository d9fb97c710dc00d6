// Package fieldset holds the named lists of hash fields that HIMPORT PREPARE defines, and the commands that change them.
// Each connection and each run of a script has a Table of its own. The package knows nothing about hashes.
//
// A Table is not replicated. Before HIMPORT SET leaves its connection or script, Table.Resolve replaces the name of the
// fieldset with its fields, as netstrings:
//
//	HIMPORT SET user:1 u ann 30   becomes   HIMPORT SET user:1 4:name,3:age, ann 30
//
// The resolved command does not depend on an earlier HIMPORT PREPARE, so it can be forwarded, routed, retried and
// replayed like HSET. The log stores the resolved form.
package fieldset

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/raftkv/raftkv/resp"
)

// Limits of a Table. Scripts observe them, so changing one requires a new cluster version.
const (
	MaxFieldsets  = 10_000
	MaxSize       = 1 << 20  // of one fieldset's name and encoded fields
	MaxTableBytes = 16 << 20 // see Table.Bytes

	overhead = 112 // bytes per fieldset besides its name and fields, just after the Table's slice has grown
)

const (
	errDuplicate resp.Error = "ERR duplicate field name in fieldset"
	errTooLarge  resp.Error = "ERR the names in a fieldset may take at most 1 MiB"
	errTableFull resp.Error = "ERR a connection or script may have at most 10,000 fieldsets, of 16 MiB in total: use HIMPORT DISCARD"
)

// A Table holds fieldsets. The zero value is empty.
type Table struct {
	sets  []fieldset // sorted by name
	bytes int
}

// A fieldset is immutable, so commands in flight and cloned tables can share its bytes.
type fieldset struct{ name, fields []byte }

func (f fieldset) size() int { return overhead + len(f.name) + len(f.fields) }

// Len returns the number of fieldsets.
func (t *Table) Len() int { return len(t.sets) }

// Clear removes all fieldsets.
func (t *Table) Clear() { *t = Table{} }

// Bytes returns the memory that t uses.
func (t *Table) Bytes() int { return t.bytes }

// Clone returns an independent copy of t.
func (t *Table) Clone() *Table { return &Table{sets: slices.Clone(t.sets), bytes: t.bytes} }

// Resolve returns a copy of args in which the fieldset that args[at] names is replaced by its encoded fields. An unknown
// fieldset is replaced by no fields.
func (t *Table) Resolve(args [][]byte, at int) [][]byte {
	i, found := t.find(args[at])
	args = slices.Clone(args)
	if args[at] = []byte{}; found {
		args[at] = t.sets[i].fields
	}
	return args
}

// Count returns the number of encoded fields, or 0 if the encoding is invalid.
func Count(encoded []byte) (n int) {
	for ok := true; len(encoded) > 0; n++ {
		if _, encoded, ok = Cut(encoded); !ok {
			return 0
		}
	}
	return n
}

// Cut splits the first field off encoded fields. ok is false if the encoding is invalid.
func Cut(encoded []byte) (field, rest []byte, ok bool) {
	n, i := 0, 0
	for ; i < len(encoded) && '0' <= encoded[i] && encoded[i] <= '9' && n <= MaxSize; i++ {
		n = 10*n + int(encoded[i]-'0')
	}
	end := i + 1 + n
	if i == 0 || end >= len(encoded) || encoded[i] != ':' || encoded[end] != ',' {
		return nil, nil, false
	}
	return encoded[i+1 : end : end], encoded[end+1:], true
}

func (t *Table) find(name []byte) (i int, found bool) {
	return slices.BinarySearchFunc(t.sets, name, func(f fieldset, name []byte) int { return bytes.Compare(f.name, name) })
}

// define adds or replaces a fieldset. After an error, t is unchanged.
func (t *Table) define(name []byte, fields [][]byte) error {
	var digits [20]byte
	size := 0
	for _, field := range fields {
		if size += len(strconv.AppendInt(digits[:0], int64(len(field)), 10)) + len(field) + len(":,"); len(name)+size > MaxSize {
			return errTooLarge
		}
	}
	sorted := slices.Clone(fields)
	slices.SortFunc(sorted, bytes.Compare)
	if len(slices.CompactFunc(sorted, bytes.Equal)) < len(fields) {
		return errDuplicate
	}
	f := fieldset{name: bytes.Clone(name), fields: make([]byte, 0, size)}
	for _, field := range fields {
		f.fields = append(strconv.AppendInt(f.fields, int64(len(field)), 10), ':')
		f.fields = append(append(f.fields, field...), ',')
	}
	return t.put(f)
}

func (t *Table) put(f fieldset) error {
	i, found := t.find(f.name)
	total := t.bytes + f.size()
	if found {
		total -= t.sets[i].size()
	}
	switch {
	case total > MaxTableBytes, !found && len(t.sets) == MaxFieldsets:
		return errTableFull
	case found:
		t.sets[i] = f
	default:
		t.sets = slices.Insert(t.sets, i, f)
	}
	t.bytes = total
	return nil
}

// remove deletes a fieldset and reports whether it existed.
func (t *Table) remove(name []byte) bool {
	i, found := t.find(name)
	if !found {
		return false
	}
	t.bytes -= t.sets[i].size()
	if t.sets = slices.Delete(t.sets, i, i+1); len(t.sets) < cap(t.sets)/4 {
		t.sets = append([]fieldset(nil), t.sets...)
	}
	return true
}
