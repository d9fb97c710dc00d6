package stream

import (
	"strconv"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
)

// TypeID is the number of the type.
const TypeID keyspace.Type = 5

// Type returns the row of streams in the table of types.
func Type() datatype.Type {
	return datatype.Type{
		Storage: keyspace.Storage{
			ID: TypeID, Name: "stream", KeepEmpty: true, Signals: keyspace.SignalStoresAndRemovals, Configure: configure,
			New:       func(ws *dict.Workspace) keyspace.Collection { return New(ws) },
			NewLoader: func(ws *dict.Workspace) keyspace.Loader { return newSnapshotLoader(ws) },
			NewArrivalLoader: func(ws *dict.Workspace, offset int64) keyspace.Loader {
				return keyspace.AsLoader(NewLoader(ws, offset))
			},
			NewValidator: func(h dict.Hasher) keyspace.Validator { return NewValidator(h) },
		},
		From:     feature.Streams,
		Commands: command.Unblocking(func(*command.Command, command.Args) int { return 1 }, commands()),
		Kind:     rdb.Stream, Restore: restore, Estimate: estimateRestore,
	}
}

// config holds the cluster settings for streams.
type config struct {
	node Limits
	// retention is how long and how many idempotent IDs a new stream remembers.
	retention Retention
	// allFields makes XINFO STREAM show the fields of features that a stream has not used.
	allFields bool
}

func configure(s keyspace.Settings) any {
	return &config{
		node:      Limits{Bytes: int(s.Setting("stream-node-max-bytes")), Entries: int(s.Setting("stream-node-max-entries"))},
		retention: Retention{Seconds: int(s.Setting("stream-idmp-duration")), Size: int(s.Setting("stream-idmp-maxsize"))},
		allFields: s.Setting("stream-info-all-fields") != 0,
	}
}

func configAt(v *keyspace.View) *config { return v.Config(TypeID).(*config) }

var (
	_ keyspace.Prefetchable = (*Stream)(nil)
	_ datatype.Demanding    = (*Stream)(nil)
	_ datatype.Replayer     = (*Stream)(nil)
)

// Type implements keyspace.Value.
func (s *Stream) Type() keyspace.Type { return TypeID }

// Clone implements keyspace.Value.
func (s *Stream) Clone() keyspace.Value { return s.clone() }

// CloneCost implements keyspace.Value.
func (s *Stream) CloneCost() (steps, bytes int) { return keyspace.QueueCloneCost(s) }

// Locate implements keyspace.Prefetchable.
func (s *Stream) Locate([][]byte, keyspace.Use) keyspace.Location {
	return keyspace.Location{Table: s.entries, AtEnd: true}
}

// Encoding implements datatype.Value.
func (s *Stream) Encoding(*keyspace.View) string { return "stream" }

// Digest implements datatype.Value. Like Redis, it omits consumer groups.
func (s *Stream) Digest(_ *keyspace.View, d *datatype.Digest) {
	d.MixNumber(6) // OBJ_STREAM
	s.Ascend(ID{}, func(e Entry) bool {
		id := strconv.AppendUint(nil, e.ID.MS, 10)
		d.Mix(strconv.AppendUint(append(id, '.'), e.ID.Seq, 10))
		e.Each(func(field, value []byte) {
			d.Mix(field)
			d.Mix(value)
		})
		return true
	})
}

// Rewrite implements command.Rewriter. Only RESTORE can rebuild a stream exactly.
func (s *Stream) Rewrite(t *keyspace.Txn, e keyspace.Entry) {
	unmetered := t.View
	unmetered.Memory = nil
	command.EmitRestore(t, e, s.Dump(&unmetered))
}
