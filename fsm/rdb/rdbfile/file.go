// Package rdbfile writes a snapshot as one of Redis's RDB files, for backups and replicas. It also defines
// the auxiliary fields that hold what the format cannot. Package rdb has the encoding itself.
package rdbfile

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/generic"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/rdb/indexes"
	"github.com/raftkv/raftkv/fsm/replycache"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/snapshot"
	"github.com/raftkv/raftkv/fsm/system"
)

// Content selects what an RDB file contains.
type Content uint8

// The parts of an RDB file. The format cannot hold users, settings or EVAL scripts.
const (
	Keys Content = 1 << iota
	Libraries
	All = Keys | Libraries
)

// Options configures the content and target server of an RDB file.
type Options struct {
	Content Content
	For     Target
	// DropFieldExpiry permits a target that does not support hash field expiry. The fields then
	// never expire.
	DropFieldExpiry bool
	// Replica is set if a command stream follows the file. The streams counted by EdgeStreams are
	// then omitted from the file, and the caller must send the commands from Replay.
	Replica bool
	// Replies includes the sessions and idempotency keys that belong to the file's keys; see AuxReplies.
	Replies bool
	// Aux is written after the standard auxiliary fields.
	Aux []AuxField
}

// AuxField is an auxiliary field of an RDB file. Redis skips unknown fields.
type AuxField struct{ Name, Value string }

// FieldExpiryError lists hashes with expiring fields, which the target does not support. It wraps
// ErrFieldExpiry.
type FieldExpiryError struct {
	For    rdb.Target
	Hashes int
	First  []generic.FileKey // the first few
}

// Error returns the count and the first key names on one line.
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

// A Lease is the snapshot's permission to keep its data, which the Machine may withdraw.
type Lease interface {
	// Err returns why the snapshot can no longer be written, or nil.
	Err() error
	// Writer wraps w so that it fails once Err does.
	Writer(w io.Writer) io.Writer
}

// File is a snapshot in Redis's RDB format. It is valid until the snapshot is released.
type File struct {
	state     *snapshot.Frozen
	lease     Lease
	options   Options
	keys      generic.FileKeys
	libraries [][]byte
}

// New prepares an RDB file of a snapshot, omitting expired keys. It scans every key once. The
// only errors are a *ModuleError, a *FieldExpiryError and ErrLibraries.
func New(state *snapshot.Frozen, lease Lease, o Options) (*File, error) {
	r := &File{state: state, lease: lease, options: o}
	if o.Content&Keys != 0 {
		now := state.Now
		if state.System.Importing() == system.ReplicaImport {
			now = 0 // the import's source controls expiry and may still extend a deadline
		}
		r.keys = generic.CountFileKeys(state.Keys, now)
	}
	if refused := o.For.refuseKeys(&r.keys); refused != nil {
		return nil, refused
	}
	if r.RefStreams() > 0 {
		o.For = o.For.WithSearch(o.For.Search().Release) // the format may change, but not the server
		o.For.Target = o.For.WithStreamRefs()
		r.options = o
	}
	if o.Content&Libraries != 0 {
		r.libraries = state.Libraries
	}
	if o.For.Target == rdb.Redis62 {
		if len(r.libraries) > 0 {
			return nil, ErrLibraries
		}
		// That server compiles the scripts, and rejects the file if one has a shebang.
		r.options.Aux = slices.DeleteFunc(slices.Clone(o.Aux), func(f AuxField) bool { return f.Name == auxScript && strings.HasPrefix(f.Value, "#!") })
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

// Dropped describes the hashes that lose their field deadlines in the file, or returns nil if there
// are none.
func (r *File) Dropped() *FieldExpiryError {
	if !r.keys.DropFieldExpiry || r.keys.TimedHashes == 0 {
		return nil
	}
	return &FieldExpiryError{For: r.options.For.Target, Hashes: r.keys.TimedHashes, First: r.keys.FirstTimed}
}

// Keys returns the number of keys in the file.
func (r *File) Keys() int { return r.keys.Len() }

// TimedHashes returns the number of hashes with expiring fields. If it is not zero, a file written
// for the default target needs Redis 7.4 or later.
func (r *File) TimedHashes() int { return r.keys.TimedHashes }

// RefStreams returns the number of streams with idempotency state or released entries. If it is not
// zero, a file written for the default target needs Redis 8.8, and older targets lose that state.
func (r *File) RefStreams() int { return r.keys.RefStreams }

// EdgeStreams returns the number of streams with a field or value whose encoding changed
// incompatibly in Redis 8.8. A file with such streams loads either before 8.8 or from 8.8 on,
// depending on the target, but not both.
func (r *File) EdgeStreams() int { return r.keys.EdgeStreams }

// ModuleKeys returns the number of keys that only a server with modules can load.
func (r *File) ModuleKeys() (n int) {
	all := Target{}.WithoutModules().LackingTypes()
	for id, of := range r.keys.ByType {
		if all.Contains(backlog.Type(id)) {
			n += of.Keys
		}
	}
	return n
}

// Omitted reports whether the file omits streams that Replay must supply.
func (r *File) Omitted() bool { return r.keys.OmitEdgeStreams }

// Replay emits the commands that create the omitted streams. emit must not retain its arguments.
// Replay cannot be combined with SinglePass.
func (r *File) Replay(emit func(db int, args [][]byte) error) error {
	return r.keys.Replay(r.options.For.Target, emit)
}

// SinglePass declares that the file will be written only once more; see fsm.Snapshot.SinglePass.
func (r *File) SinglePass() { r.state.Keys.SinglePass() }

// WriteTo streams the file in constant memory. The bytes are the same on every call and every
// replica.
func (r *File) WriteTo(w io.Writer) (int64, error) {
	f := rdb.NewFile(r.lease.Writer(w), r.options.For.Target, r.TimedHashes() > 0)
	if s := r.state.System.Shards(); s.Sharded() {
		f.Aux(AuxGroup, s.Self)
	}
	r.writePreamble(f, r.Keys())
	r.writeReplies(f)
	r.keys.Write(f)
	return f.Close()
}

// writePreamble writes the auxiliary fields and the libraries.
func (r *File) writePreamble(f *rdb.File, keys int) {
	state := r.state
	wall := state.Now + state.Keys.WallOffset()
	f.Aux("ctime", strconv.FormatInt(wall/1000, 10))
	f.Aux("raftkv-cluster-id", state.System.ClusterID())
	f.Aux("raftkv-index", strconv.FormatUint(state.Index, 10))
	f.Aux("raftkv-term", strconv.FormatUint(state.Term, 10))
	f.Aux("raftkv-time-ms", strconv.FormatInt(wall, 10))
	f.Aux("raftkv-keys", strconv.Itoa(keys))
	for _, field := range r.options.Aux {
		f.Aux(field.Name, field.Value)
	}
	if r.options.Content&Libraries != 0 {
		indexes.Write(f, state.Keys.Catalog(), r.options.For.Search())
	}
	for _, code := range r.libraries {
		f.Library(code)
	}
}

// AuxReplies is the auxiliary field that holds one payload of replycache.Frozen.Backup. The fields precede the keys of
// their part, so that a restore can reserve the idempotency keys first; see Reservations.
const AuxReplies = "raftkv-replies"

// Reservations returns the payload that reserves the idempotency keys in a field AuxReplies; see replycache.Reservations.
func Reservations(payload []byte) []byte { return replycache.Reservations(payload) }

func (r *File) writeReplies(f *rdb.File) {
	if s := r.state; r.options.Replies && !s.ReplyCache.Empty() {
		scope := replycache.Scope{Now: s.Now, WallOffset: s.Keys.WallOffset(), HasSlot: s.Keys.HasSlot}
		s.ReplyCache.Backup(scope, func(payload []byte) bool {
			f.Aux(AuxReplies, string(payload))
			return f.Err() == nil
		})
	}
}

// IndexCommands returns the commands that create the search indexes and spelling dictionaries, unless the file is for a
// server with the search module.
func (r *File) IndexCommands() (lines []string) {
	if r.options.For.Search().Searches() {
		return nil
	}
	for _, x := range indexes.FromCatalog(r.state.Keys.Catalog()) {
		lines = append(lines, schema.Quote(x.Commands)...)
	}
	return lines
}

// NeedsSearch reports whether the file is for a server with the search module, and has indexes or dictionaries. losses
// then describes the indexes that the server does not load as they are defined.
func (r *File) NeedsSearch() (needs bool, losses []string) {
	c, server := r.state.Keys.Catalog(), r.options.For.Search()
	if !server.Searches() || r.options.Content&Libraries == 0 {
		return false, nil
	}
	return len(c.List())+len(c.Dictionaries()) > 0, server.Losses(c)
}

// AuxGroup is the auxiliary field that names the group if a file holds only one of several.
const AuxGroup = "raftkv-group"

// Totals holds the results of the File methods of the same names, summed over the parts of a file.
type Totals struct {
	Keys, TimedHashes, RefStreams, EdgeStreams int
	ModuleKeys                                 int `json:",omitempty"`
}

// Totals returns the counts of r.
func (r *File) Totals() Totals {
	return Totals{r.Keys(), r.TimedHashes(), r.RefStreams(), r.EdgeStreams(), r.ModuleKeys()}
}

// Add adds the counts of a part.
func (t *Totals) Add(p Totals) {
	*t = Totals{t.Keys + p.Keys, t.TimedHashes + p.TimedHashes, t.RefStreams + p.RefStreams, t.EdgeStreams + p.EdgeStreams, t.ModuleKeys + p.ModuleKeys}
}

// Target returns the target that the file uses in place of the requested target.
func (t *Totals) Target(requested Target) rdb.Target {
	if t.RefStreams > 0 {
		return requested.WithStreamRefs()
	}
	return requested.Target
}

// WritePart writes r as a part for Join. Only a part with Libraries has auxiliary fields other than AuxReplies,
// and it must come first.
func (r *File) WritePart(w io.Writer, all Totals) error {
	target, keys := all.Target(r.options.For), r.keys
	keys.Guard = keys.Guard && target.HasOldListpacks()
	err := rdb.WritePart(r.lease.Writer(w), target, func(f *rdb.File) {
		if r.options.Content&Libraries != 0 {
			r.writePreamble(f, all.Keys)
		}
		r.writeReplies(f)
		keys.Write(f)
	})
	return cmp.Or(err, r.lease.Err()) // an abandoned snapshot may have had nothing more to write
}

// Join writes one file from the parts that copyParts writes, which must have the same target and totals.
func Join(w io.Writer, t Target, all Totals, copyParts func(io.Writer) error) (int64, error) {
	return rdb.Join(w, all.Target(t), all.TimedHashes > 0, copyParts)
}
