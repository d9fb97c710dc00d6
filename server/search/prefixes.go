package search

import (
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/search/schema"
)

// A prefixMap finds the values whose prefixes a key has, with one lookup for each distinct length. The zero value is empty.
type prefixMap[T any] struct {
	values  map[string]T
	counts  map[int]int // of the prefixes, by length
	lengths []int       // the keys of counts, ascending
}

func (m *prefixMap[T]) set(prefix string, value T) {
	if m.values == nil {
		m.values, m.counts = make(map[string]T), make(map[int]int)
	}
	if _, has := m.values[prefix]; !has {
		if i, known := slices.BinarySearch(m.lengths, len(prefix)); !known {
			m.lengths = slices.Insert(m.lengths, i, len(prefix))
		}
		m.counts[len(prefix)]++
	}
	m.values[prefix] = value
}

// remove removes a prefix that m has.
func (m *prefixMap[T]) remove(prefix string) {
	delete(m.values, prefix)
	if m.counts[len(prefix)]--; m.counts[len(prefix)] == 0 {
		m.lengths = slices.DeleteFunc(m.lengths, func(n int) bool { return n == len(prefix) })
	}
}

// each calls fn for the value of each prefix of key. fn must not change m.
func (m *prefixMap[T]) each(key []byte, fn func(T)) {
	for _, n := range m.lengths {
		if n > len(key) {
			return
		}
		if value, ok := m.values[string(key[:n])]; ok {
			fn(value)
		}
	}
}

// disjointPrefixes returns the prefixes of def, without those that another one covers.
func disjointPrefixes(def *schema.Definition) (list []string) {
	for _, p := range slices.Sorted(slices.Values(def.Prefixes)) {
		if len(list) == 0 || !strings.HasPrefix(p, list[len(list)-1]) {
			list = append(list, p)
		}
	}
	return list
}

// covers is like Definition.Covers, but does not allocate.
func covers(def *schema.Definition, key []byte) bool {
	return slices.ContainsFunc(def.Prefixes, func(p string) bool { return len(key) >= len(p) && string(key[:len(p)]) == p })
}
