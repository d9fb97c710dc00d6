package commands

import (
	"errors"
	"math"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/list"
	"github.com/raftkv/raftkv/fsm/internal/zset"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// dumpCodec converts a collection type to and from DUMP payloads.
type dumpCodec struct {
	kind rdb.Kind
	// dump returns the payload of the value at key, which must have the codec's type.
	dump func(v *keyspace.View, key []byte) []byte
	// make starts restoring a value. The decoder refills o with each successive part of the
	// payload.
	make func(t *keyspace.Txn, o *rdb.Object) restorer
}

// restorer builds a value from the parts of a payload.
type restorer struct {
	// add consumes the current part. It returns false if the part is invalid, for example a
	// duplicate member.
	add func() bool
	// done returns the value, or nil if it is invalid. The value is empty if all its fields have
	// expired.
	done func() keyspace.Collection
}

// dumpCodecs is indexed by type. Strings need no codec.
var dumpCodecs = [...]dumpCodec{
	keyspace.Hash:   hashCodec,
	keyspace.List:   listCodec,
	keyspace.Set:    setCodec,
	keyspace.Stream: streamCodec,
	keyspace.ZSet:   zsetCodec,
}

var declDump = Command{
	Command: spec.Command{
		Name: "DUMP", Differs: true, Syntax: "key",
		Group: spec.Generic, Keys: spec.OneKey(spec.RO | spec.Access),
		Tips:  []string{"nondeterministic_output"},
		Since: "2.6.0", Cost: "O(N) with N the size of the value",
		Summary: "Serializes a value in Redis's format, for RESTORE on RaftKV or Redis.",
	},
	From:        feature.Dump,
	Read:        cmdDump,
	LegacySteps: legacyTotal,
}

func cmdDump(v *keyspace.View, args Args, w *resp.Writer) error {
	e, ok := v.Get(args[1])
	if !ok {
		w.Null()
		return nil
	}
	if text, _ := e.Text(); text.Len() > longDump && v.ClusterVersion >= feature.FastDump {
		dumpLongString(v, text, w)
		return nil
	}
	payload := dumpPayload(v, args[1], e)
	v.Spend(dumpSteps(e, payload))
	w.Bulk(payload)
	return nil
}

const (
	// longDump is the string length above which DUMP skips compression, so its payload no longer
	// matches Redis's byte for byte. A running read blocks writes, and LZF takes up to a second per
	// 100 MB.
	longDump = 4 << 20
)

// dumpLongString writes the DUMP reply directly from the string's chunks.
func dumpLongString(v *keyspace.View, text keyspace.Text, w *resp.Writer) {
	var chunks [][]byte
	text.Each(func(chunk []byte) { chunks = append(chunks, chunk) })
	v.Spend(text.Len() / 16)
	w.BulkParts(rdb.LongStringPayload(v.Memory, chunks))
}

// dumpSteps returns the cost of producing payload. Incompressible data is the slowest.
func dumpSteps(e keyspace.Entry, payload []byte) int {
	const maxTableSteps = 2000 // compressor setup
	steps := min(e.Size()/8, maxTableSteps) + e.Size()/48 + len(payload)/4
	if c, is := e.Value().(keyspace.Collection); is {
		steps += c.Len() * lookupSteps
	}
	return steps
}

// dumpPayload returns the DUMP payload of e.
func dumpPayload(v *keyspace.View, key []byte, e keyspace.Entry) []byte {
	if text, isText := e.Text(); isText {
		if !v.Memory.Reserve(text.Len()) {
			return nil
		}
		return rdb.StringPayload(v.Memory, flatten(text))
	}
	return dumpCodecs[e.Type()].dump(v, key)
}

const restoreSyntax = "key ttl serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]"

var declRestore = Command{
	Command: spec.Command{
		Name: "RESTORE", Syntax: restoreSyntax,
		Group: spec.Generic, Keys: spec.OneKey(spec.OW | spec.Update), Flags: spec.DenyOOM, Categories: spec.CatDangerous,
		Since: "2.6.0", Cost: "O(N) with N the size of the value, O(N*log(N)) for sorted sets",
		Summary: "Creates a key from a DUMP payload, including payloads from Redis up to 8.8 and Valkey up to 9.1.",
	},
	From:        feature.Dump,
	Write:       cmdRestore,
	Grows:       restoreGrowth,
	Expands:     expandsByRestore,
	Effects:     asRestore,
	LegacySteps: legacyRestore,
}

var declRestoreAsking = Command{
	Command: spec.Command{
		Name: "RESTORE-ASKING", Syntax: restoreSyntax,
		Group: spec.Server, Keys: spec.OneKey(spec.OW | spec.Update), Flags: spec.DenyOOM | spec.Asking,
		Categories: spec.CatKeyspace | spec.CatDangerous, NoGroupCategory: true,
		Since: "3.0.0", Cost: "O(N) with N the size of the value, O(N*log(N)) for sorted sets",
		Summary: "Same as RESTORE. Sent by Redis's MIGRATE.",
	},
	From:        feature.Dump,
	Write:       cmdRestore,
	Grows:       restoreGrowth,
	Expands:     expandsByRestore,
	Effects:     asRestore,
	LegacySteps: legacyRestore,
}

type restoreOptions struct {
	replace, absolute bool
	usage             keyspace.Usage
}

func cmdRestore(t *keyspace.Txn, args Args, w *resp.Writer) error {
	opts, err := parseRestoreOptions(args)
	if err != nil {
		return err
	}
	if !opts.replace && t.Exists(args[1]) {
		return resp.ErrBusyKey
	}
	at, err := parseInt(args[2])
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
	text, value, err := restoreValue(t, args[3])
	if err != nil {
		t.Spend(copySteps(rdb.MaxUnpacked(args[3]))) // charge for decompressing the invalid part
		if errors.Is(err, rdb.ErrTooLarge) {
			return resp.LimitError(resp.ErrBadFormat)
		}
		return resp.ErrBadFormat
	}
	if expired || value != nil && value.Len() == 0 && value.Type() != keyspace.Stream {
		remove(t, args[1]) // not a change if the key did not exist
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

// expandsByRestore returns the uncompressed size of a payload. A small payload is not decoded,
// because LZF expands by a factor of 88 at most.
func expandsByRestore(v *keyspace.View, args Args) (n int64) {
	const small, minOverhead = 64 << 10, 2
	if len(args[3]) <= small {
		return 0
	}
	if n, ok := rdb.StringLen(args[3]); ok {
		return int64(n)
	}
	add := func(items [][]byte) {
		for _, b := range items {
			n += int64(len(b)) + minOverhead
		}
	}
	valid := validPayload(v.ClusterVersion, args[3]) && eachPart(v, args[3], func(o *rdb.Object) bool {
		if add(o.Items); o.Kind == rdb.Stream {
			n += (streamGrowth(o.Stream) + streamRefsGrowth(v, o.Stream)) / 2
		}
		return prepay(v, restoreSteps(o)) == nil
	})
	if !valid {
		v.Spend(copySteps(rdb.MaxUnpacked(args[3]))) // charge for decompressing the invalid part
		return 0
	}
	return n
}

// eachPart calls fn for each part of the value in payload and reports whether all parts were valid.
func eachPart(v *keyspace.View, payload []byte, fn func(*rdb.Object) bool) bool {
	return decodeParts(v, payload, fn) == nil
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
		d = wallDeadline(t, ms)
	case ttlOverflows(t, ms): // overflow counts as expired, as in Redis
		return 0, true
	default:
		d = keyspace.Deadline(t.Now() + ms)
	}
	return d, t.ByLog(d) <= t.Logged()
}

// restoreValue decodes the string or collection in payload.
func restoreValue(t *keyspace.Txn, payload []byte) (text []byte, value keyspace.Collection, err error) {
	var m restorer
	err = decodeParts(&t.View, payload, func(o *rdb.Object) bool {
		if prepay(&t.View, restoreSteps(o)) != nil || !t.Memory.Reserve(restoreBytes(o)) {
			return false
		}
		if o.Kind == rdb.String {
			text = o.Items[0]
			return true
		}
		for i := 0; m.add == nil; i++ {
			if dumpCodecs[i].make != nil && dumpCodecs[i].kind == o.Kind {
				m = dumpCodecs[i].make(t, o)
			}
		}
		return m.add()
	})
	if err != nil || m.done == nil {
		return text, nil, err
	}
	if value = m.done(); value == nil {
		return nil, nil, rdb.ErrFormat
	}
	return nil, value, nil
}

// restoreBytes estimates the memory that one part of a value takes once it is inserted.
func restoreBytes(o *rdb.Object) (n int) {
	const recordOverhead = 16
	for _, item := range o.Items {
		switch o.Kind {
		case rdb.List:
			n += list.TightCost(len(item))
		case rdb.ZSet:
			n += zset.Cost(1, len(item))
		default:
			n += len(item) + recordOverhead
		}
	}
	if o.Kind == rdb.Stream {
		n += int(streamGrowth(o.Stream) / 2)
	}
	return n + 2*len(o.Expires)*recordOverhead
}

// restoreSteps returns the cost of decoding and inserting one part of a value.
func restoreSteps(o *rdb.Object) (steps int) {
	each := rankSteps
	switch o.Kind {
	case rdb.List:
		each = lookupSteps
	case rdb.ZSet:
		each = scoreSteps
	case rdb.Stream:
		steps = int(streamGrowth(o.Stream)) / 8
	}
	for _, item := range o.Items {
		steps += each + len(item)/16
	}
	return steps
}

func parseRestoreOptions(args Args) (opts restoreOptions, err error) {
	u := &opts.usage
	u.IdleSeconds, u.Frequency = -1, -1
	for i := 4; i < len(args); i++ {
		more := i+1 < len(args)
		switch {
		case is(args[i], "REPLACE"):
			opts.replace = true
		case is(args[i], "ABSTTL"):
			opts.absolute = true
		case is(args[i], "IDLETIME") && more && u.Frequency < 0:
			i++
			u.IdleSeconds, err = parseUpTo(args[i], math.MaxInt64, resp.ErrRestoreIdle)
		case is(args[i], "FREQ") && more && u.IdleSeconds < 0:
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
	n, err := parseInt(arg)
	if err == nil && (n < 0 || n > hi) {
		err = errRange
	}
	return n, err
}

// restoreGrowth estimates the memory that RESTORE adds. A string need not be decoded, because its
// length is in the payload header.
func restoreGrowth(v *keyspace.View, args Args) int64 {
	if n, ok := rdb.StringLen(args[3]); ok {
		return maxKeyOverhead + stringCost(int64(n))
	}
	return restoredSize(v, args[3])
}

// maxKeyOverhead bounds the memory a key uses beyond its name and members.
const maxKeyOverhead = 256

// restoredSize bounds the memory of a restored collection. It must decode the payload, which does
// not record a size, and assumes the worst-case overhead per member.
func restoredSize(v *keyspace.View, payload []byte) int64 {
	n := int64(maxKeyOverhead)
	valid := validPayload(v.ClusterVersion, payload) && eachPart(v, payload, func(o *rdb.Object) bool {
		overhead := int64(maxRecordOverhead)
		if o.Kind == rdb.List {
			overhead = maxElementOverhead
		}
		for _, b := range o.Items {
			n += 2*int64(len(b)) + int64(len(b))/4 + overhead
		}
		if o.Kind == rdb.Stream {
			n += streamGrowth(o.Stream) + streamRefsGrowth(v, o.Stream)
		}
		return true
	})
	if !valid {
		return 0
	}
	return n
}

// maxElementOverhead bounds the per-element overhead of a list.
const maxElementOverhead = 16

// maxRecordOverhead bounds the per-record overhead of any table.
const maxRecordOverhead = 128
