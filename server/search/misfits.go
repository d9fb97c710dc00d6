package search

import (
	"errors"

	"github.com/raftkv/raftkv/server/search/index"
)

// misfits records which field keeps each rejected key out of an index. The zero value is empty.
type misfits struct {
	fieldOf map[string]int
	byField map[int]fieldRejections
}

// fieldRejections counts the keys that one field keeps out of an index.
type fieldRejections struct {
	Count int
	Last  rejection
}

// record replaces what is known of key by the outcome of indexing it.
func (m *misfits) record(key string, err error) {
	if field, was := m.fieldOf[key]; was {
		delete(m.fieldOf, key)
		m.byField[field] = fieldRejections{m.byField[field].Count - 1, m.byField[field].Last}
	}
	e, ok := errors.AsType[*index.FieldError](err)
	if !ok {
		return
	}
	if m.fieldOf == nil {
		m.fieldOf, m.byField = make(map[string]int), make(map[int]fieldRejections)
	}
	m.fieldOf[key], m.byField[e.Field] = e.Field, fieldRejections{m.byField[e.Field].Count + 1, rejection{key, err.Error()}}
}

// bytes omits the names, which the build's set of rejected keys counts.
func (m *misfits) bytes() int64 { return int64(len(m.fieldOf) * keyOverhead) }
