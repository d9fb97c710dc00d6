package fsm

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/commands"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
)

// RDBContent selects what an RDB file contains.
type RDBContent uint8

// The parts of an RDB file. The format cannot hold users, settings or EVAL scripts.
const (
	RDBKeys RDBContent = 1 << iota
	RDBLibraries
	RDBAll = RDBKeys | RDBLibraries
)

// RDBOptions configures the content and target server of an RDB file.
type RDBOptions struct {
	Content RDBContent
	For     RDBTarget
	// DropFieldExpiry permits a target that does not support hash field expiry. The fields then
	// never expire.
	DropFieldExpiry bool
	// Replica is set if a command stream follows the file. The streams counted by EdgeStreams are
	// then omitted from the file, and the caller must send the commands from Replay.
	Replica bool
	// Aux is written after the standard auxiliary fields.
	Aux []AuxField
}

// AuxField is an auxiliary field of an RDB file. Redis skips unknown fields.
type AuxField struct{ Name, Value string }

// FieldExpiryError lists hashes with expiring fields, which the target does not support. It wraps
// ErrFieldExpiry.
type FieldExpiryError struct {
	For    RDBTarget
	Hashes int
	First  []commands.FileKey // the first few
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

// RDB is a snapshot in Redis's RDB format. It is valid until the snapshot is released.
type RDB struct {
	s         *Snapshot
	options   RDBOptions
	keys      commands.FileKeys
	libraries [][]byte
}

// RDB prepares an RDB file of the snapshot, omitting expired keys. It scans every key once. The
// only error is a *FieldExpiryError.
func (s *Snapshot) RDB(o RDBOptions) (*RDB, error) {
	r := &RDB{s: s, options: o}
	if o.Content&RDBKeys != 0 {
		now := s.state.Now
		if s.state.System.Importing() == system.ReplicaImport {
			now = 0 // the import's source controls expiry and may still extend a deadline
		}
		r.keys = commands.CountFileKeys(s.state.Keys, now)
	}
	if r.RefStreams() > 0 {
		o.For = o.For.WithStreamRefs()
		r.options = o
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

// Dropped describes the hashes that lose their field deadlines in the file, or returns nil if there
// are none.
func (r *RDB) Dropped() *FieldExpiryError {
	if !r.keys.DropFieldExpiry || r.keys.TimedHashes == 0 {
		return nil
	}
	return &FieldExpiryError{For: r.options.For, Hashes: r.keys.TimedHashes, First: r.keys.FirstTimed}
}

// Keys returns the number of keys in the file.
func (r *RDB) Keys() int { return r.keys.Len() }

// TimedHashes returns the number of hashes with expiring fields. If it is not zero, a file written
// for the default target needs Redis 7.4 or later.
func (r *RDB) TimedHashes() int { return r.keys.TimedHashes }

// RefStreams returns the number of streams with idempotency state or released entries. If it is not
// zero, a file written for the default target needs Redis 8.8, and older targets lose that state.
func (r *RDB) RefStreams() int { return r.keys.RefStreams }

// EdgeStreams returns the number of streams with a field or value whose encoding changed
// incompatibly in Redis 8.8. A file with such streams loads either before 8.8 or from 8.8 on,
// depending on the target, but not both.
func (r *RDB) EdgeStreams() int { return r.keys.EdgeStreams }

// Omitted reports whether the file omits streams that Replay must supply.
func (r *RDB) Omitted() bool { return r.keys.OmitEdgeStreams }

// Replay emits the commands that create the omitted streams. emit must not retain its arguments.
// Replay cannot be combined with SinglePass.
func (r *RDB) Replay(emit func(db int, args [][]byte) error) error {
	return r.keys.Replay(r.options.For, emit)
}

// SinglePass declares that the file will be written only once more; see Snapshot.SinglePass.
func (r *RDB) SinglePass() { r.s.SinglePass() }

// WriteTo streams the file in constant memory. The bytes are the same on every call and every
// replica.
func (r *RDB) WriteTo(w io.Writer) (int64, error) {
	f := rdb.NewFile(revocableWriter{r.s, w}, r.options.For, r.TimedHashes() > 0)
	if s := r.s.Shards(); s.Sharded() {
		f.Aux(AuxGroup, s.Self)
	}
	r.writePreamble(f, r.Keys())
	r.keys.Write(f)
	return f.Close()
}

// writePreamble writes the auxiliary fields and the libraries.
func (r *RDB) writePreamble(f *rdb.File, keys int) {
	state := &r.s.state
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
	for _, code := range r.libraries {
		f.Library(code)
	}
}

// AuxGroup is the auxiliary field that names the group if a file holds only one of several.
const AuxGroup = "raftkv-group"

// SelectSlots makes later RDB files hold exactly the stored keys of the given slots, even if they are hidden.
// The snapshot must be of a sharded cluster, and the spans must name its group.
func (s *Snapshot) SelectSlots(slots shard.Table) {
	s.state.Keys.SelectSlots(&shard.State{Self: s.Shards().Self, Status: shard.Active, Map: shard.Map{Owners: slots}})
}

// RDBTotals holds the results of the RDB methods of the same names, summed over the parts of a file.
type RDBTotals struct{ Keys, TimedHashes, RefStreams, EdgeStreams int }

// Totals returns the counts of r.
func (r *RDB) Totals() RDBTotals {
	return RDBTotals{r.Keys(), r.TimedHashes(), r.RefStreams(), r.EdgeStreams()}
}

// Add adds the counts of a part.
func (t *RDBTotals) Add(p RDBTotals) {
	*t = RDBTotals{t.Keys + p.Keys, t.TimedHashes + p.TimedHashes, t.RefStreams + p.RefStreams, t.EdgeStreams + p.EdgeStreams}
}

// Target returns the target that the file uses in place of the requested target.
func (t *RDBTotals) Target(requested RDBTarget) RDBTarget {
	if t.RefStreams > 0 {
		return requested.WithStreamRefs()
	}
	return requested
}

// WritePart writes r as a part for JoinRDB. Only a part with RDBLibraries has auxiliary fields, and it must
// come first.
func (r *RDB) WritePart(w io.Writer, all RDBTotals) error {
	target, keys := all.Target(r.options.For), r.keys
	keys.Guard = keys.Guard && target.HasOldListpacks()
	err := rdb.WritePart(revocableWriter{r.s, w}, target, func(f *rdb.File) {
		if r.options.Content&RDBLibraries != 0 {
			r.writePreamble(f, all.Keys)
		}
		keys.Write(f)
	})
	return cmp.Or(err, r.s.err()) // an abandoned snapshot may have had nothing more to write
}

// JoinRDB writes one file from the parts that copyParts writes, which must have the same target and totals.
func JoinRDB(w io.Writer, t RDBTarget, all RDBTotals, copyParts func(io.Writer) error) (int64, error) {
	return rdb.Join(w, all.Target(t), all.TimedHashes > 0, copyParts)
}

// Re-exports from package rdb, which the server layer does not import.
type (
	// RDBTarget is the server that a file or payload is written for. The zero value is the oldest
	// Redis that supports the data.
	RDBTarget = rdb.Target
	// RDBReader reads an RDB file.
	RDBReader = rdb.Reader
	// RDBRecord is one record of an RDB file.
	RDBRecord = rdb.Record
)

// The kinds of RDBRecord.
const (
	RecordAux     = rdb.Aux
	RecordLibrary = rdb.Library
	RecordSizes   = rdb.Sizes
	RecordValue   = rdb.Value
	RecordForeign = rdb.Foreign
)

// ErrFieldExpiry means that the target does not support hash field expiry.
var ErrFieldExpiry = rdb.ErrFieldExpiry

// ParseRDBTarget parses one of RDBTargetNames. The empty name gives the zero value.
func ParseRDBTarget(name string) (RDBTarget, error) { return rdb.ParseTarget(name) }

// RDBTargetNames returns the names of the targets, such as redis-7.0 and valkey-9.
func RDBTargetNames() []string { return rdb.TargetNames() }

// NewRDBReader reads the header of an RDB file.
func NewRDBReader(r io.Reader) (*RDBReader, error) { return rdb.NewReader(r) }

// ConvertPayload converts a DUMP payload for the target's RESTORE. Unless drop is set, it returns
// ErrFieldExpiry if fields would lose their deadlines.
func ConvertPayload(payload []byte, t RDBTarget, drop bool) ([]byte, error) {
	return rdb.Convert(payload, t, drop)
}

// ReplayRestore checks whether a RESTORE payload could crash a Redis or Valkey replica. If so, it
// emits equivalent commands and returns true.
func ReplayRestore(args [][]byte, t RDBTarget, emit func(args [][]byte)) (bool, error) {
	return rdb.Replay(args, t, emit)
}

// StreamEffect adapts an effect to a server older than Redis 8.8. It returns nil if the server
// needs no command.
func StreamEffect(args [][]byte) [][]byte { return rdb.StreamEffect(args) }

// Extras is the state that the RDB format cannot represent. Backups store it in auxiliary fields,
// which Redis skips.
//
// Sessions and idempotency keys are omitted: a restored cluster cannot know what ran after the
// backup, and rejecting a session is safer than running a command twice. Members and join tokens
// belong to the old cluster.
type Extras struct {
	Users []system.User
	// UsersWithheld is set if users exist but the caller may not see them.
	UsersWithheld bool
	Settings      []system.Value
	Scripts       [][]byte // loaded with SCRIPT LOAD
	Fence         uint64   // upper bound of the fencing tokens issued
	NeedsToken    bool     // joining requires a token
}

// Auxiliary field names. Each user, setting and script has its own field.
const (
	auxUser          = "raftkv-user" // quoted name, space, rules
	auxUsersWithheld = "raftkv-users-withheld"
	auxSetting       = "raftkv-setting" // name, space, value
	auxScript        = "lua"            // the name Redis used before 7.0, which importers recognize
	auxFence         = "raftkv-fence"
	auxNeedsToken    = "raftkv-needs-join-token"
)

// Extras returns the snapshot's Extras. User rules contain password hashes, so set withUsers only
// for a caller who may run ACL LIST.
func (s *Snapshot) Extras(withUsers bool) Extras {
	state := s.state.System
	e := Extras{Settings: state.Overrides(), Fence: max(s.state.Dedup.Fence(), s.state.Index)}
	_, e.NeedsToken = state.Tokens()
	if users := state.Users(); users != nil && withUsers {
		e.Users = users.List()
	} else if users != nil {
		e.UsersWithheld = users.Len() > 0
	}
	for _, sc := range s.state.Scripts.List {
		if sc.Loaded {
			e.Scripts = append(e.Scripts, sc.Text)
		}
	}
	return e
}

// Aux encodes e as auxiliary fields.
func (e Extras) Aux() []AuxField {
	fields := []AuxField{{auxFence, strconv.FormatUint(e.Fence, 10)}}
	if e.NeedsToken {
		fields = append(fields, AuxField{auxNeedsToken, "yes"})
	}
	if e.UsersWithheld {
		fields = append(fields, AuxField{auxUsersWithheld, "yes"})
	}
	for _, u := range e.Users {
		fields = append(fields, AuxField{auxUser, strconv.Quote(u.Name) + " " + u.Rules})
	}
	for _, v := range e.Settings {
		fields = append(fields, AuxField{auxSetting, v.Name + " " + strconv.FormatInt(v.N, 10)})
	}
	for _, text := range e.Scripts {
		fields = append(fields, AuxField{auxScript, string(text)})
	}
	return fields
}

// ParseAux decodes one auxiliary field into e, ignoring scripts and unknown fields. Errors never
// include the value.
func (e *Extras) ParseAux(name, value string) error {
	var err error
	switch name {
	case auxFence:
		e.Fence, err = strconv.ParseUint(value, 10, 63)
	case auxNeedsToken:
		e.NeedsToken = true
	case auxUsersWithheld:
		e.UsersWithheld = true
	case auxUser:
		var quoted string
		if quoted, err = strconv.QuotedPrefix(value); err == nil {
			user, _ := strconv.Unquote(quoted) // validated by QuotedPrefix
			e.Users = append(e.Users, system.User{Name: user, Rules: strings.TrimPrefix(value[len(quoted):], " "), Born: 1})
		}
	case auxSetting:
		setting, number, _ := strings.Cut(value, " ")
		v := system.Value{Name: setting}
		if v.N, err = strconv.ParseInt(number, 10, 64); err == nil {
			e.Settings = append(e.Settings, v)
		}
	}
	if err != nil {
		return fmt.Errorf("invalid auxiliary field %s", name)
	}
	return nil
}

// applyTo returns state with e's users, settings and join-token requirement.
func (e Extras) applyTo(state *system.State) (_ *system.State, err error) {
	if len(e.Users) > 0 {
		state, err = state.WithUsers(system.NewUsers(1, e.Users))
	}
	if err == nil { // a DEBUG switch should not survive a restore
		state, err = state.WithSettings(slices.DeleteFunc(slices.Clone(e.Settings), func(v system.Value) bool { return v.Name == system.ActiveExpire }))
	}
	if err == nil && e.NeedsToken {
		state, err = state.WithTokens(nil, true)
	}
	return state, err
}
