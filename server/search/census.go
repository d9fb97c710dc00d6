package search

import (
	"slices"

	"github.com/raftkv/raftkv/cluster/sys/maxprocs"
	"github.com/raftkv/raftkv/fsm/shard"
)

// startCensus reserves memory for the indexes of a node's first table, if no saved size or estimate does.
func (e *Engine) startCensus(t *table) {
	if e.Dir == "" || e.size.restored.Load() > 0 {
		return
	}
	var list []*indexer
	for _, x := range t.byName {
		if e.forecaster.awaitCount(&x.memory.forecast) {
			list = append(list, x)
		}
	}
	if len(list) > 0 {
		e.Go(func() { e.takeCensus(list) })
	}
}

// takeCensus counts the keys of some indexes in one pass, unless they are built first. It must be far ahead of their
// builds, so it does not take turns with the workers.
func (e *Engine) takeCensus(list []*indexer) {
	var counts prefixMap[*int64]
	for _, x := range list {
		for _, prefix := range x.stale.scan.prefixes {
			counts.set(prefix, new(int64))
		}
	}
	building := func(x *indexer) bool { return x.walking.Load() && x.unusable() == nil }
	count := func(key []byte) { counts.each(key, func(n *int64) { *n++ }) }
	for w := walkOf(shard.All()); w.from < w.to; {
		if e.Stopping.Err() != nil || !slices.ContainsFunc(list, building) {
			return
		}
		maxprocs.WillBlock()
		v := e.Machine.PinState(nil)
		w.from = v.Keys.EachCollection(w.from, w.to, strideVisits, count)
		v.Close()
	}
	for _, x := range list {
		var keys int64
		for _, prefix := range x.stale.scan.prefixes {
			keys += *counts.values[prefix]
		}
		e.forecaster.setCount(&x.memory.forecast, keys)
	}
}
