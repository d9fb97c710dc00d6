package fsm

import (
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/commands"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/system"
)

// RDBContent says what an RDB file has.
type RDBContent uint8

// The parts of an RDB file. It has no room for users, settings and the scripts of EVAL.
const (
	RDBKeys RDBContent = 1 << iota
	RDBLibraries
	RDBAll = RDBKeys | RDBLibraries
)

// RDBOptions say what goes into an RDB file, and who is to read it.
type RDBOptions struct {
	Content RDBContent
	For     RDBTarget
	// DropFieldExpiry allows a file for a target that cannot hold the expiry times of fields.
	// Those fields then stay for ever.
	DropFieldExpiry bool
	// Replica says that commands follow the file. Streams that only some servers could read in it
	// (EdgeStreams) are then omitted, and the caller must send what Replay emits.
	Replica bool
	// Aux are written behind the file's own auxiliary fields.
	Aux []AuxField
}

// AuxField is an auxiliary field of an RDB file. Redis skips those that it does not know.
type AuxField struct{ Name, Value string }

// FieldExpiryError tells of hashes with fields that expire, which a target cannot hold. It wraps
// ErrFieldExpiry.
type FieldExpiryError struct {
	For    RDBTarget
	Hashes int
	First  []commands.FileKey // the first few
}

// Error is one line with the count and the names.
func (e *FieldExpiryError) Error() string {
	const shown = 100
	names := make([]string, len(e.First))
	for i, k := range e.First {
		names[i] = fmt.Sprintf("%q in database %d", k.Key[:min(len(k.Key), shown)], k.DB)
	}
	if more := e.Hashes - len(names); more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	hashes := fmt.Sprintf("%d hashes have", e.Hashes)
	if e.Hashes == 1 {
		hashes = "1 hash has"
	}
	return fmt.Sprintf("%s fields that expire, which %s cannot hold: %s", hashes, e.For, strings.Join(names, ", "))
}

// Unwrap returns ErrFieldExpiry.
func (e *FieldExpiryError) Unwrap() error { return ErrFieldExpiry }

// RDB is a snapshot as a file that Redis can load. It may be used until the snapshot is
// released.
type RDB struct {
	s         *Snapshot
	options   RDBOptions
	keys      commands.FileKeys
	libraries [][]byte
}

// RDB returns the snapshot as an RDB file, without what had expired at its position. It looks
// at every key once. The error is a *FieldExpiryError.
func (s *Snapshot) RDB(o RDBOptions) (*RDB, error) {
	r := &RDB{s: s, options: o}
	if o.Content&RDBKeys != 0 {
		now := s.state.Now
		if s.state.System.Importing() == system.ReplicaImport {
			now = 0 // the source decides what has expired, and may yet prolong it
		}
		r.keys = commands.CountFileKeys(s.state.Keys, now)
	}
	if o.Content&RDBLibraries != 0 {
		r.libraries = s.state.Libraries
	}
	r.keys.DropFieldExpiry = !o.For.HoldsFieldExpiry()
	if r.EdgeStreams() > 0 {
		r.keys.OmitEdgeStreams, r.keys.Guard = o.Replica, !o.Replica && o.For.HasOldListpacks()
	}
	if lost := r.Dropped(); lost != nil && !o.DropFieldExpiry {
		return nil, lost
	}
	return r, nil
}

// Dropped tells of the hashes whose fields lose their expiry times in the file. It is nil if
// there are none.
func (r *RDB) Dropped() *FieldExpiryError {
	if !r.keys.DropFieldExpiry || r.keys.TimedHashes == 0 {
		return nil
	}
	return &FieldExpiryError{For: r.options.For, Hashes: r.keys.TimedHashes, First: r.keys.FirstTimed}
}

// Keys is how many keys the file has.
func (r *RDB) Keys() int { return r.keys.Len() }

// TimedHashes is how many of its hashes have fields that expire. If no target was chosen, a
// file with some needs Redis 7.4, and older servers refuse all of it.
func (r *RDB) TimedHashes() int { return r.keys.TimedHashes }

// EdgeStreams is how many streams have a field or value that Redis before 8.8 and later versions
// encode in incompatible ways. A file with such streams suits only the target's side of that change.
func (r *RDB) EdgeStreams() int { return r.keys.EdgeStreams }

// Omitted reports whether the file lacks streams, which Replay must bring.
func (r *RDB) Omitted() bool { return r.keys.OmitEdgeStreams }

// Replay emits the commands that create the omitted streams. emit must not keep its arguments. Do
// not call Once on such a file.
func (r *RDB) Replay(emit func(db int, args [][]byte) error) error {
	return r.keys.Replay(r.options.For, emit)
}

// Once says that the file will be written only once more: see Snapshot.Once.
func (r *RDB) Once() { r.s.Once() }

// WriteTo writes the file: the same bytes each time, and on every replica. Its memory does not
// grow with the data.
func (r *RDB) WriteTo(w io.Writer) (int64, error) {
	state := &r.s.state
	wall := state.Now + state.Keys.Ahead()
	f := rdb.NewFile(w, r.options.For, r.TimedHashes() > 0)
	f.Aux("ctime", strconv.FormatInt(wall/1000, 10))
	f.Aux("raftkv-cluster-id", state.System.ClusterID())
	f.Aux("raftkv-index", strconv.FormatUint(state.Index, 10))
	f.Aux("raftkv-term", strconv.FormatUint(state.Term, 10))
	f.Aux("raftkv-time-ms", strconv.FormatInt(wall, 10))
	f.Aux("raftkv-keys", strconv.Itoa(r.Keys()))
	for _, field := range r.options.Aux {
		f.Aux(field.Name, field.Value)
	}
	for _, code := range r.libraries {
		f.Library(code)
	}
	r.keys.Write(f)
	return f.Close()
}
