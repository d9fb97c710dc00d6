// Package timeseries is the type of time series, with the TS commands of Redis 8.10. See DESIGN.md.
package timeseries

import (
	"encoding/binary"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/types/timeseries/gorilla"
	"github.com/raftkv/raftkv/resp/spec"
)

// TypeID is the type's number in snapshots.
const TypeID keyspace.Type = 13

// Type returns the type's row of the table.
func Type() datatype.Type {
	newLoader := func(ws *dict.Workspace) keyspace.Loader { return &loader{ws: ws} }
	commands := []command.Command{
		declCreate, declAlter, declCreateRule, declDeleteRule,
		declAdd, declMAdd, declIncrBy, declDecrBy, declDel,
		declGet, declInfo, declRange, declRevRange, declNRange, declNRevRange, declRead,
		declQueryIndex, declQueryLabels, declMGet, declMRange, declMRevRange,
	}
	commands = command.Unblocking(func(*command.Command, command.Args) int { return 0 }, commands) // readers take nothing
	return datatype.Type{
		Storage: keyspace.Storage{
			ID: TypeID, Name: moduleName, KeepEmpty: true, Configure: configure,
			Signals: keyspace.SignalStoresAndRemovals, SignalsFrom: feature.Series810,
			New:              func(ws *dict.Workspace) keyspace.Collection { return &Series{settings: defaults, ws: ws} },
			NewLoader:        newLoader,
			NewArrivalLoader: func(ws *dict.Workspace, _ int64) keyspace.Loader { return newLoader(ws) },
			NewValidator:     func(dict.Hasher) keyspace.Validator { return new(validator) },
		},
		From:     feature.TimeSeries,
		Commands: command.WithEach(commands, func(c *command.Command) { c.Group, c.ModuleFrom = spec.TimeSeries, feature.TimeSeries }),
		Kind:     rdb.Module, Module: moduleName, Restore: restore, Estimate: estimate,
	}
}

type sample = gorilla.Sample

// Series is the value of a key. Call touch before changing any field.
type Series struct {
	settings
	labels keyspace.Labels
	links  *links // nil unless the series has rules or a source

	// head is the newest chunk, and is empty only if the series is. sealed holds the others by their first times, and
	// is nil if there are none. Those in cold are missing from it; see cold.go.
	head       gorilla.Encoder
	sealed     *dict.Table
	cold       cold.Index[runSummary]
	sealedSize int
	count      int // of the stored samples, some of which may be older than the retention

	clock sampleClock

	ws      *dict.Workspace
	tracked *tracking // nil before the first Track
}

// tracking connects a Series to the undo log. It is separate because most series never take part in a transaction.
type tracking struct {
	log    *dict.UndoLog
	mark   uint64
	unpaid int // see retain
}

// seriesOverhead is about the memory of a Series.
const seriesOverhead = 208

// These are the bytes of a Series and of a rule that only Overhead counts. Size omits them, because its result must be
// the same as in earlier cluster versions.
const uncountedHeader, uncountedRule = 32, 192

// touch saves the fields of s in the undo log. The table logs its own changes.
func (s *Series) touch() {
	if t := s.tracked; t != nil && t.log.FirstChange(&t.mark) {
		old := *s
		s.links = s.links.clone()
		t.log.Charge(seriesOverhead + s.head.StreamLen() + s.links.size())
		t.log.OnUndo(func() { *s = old })
	}
}

// Type implements keyspace.Value.
func (s *Series) Type() keyspace.Type { return TypeID }

// Len implements keyspace.Collection.
func (s *Series) Len() int { return s.count }

// Labels implements keyspace.Labeled.
func (s *Series) Labels() keyspace.Labels { return s.labels }

// Size implements keyspace.Value.
func (s *Series) Size() int {
	return seriesOverhead + len(s.labels) + keyspace.LabelCost*s.labels.Len() + s.links.size() + s.head.StreamLen() + s.sealedSize
}

// Overhead implements keyspace.Value.
func (s *Series) Overhead(samples int) int {
	const tableHeader, trackingSize = 176, 24
	overhead := s.head.Spare() + dict.Slack(s.labels) + uncountedHeader + uncountedRule*len(s.rules())
	if s.tracked != nil {
		overhead += trackingSize
	}
	if s.sealed != nil {
		overhead += tableHeader + s.sealed.Footprint(samples) - (s.sealedSize - s.cold.Size())
	}
	return overhead
}

// Clone implements keyspace.Value.
func (s *Series) Clone() keyspace.Value {
	clone := *s
	clone.head, clone.links, clone.tracked = s.head.Fork(), s.links.clone(), nil
	if s.sealed != nil {
		clone.sealed = s.sealed.Fork()
	}
	return &clone
}

// CloneCost implements keyspace.Value.
func (s *Series) CloneCost() (steps, bytes int) {
	const headerSteps = 10
	bytes = seriesOverhead + s.head.StreamLen() + s.links.size()
	return headerSteps + command.CopySteps(bytes), bytes
}

// Track implements keyspace.Value.
func (s *Series) Track(log *dict.UndoLog) {
	if s.tracked == nil {
		s.tracked = new(tracking)
	}
	if s.tracked.log, s.tracked.unpaid = log, 0; !log.Paged {
		for !s.cold.Empty() { // a snapshot was loaded before the cluster allowed cold values
			paused := log.Pause()
			s.thaw(s.cold.At(0))
			log.Resume(paused)
		}
		s.sealed.Track(log)
		return
	}
	// The records in the table differ between replicas, so the log keeps it whole.
	if s.touch(); s.sealed != nil {
		s.sealed, s.tracked.unpaid = s.sealed.Fork(), s.sealedSize
	}
}

// changeCost is what a change to a forked table is assumed to copy. Changing it requires a new cluster version.
const changeCost = 4 << 10

// retain charges a Paged log for old data that it keeps alive, which cannot exceed the chunks that it has saved.
func (s *Series) retain(bytes int) {
	if t := s.tracked; t != nil {
		bytes = min(bytes, t.unpaid)
		t.unpaid -= bytes
		t.log.Charge(bytes)
	}
}

// Encoding implements datatype.Value.
func (s *Series) Encoding(*keyspace.View) string { return "raw" }

// Digest implements datatype.Value. Although Redis ignores the contents, it covers all that DUMP holds and a query can see.
func (s *Series) Digest(v *keyspace.View, digest *datatype.Digest) {
	const objModule = 5
	digest.MixNumber(objModule)
	digest.MixChunks(func(write func([]byte)) {
		b := append(s.settings.appendTo(nil), s.labels...)
		write(b)
		r := reader{series: s, view: v}
		r.scan(allTime, false, func(samples []sample) bool {
			b = b[:0]
			for _, x := range samples {
				b = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(b, uint64(x.Time)), gorilla.Bits(x.Value))
			}
			write(b)
			return true
		})
	})
}
