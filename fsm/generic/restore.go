package generic

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

const restoreSyntax = "key ttl serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]"

var specRestore = spec.Command{
	Name: "RESTORE", Syntax: restoreSyntax,
	Group: spec.Generic, Keys: spec.OneKey(spec.OW | spec.Update), Flags: spec.DenyOOM, Categories: spec.CatDangerous,
	Since: "2.6.0", Cost: "O(N) with N the size of the value, O(N*log(N)) for sorted sets",
	Summary: "Creates a key from a DUMP payload, including payloads from Redis up to 8.8 and Valkey up to 9.1.",
}

var specRestoreAsking = spec.Command{
	Name: "RESTORE-ASKING", Syntax: restoreSyntax,
	Group: spec.Server, Keys: spec.OneKey(spec.OW | spec.Update), Flags: spec.DenyOOM | spec.Asking,
	Categories: spec.CatKeyspace | spec.CatDangerous, NoGroupCategory: true,
	Since: "3.0.0", Cost: "O(N) with N the size of the value, O(N*log(N)) for sorted sets",
	Summary: "Same as RESTORE. Sent by Redis's MIGRATE.",
}

// decoder restores the values of a table of types.
type decoder struct{ types *datatype.Table }

func restoreCommands(types *datatype.Table) (list []command.Command) {
	d := decoder{types}
	for _, s := range []spec.Command{specRestore, specRestoreAsking} {
		list = append(list, command.Command{
			Command: s, From: feature.Dump, Write: d.restore, Effects: asRestore,
			Grows: d.growth, Expands: d.minGrowth, LegacySteps: d.legacySteps,
		})
	}
	return list
}

type restoreOptions struct {
	replace, absolute bool
	usage             keyspace.Usage
}

func (d decoder) restore(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	opts, err := parseRestoreOptions(args)
	if err != nil {
		return err
	}
	if !opts.replace && t.Exists(args[1]) {
		return resp.ErrBusyKey
	}
	at, err := command.ParseInt(args[2])
	switch {
	case err != nil:
		return err
	case at < 0:
		return resp.ErrRestoreTTL
	}
	deadline, expired := restoreDeadline(t, at, opts.absolute)
	if !validPayload(t.ClusterVersion, args[3]) {
		return resp.ErrPayload
	}
	text, value, err := d.decode(t, args[3])
	if err != nil {
		t.Spend(command.CopySteps(rdb.MaxUnpacked(args[3]))) // charge for decompressing the invalid part
		if errors.Is(err, rdb.ErrTooLarge) {
			return resp.LimitError(resp.ErrBadFormat)
		}
		return resp.ErrBadFormat
	}
	if expired || value != nil && t.Types().Discards(value) {
		command.Remove(t, args[1]) // not a change if the key did not exist
		w.OK()
		return nil
	}
	replaces := t.Exists(args[1])
	if value == nil {
		t.SetString(args[1], text, deadline)
	} else {
		t.Set(args[1], value, deadline)
	}
	t.SetUsage(args[1], opts.usage)
	if replaces { // Redis deletes the old value first
		t.Notify(keyspace.Creations, "new", args[1])
	}
	t.Notify(keyspace.Generic, "restore", args[1])
	t.NotifyOverwrite(args[1])
	w.OK()
	return nil
}

// validPayload reports whether payload has a correct checksum and an RDB version that every node
// can read.
func validPayload(clusterVersion uint64, payload []byte) bool {
	if clusterVersion < feature.Import {
		return rdb.Check74(payload) == nil
	}
	return rdb.Check(payload) == nil
}

// minGrowth implements Command.Expands. It returns the uncompressed size of a payload. A small payload is not
// decoded, because LZF expands by a factor of 88 at most.
func (d decoder) minGrowth(v *keyspace.View, args command.Args) (n int64) {
	const small = 64 << 10
	if len(args[3]) <= small {
		return 0
	}
	if n, ok := rdb.StringLen(args[3]); ok {
		return int64(n)
	}
	valid := d.estimate(v, args[3], func(e datatype.Estimate) bool {
		n += e.Min
		return command.Prepay(v, e.Steps) == nil
	})
	if !valid {
		v.Spend(command.CopySteps(rdb.MaxUnpacked(args[3]))) // charge for decompressing the invalid part
		return 0
	}
	return n
}

// estimate calls fn with the cost of each part of the value in payload, and reports whether all parts were valid.
func (d decoder) estimate(v *keyspace.View, payload []byte, fn func(datatype.Estimate) bool) bool {
	return validPayload(v.ClusterVersion, payload) && decodeParts(v, payload, func(o *rdb.Object) bool {
		typ := d.types.TypeOf(o, v.ClusterVersion)
		return typ != nil && fn(typ.Estimate(v, o))
	}) == nil
}

// decodeParts is rdb.DecodeParts with the rules of the cluster version.
func decodeParts(v *keyspace.View, payload []byte, fn func(*rdb.Object) bool) error {
	if v.ClusterVersion < feature.Import {
		o, err := rdb.Decode74(payload, keyspace.MaxString)
		if err == nil && !fn(o) {
			return rdb.ErrFormat
		}
		return err
	}
	if v.ClusterVersion < feature.ReloadableValues {
		return rdb.DecodeParts(v.Memory, payload, func(o *rdb.Object) bool { return (o.Stream == nil || !o.Stream.WrongLength()) && fn(o) })
	}
	if v.Offline() {
		return rdb.DecodeUnlimited(payload, fn)
	}
	return rdb.DecodeParts(v.Memory, payload, fn)
}

// restoreDeadline converts the ttl argument to a deadline (0 for none) and reports whether it has
// passed.
func restoreDeadline(t *keyspace.Txn, ms int64, absolute bool) (d keyspace.Deadline, expired bool) {
	switch {
	case ms == 0:
		return 0, false
	case absolute:
		d = command.WallDeadline(t, ms)
	case command.TTLOverflows(t, ms): // overflow counts as expired, as in Redis
		return 0, true
	default:
		d = keyspace.Deadline(t.Now() + ms)
	}
	return d, t.ByLog(d) <= t.Logged()
}

// decode returns the string or collection in payload.
func (d decoder) decode(t *keyspace.Txn, payload []byte) (text []byte, value datatype.Value, err error) {
	var r datatype.Restorer
	err = decodeParts(&t.View, payload, func(o *rdb.Object) bool {
		typ := d.types.TypeOf(o, t.ClusterVersion)
		if typ == nil {
			return false
		}
		if e := typ.Estimate(&t.View, o); command.Prepay(&t.View, e.Steps) != nil || !t.Memory.Reserve(e.Typical) {
			return false
		}
		if o.Kind == rdb.String {
			text = o.Items[0]
			return true
		}
		if r.Add == nil {
			r = typ.Restore(t, o)
		}
		return r.Add()
	})
	if err != nil || r.Done == nil {
		return text, nil, err
	}
	if value = r.Done(); value == nil {
		return nil, nil, rdb.ErrFormat
	}
	return nil, value, nil
}

func parseRestoreOptions(args command.Args) (opts restoreOptions, err error) {
	u := &opts.usage
	u.IdleSeconds, u.Frequency = -1, -1
	for i := 4; i < len(args); i++ {
		more := i+1 < len(args)
		switch {
		case command.Is(args[i], "REPLACE"):
			opts.replace = true
		case command.Is(args[i], "ABSTTL"):
			opts.absolute = true
		case command.Is(args[i], "IDLETIME") && more && u.Frequency < 0:
			i++
			u.IdleSeconds, err = parseUpTo(args[i], math.MaxInt64, resp.ErrRestoreIdle)
		case command.Is(args[i], "FREQ") && more && u.IdleSeconds < 0:
			i++
			u.Frequency, err = parseUpTo(args[i], math.MaxUint8, resp.ErrRestoreFreq)
		default:
			err = resp.ErrSyntax
		}
		if err != nil {
			return opts, err
		}
	}
	return opts, nil
}

// parseUpTo parses an integer in [0, hi]. It returns errRange for an integer outside that range.
func parseUpTo(arg []byte, hi int64, errRange resp.Error) (int64, error) {
	n, err := command.ParseInt(arg)
	if err == nil && (n < 0 || n > hi) {
		err = errRange
	}
	return n, err
}

// growth implements Command.Grows. A string need not be decoded, because its
// length is in the payload header.
func (d decoder) growth(v *keyspace.View, args command.Args) int64 {
	if n, ok := rdb.StringLen(args[3]); ok {
		return maxKeyOverhead + command.StringCost(int64(n))
	}
	return d.maxSize(v, args[3])
}

// maxKeyOverhead bounds the memory a key uses beyond its name and members.
const maxKeyOverhead = 256

// maxSize bounds the memory of a restored collection. It must decode the payload, which does not record a size.
func (d decoder) maxSize(v *keyspace.View, payload []byte) int64 {
	n := int64(maxKeyOverhead)
	valid := d.estimate(v, payload, func(e datatype.Estimate) bool {
		n += e.Max
		return true
	})
	if !valid {
		return 0
	}
	return n
}

// legacySteps charges by decoded size, since a call may decompress a large payload and then fail.
func (d decoder) legacySteps(_ *command.Command, v *keyspace.View, args command.Args) int {
	return int(d.maxSize(v, args[3])) / 16
}

var asRestore = command.Effect{Emit: emitRestoreCall}

// emitRestoreCall forwards the payload if Redis 7.0 can read it, and emits the new value otherwise.
func emitRestoreCall(t *keyspace.Txn, args command.Args) {
	const trailer, lastType = 2 + 8, 19 // version and checksum; RDB_TYPE_STREAM_LISTPACKS_2
	payload := args[3]
	e, ok := t.Get(args[1])
	if !ok || payload[0] > lastType || binary.LittleEndian.Uint16(payload[len(payload)-trailer:]) > rdb.Version {
		command.EmitValues(t, args)
		return
	}
	command.EmitRestore(t, e, payload)
	if v, ok := e.Value().(command.Configured); ok && t.ClusterVersion >= feature.RestoredSettings {
		v.EmitSettings(t, e.Key())
	}
}
