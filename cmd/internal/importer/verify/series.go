package verify

import (
	"fmt"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/fsm/types/timeseries"
	"github.com/raftkv/raftkv/resp"
)

// A time series needs more than DUMP. Its payload omits the compaction rules that link it to other series, so RESTORE
// would cut them. A rule also changes its destination without a command that names it.

// isSeries reports whether a payload holds a time series that RaftKV can read.
func isSeries(payload []byte) bool {
	const moduleForm = 7
	if len(payload) == 0 || payload[0] != moduleForm {
		return false
	}
	r, err := rdbfile.Inspect(payload)
	return err == nil && r.What == rdb.Value && r.Module == timeseries.TypeName
}

// links holds the compaction rules from and to a series. The zero value has none.
type links struct {
	known        bool     // they were read
	source       string   // quoted, or "" if the series is no destination
	rules        []string // sorted
	destinations []string
}

// parseLinks parses a reply to TS.INFO.
func parseLinks(info resp.Value) links {
	l := links{known: true}
	if source, ok := info.Lookup("sourceKey"); ok && !source.IsNull() {
		l.source = fmt.Sprintf("%q", source.Text())
	}
	rules, _ := info.Lookup("rules")
	for _, rule := range rules.Elems {
		var f [4]resp.Value // destination, duration, aggregator and, in newer versions, alignment
		copy(f[:], rule.Elems)
		l.rules = append(l.rules, fmt.Sprintf("%q %d %s %d", f[0].Text(), f[1].Int, strings.ToLower(f[2].Text()), f[3].Int))
		l.destinations = append(l.destinations, f[0].Text())
	}
	slices.Sort(l.rules)
	return l
}

func (l links) exist() bool { return l.source != "" || len(l.rules) > 0 }

func (l links) equal(other links) bool {
	return l.source == other.source && slices.Equal(l.rules, other.rules)
}

// contestDestinations records a command for time series that ends at offset. b may be nil.
func (b *batch) contestDestinations(offset int64) {
	for i := 0; b != nil && offset > b.first && i < len(b.values); i++ {
		b.contested[i] = b.contested[i] || b.values[i].links.source != ""
	}
}

// followLinks reports whether v, the source's value of k, is complete. If it is a series without its links, k is
// queued to be read with them. Otherwise the destinations of its rules are queued.
func (c *Checker) followLinks(k key, v value) (complete bool) {
	switch {
	case !isSeries(v.payload):
		delete(c.series, k)
	case !v.links.known:
		c.series[k] = true
		c.changes.enqueue(k, urgent)
		return false
	}
	for _, name := range v.links.destinations {
		c.changes.mark(key{k.db, name}, urgent)
	}
	return true
}

// describeSeries returns the settings and samples in a payload, or nil. Unlike the payload, they do not depend on the
// boundaries of chunks or on samples that retention hides.
func (c comparer) describeSeries(payload []byte) (description []byte) {
	defer c.scratch(client.Args("DEL", "k"))
	c.scratch(append(client.Args("RESTORE", "k", "0"), restorable(payload)))
	info, err := resp.Parse(c.scratch(client.Args(timeseries.InfoCommand, "k")))
	if err != nil || info.Err() != nil {
		return nil
	}
	for _, name := range []string{"retentionTime", "chunkSize", "chunkType", "duplicatePolicy", "labels", "ignoreMaxTimeDiff", "ignoreMaxValDiff"} {
		field, _ := info.Lookup(name)
		description = fmt.Append(description, field)
	}
	samples := c.scratch(client.Args(timeseries.RangeCommand, "k", "-", "+"))
	if len(samples) == 0 || samples[0] != '*' {
		return nil
	}
	return append(description, samples...)
}
