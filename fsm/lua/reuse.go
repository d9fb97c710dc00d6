package lua

import (
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// A State uses some memory again in each run, so that a small script leaves next to nothing to the
// garbage collector. Nobody may keep a Value of a run that is over.

const (
	reusedStrings = 64
	reusedText    = 1024 // a longer string would stay in memory after the script has dropped it
	reusedLists   = 2    // KEYS and ARGV
	reusedLength  = 32
)

// reused is what the next run uses again.
type reused struct {
	strings [reusedStrings]object
	lists   [reusedLists]struct {
		table  Table
		values [reusedLength]Value
	}
}

// String returns a new string, and pays for it.
func (m *Meter) String(s string) (Value, error) {
	if err := m.Text(len(s)); err != nil {
		return Value{}, err
	}
	return m.text(s), nil
}

// text is String for what is paid.
func (m *Meter) text(s string) Value {
	if m.reused == nil || m.strings == reusedStrings || len(s) > reusedText {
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
	all := bigcopy.String(joined) // one allocation for all
	t := m.list(len(items))
	for i := range t.array {
		t.array[i] = m.text(all[:len(items[i])])
		all = all[len(items[i]):]
	}
	return TableOf(t), m.over
}

// list returns a table for n values. It costs the script what NewTable costs.
func (m *Meter) list(n int) *Table {
	if m.reused == nil || n > reusedLength || m.lists == reusedLists {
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
