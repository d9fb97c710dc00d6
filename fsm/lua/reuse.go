package lua

import (
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// A State reuses some objects across runs, so that small scripts produce almost no garbage. Callers
// must not retain a Value after its run ends.

const (
	reusedStrings      = 64
	maxReusedStringLen = 1024 // longer strings would stay pinned after the script drops them
	reusedLists        = 2    // KEYS and ARGV
	maxReusedListLen   = 32
)

// reused holds the objects recycled between runs.
type reused struct {
	strings [reusedStrings]object
	lists   [reusedLists]struct {
		table  Table
		values [maxReusedListLen]Value
	}
}

// String charges for s and returns it as a Value.
func (m *Meter) String(s string) (Value, error) {
	if err := m.Text(len(s)); err != nil {
		return Value{}, err
	}
	return m.text(s), nil
}

// text is like String, but the caller has already charged for s.
func (m *Meter) text(s string) Value {
	if m.reused == nil || m.strings == reusedStrings || len(s) > maxReusedStringLen {
		return StringOf(s)
	}
	o := &m.reused.strings[m.strings]
	m.strings++
	o.kind, o.seen, o.hash, o.text = String, 0, 0, s
	return Value{ref: o}
}

// List returns a table of strings, such as KEYS.
func (m *Meter) List(items [][]byte) (Value, error) {
	size := 0
	for _, item := range items {
		size += len(item)
	}
	if err := m.Text(size + len(items)*textSize); err != nil {
		return Value{}, err
	}
	var short [128]byte
	joined := short[:0]
	if size > len(short) {
		joined = make([]byte, 0, size)
	}
	for _, item := range items {
		joined = bigcopy.Append(joined, item)
	}
	all := bigcopy.String(joined) // a single allocation for all items
	t := m.list(len(items))
	for i := range t.array {
		t.array[i] = m.text(all[:len(items[i])])
		all = all[len(items[i]):]
	}
	return TableOf(t), m.err
}

// list returns a table with n array slots, at the same cost as NewTable.
func (m *Meter) list(n int) *Table {
	if m.reused == nil || n > maxReusedListLen || m.lists == reusedLists {
		return NewTable(m, n, 0)
	}
	l := &m.reused.lists[m.lists]
	m.lists++
	m.objects++
	m.Allocate(tableSize + n*valueSize)
	l.table = Table{meter: m, array: l.values[:n:n]}
	l.table.self = object{kind: TableKind, hash: m.objects, table: &l.table}
	return &l.table
}
