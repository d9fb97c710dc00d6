package rdb

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Target is the server release that a file or payload is written for. Later releases can read it
// too, as they would the target's own output.
type Target uint8

// Supported targets.
const (
	// Oldest is the oldest Redis that can hold the data: 7.0, 7.4 if any hash field expires, or 8.8
	// if a stream has refs.
	Oldest Target = iota
	Redis70
	Redis72
	Redis74
	Redis80 // up to 8.6
	Redis8  // 8.8 and later
	Valkey72
	Valkey8
	Valkey90
	Valkey9 // 9.1 and later
	// redis88 replaces Oldest and Redis8 for data that needs it; see WithStreamRefs.
	redis88
	// Redis62 is for files only, which Redis 5.0 to 6.2 load. ParseTarget does not know it.
	Redis62
)

var targets = [...]struct {
	name    string
	version int
}{
	Oldest:   {"oldest", Version},
	Redis70:  {"redis-7.0", Version},
	Redis72:  {"redis-7.2", versionRedis72},
	Redis74:  {"redis-7.4", versionRedis74},
	Redis80:  {"redis-8.0", versionRedis74},
	Redis8:   {"redis-8", versionRedis74},
	Valkey72: {"valkey-7.2", versionRedis72},
	Valkey8:  {"valkey-8", versionRedis72},
	Valkey90: {"valkey-9.0", versionValkey9},
	Valkey9:  {"valkey-9", versionValkey9},
	redis88:  {"redis-8", versionRedis88},
	Redis62:  {"redis-6.2", versionRedis50},
}

// TargetNames returns the names of all targets except Oldest.
func TargetNames() (names []string) {
	for _, t := range targets[Redis70:redis88] {
		names = append(names, t.name)
	}
	return names
}

// ParseTarget returns the named target. An empty name means Oldest.
func ParseTarget(name string) (Target, error) {
	for i, t := range targets[:redis88] {
		if name == "" || strings.EqualFold(name, t.name) {
			return Target(i), nil
		}
	}
	return 0, fmt.Errorf("the target %q is none of %s", name, strings.Join(TargetNames(), ", "))
}

// String returns the name accepted by ParseTarget.
func (t Target) String() string { return targets[t].name }

// HoldsFieldExpiry reports whether t supports hash field expiry.
func (t Target) HoldsFieldExpiry() bool { return t == Oldest || t.version(false) >= versionRedis74 }

// version returns the RDB version for t. timed reports whether any hash field expires.
func (t Target) version(timed bool) int {
	if t == Oldest && timed {
		return versionRedis74
	}
	return targets[t].version
}

// streamForm returns t's stream form, which includes consumer active times since Redis 7.2.
func (t Target) streamForm() byte {
	if t == redis88 {
		return formStream5
	}
	if t == Redis62 {
		return formStream
	}
	if t.version(false) >= versionRedis72 {
		return formStream3
	}
	return formStream2
}

// streamWriter returns a writer for the body of a stream in t's form.
func (t Target) streamWriter(w *writer) *StreamWriter {
	s := &StreamWriter{w: w, form: t.streamForm(), skipEmptyNodes: true}
	s.pack.short = !t.HasOldListpacks()
	s.body.short = s.pack.short
	return s
}

func (t Target) valkeyHashes() bool { return t.version(true) == versionValkey9 }

// canLoad reports whether t can load form.
func (t Target) canLoad(form byte) bool {
	switch form {
	case formSetListpack, formStream3:
		return t.version(false) >= versionRedis72
	case formHashMetadata, formHashListpackX:
		return t.version(true) == versionRedis74
	case formHashValkey:
		return t.valkeyHashes()
	}
	return form <= formStream2
}

// ErrFieldExpiry is returned when the target does not support hash field expiry.
var ErrFieldExpiry = errors.New("the target cannot hold fields that expire")

// Convert re-encodes payload so that t's RESTORE accepts it, returning payload itself if no change
// is needed. If t does not support field expiry, Convert returns ErrFieldExpiry unless drop is set,
// in which case all fields, even expired fields, become persistent. It may also return ErrPayload
// or ErrFormat. Whether the server has the type of a module value is for the caller to know.
func Convert(payload []byte, t Target, drop bool) ([]byte, error) {
	if err := Check(payload); err != nil {
		return nil, err
	}
	from := versionOf(payload)
	form := formIn(payload[0], from)
	if _, supported := kindOf(form); form == formModule || supported && t.canLoad(form) && !isNonPortable(payload, form) {
		to := t.version(isTimed(form))
		if from == to || from <= min(to, versionRedis72) {
			return payload, nil
		}
		return Seal(slices.Clone(payload[:len(payload)-footerSize]), uint16(to)), nil
	}
	o, err := Decode(payload, MaxDecoded)
	if err != nil {
		return nil, err
	}
	timed := slices.ContainsFunc(o.Expires, func(at int64) bool { return at != 0 })
	if timed && !t.HoldsFieldExpiry() && !drop {
		return nil, ErrFieldExpiry
	}
	timed = timed && t.HoldsFieldExpiry()
	t = t.forStream(o.Stream)
	w := &writer{}
	w.object(o, t, timed)
	return w.end(uint16(t.version(timed))), nil
}

// isNonPortable reports whether payload has listpacks that only some servers can read.
func isNonPortable(payload []byte, form byte) bool {
	if form < formStream { // earlier forms contain no listpacks
		return false
	}
	r := newPartsReader(func(*Object) bool { return true })
	_, _ = r.payload(payload) // errors are ignored: the target server validates the payload
	return r.nonPortable
}

// object writes a form byte and value in a plain encoding.
func (w *writer) object(o *Object, t Target, timed bool) {
	w.b = append(w.b, t.plainForm(o.Kind, timed))
	switch {
	case o.Kind == String:
		w.string(o.Items[0])
	case o.Kind == Stream:
		t.streamWriter(w).object(o.Stream)
	case o.Kind == ZSet:
		w.scored(len(o.Items), func(fn func(member []byte, score float64) bool) {
			for i, member := range o.Items {
				fn(member, o.Scores[i])
			}
		})
	case timed:
		w.timedFor(t, len(o.Expires), func(fn func(field, value []byte, expires int64)) {
			for i, at := range o.Expires {
				fn(o.Items[2*i], o.Items[2*i+1], at)
			}
		})
	case o.Kind == Hash:
		w.strings(len(o.Items)/2, slices.Values(o.Items))
	default:
		w.strings(len(o.Items), slices.Values(o.Items))
	}
}

// plainForm returns the form byte of the plain, item-by-item encoding of k.
func (t Target) plainForm(k Kind, timed bool) byte {
	switch {
	case timed && t.valkeyHashes():
		return formHashValkey - formUnknown
	case timed:
		return formHashMetadata
	}
	return [...]byte{String: formString, List: formList, Set: formSet, ZSet: formZSet2, Hash: formHash, Stream: t.streamForm()}[k]
}
