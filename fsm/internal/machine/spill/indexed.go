package spill

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/search/schema/filter"
)

// indexedBy returns a Selector for the documents of the search indexes. It is not safe for concurrent use.
func indexedBy(catalog *schema.Catalog) keyspace.Selector {
	var filters []*filter.Filter
	for _, index := range catalog.List() {
		filters = append(filters, filter.New(index, feature.Newest))
	}
	return func(s *keyspace.Space, db int, e keyspace.Entry) bool {
		if db != 0 || e.Type() == keyspace.String {
			return false
		}
		v := s.View(db, keyspace.Instant{})
		return slices.ContainsFunc(filters, func(f *filter.Filter) bool { return f.Accepts(v, e) })
	}
}
