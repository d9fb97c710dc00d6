package rdb

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/raftkv/raftkv/resp/decimal"
)

// RESTORE accepts no format newer than those of Redis 8.8 and Valkey 9.1. Reader and Inspect
// convert data from later servers to an accepted format, so importing from a new Redis release does
// not require a new cluster version.

// IsKnownVersion reports whether this package recognizes every value type of the given RDB version. A
// file of a later version can be read only up to its first unknown type.
func IsKnownVersion(version int) bool {
	return version <= versionRedis812 || isValkey(version) && version <= versionValkey92
}

// restorableVersion returns the payload version that RESTORE accepts for a value from the given
// version.
func restorableVersion(version int) uint16 {
	if isValkey(version) {
		return versionValkey9
	}
	return uint16(min(version, versionRedis88))
}

// PayloadVersion returns the version of a payload from any server, or ErrPayload. A zero checksum
// is accepted, because Redis 8.10 replicates HIMPORT SET as a RESTORE without a checksum.
func PayloadVersion(payload []byte) (int, error) {
	n := len(payload) - footerSize
	if n < 0 {
		return 0, ErrPayload
	}
	if sum := binary.LittleEndian.Uint64(payload[n+2:]); sum != 0 && sum != checksum(payload[:n+2]) {
		return 0, ErrPayload
	}
	return versionOf(payload), nil
}

// Reseal gives a payload that passed PayloadVersion a version and checksum that Check accepts. The
// content is not converted.
func Reseal(payload []byte) []byte {
	if isRestorableVersion(versionOf(payload)) && binary.LittleEndian.Uint64(payload[len(payload)-8:]) != 0 {
		return payload
	}
	return Seal(slices.Clone(payload[:len(payload)-footerSize]), restorableVersion(versionOf(payload)))
}

// needsConversion reports whether form holds a supported type in an encoding that RESTORE rejects.
func needsConversion(form byte) bool {
	return formTemplateListpack <= form && form <= formTemplateArrayRef || form == formSetListpackX || form == formSetMetadata
}

// convert reads a value for which needsConversion is true and re-encodes it as a plain hash or set.
func (r *Reader) convert(form byte) {
	v := plainValue{payload: r.value[:0], limit: r.MaxValue}
	if form == formSetListpackX || form == formSetMetadata {
		r.record.Kind = Set
		r.timedSet(form, &v)
	} else {
		r.record.Kind = Hash
		r.templateHash(form, &v)
	}
	r.value, r.record.Size = v.payload, v.size
	if v.size <= int64(r.MaxValue) {
		r.value = Seal(r.value, Version)
	}
}

// plainValue builds the payload of a collection item by item. Past its limit it only counts bytes.
type plainValue struct {
	payload []byte
	size    int64 // including the footer
	limit   int
}

func (v *plainValue) begin(form byte, n uint64) {
	v.payload = appendLength(append(v.payload, form), n)
	v.size = int64(len(v.payload) + footerSize)
}

func (v *plainValue) add(item []byte) {
	var buf [9]byte
	length := appendLength(buf[:0], uint64(len(item)))
	if v.size += int64(len(length) + len(item)); v.size <= int64(v.limit) {
		v.payload = append(append(v.payload, length...), item...)
	}
}

// template is a list of field names shared by several hashes. Templates precede the keys in a file.
type template struct {
	id     uint64
	fields [][]byte
}

func (r *Reader) findTemplate(id uint64) (int, bool) {
	return slices.BinarySearchFunc(r.templates, id, func(t template, id uint64) int { return cmp.Compare(t.id, id) })
}

// readTemplate reads a template's ID, field count and fields.
func (r *Reader) readTemplate() {
	t := template{id: r.s.length(), fields: r.texts()}
	if at, twice := r.findTemplate(t.id); twice {
		r.s.failCorrupt("duplicate hash template %d", t.id)
	} else {
		r.templates = slices.Insert(r.templates, at, t)
	}
}

func (r *Reader) templateFields(id uint64) [][]byte {
	at, found := r.findTemplate(id)
	if !found {
		r.s.failCorrupt("unknown hash template %d", id)
		return nil
	}
	return r.templates[at].fields
}

// inlineFields reads a template embedded in a payload: 0 and a listpack, or 1 and counted strings.
func (r *Reader) inlineFields() [][]byte {
	switch format := r.s.length(); format {
	case 0:
		return r.listpack()
	case 1:
		return r.texts()
	default:
		r.s.failCorrupt("invalid hash template format %d", format)
		return nil
	}
}

// templateHash reads a hash that takes its field names from a template. The values are either
// strings or a listpack that starts with the template ID.
func (r *Reader) templateHash(form byte, v *plainValue) {
	var fields, packed [][]byte
	switch form {
	case formTemplateListpack:
		fields = r.inlineFields()
		packed = r.listpack()
	case formTemplateListpackRef:
		if packed = r.listpack(); len(packed) > 0 {
			id, ok := decimal.ParseInt(packed[0])
			if !ok {
				r.s.failCorrupt("hash template ID is not a number")
			}
			fields = r.templateFields(uint64(id))
		}
	case formTemplateArray:
		fields = r.inlineFields()
	case formTemplateArrayRef:
		fields = r.templateFields(r.s.length())
	}
	isPacked := form == formTemplateListpack || form == formTemplateListpackRef
	if len(fields) == 0 || isPacked && len(packed) != 1+len(fields) {
		r.s.failCorrupt("hash values do not match the template")
	}
	v.begin(formHash, uint64(len(fields)))
	var value []byte
	for i := 0; i < len(fields) && r.s.err == nil; i++ {
		if isPacked {
			value = packed[1+i]
		} else {
			value = r.text(value)
		}
		v.add(fields[i])
		v.add(value)
	}
}

// timedSet reads a set whose members can expire. The encoding is the earliest expiry, followed by
// either a listpack of (member, time) pairs or a count and (time, member) pairs. A time of 0 means
// no expiry.
func (r *Reader) timedSet(form byte, v *plainValue) {
	r.s.skip(8)
	expires := false
	if form == formSetListpackX {
		items := r.listpack()
		if len(items)%2 != 0 {
			r.s.failCorrupt("set member is missing its expiry time")
		}
		v.begin(formSet, uint64(len(items)/2))
		for ; len(items) > 1; items = items[2:] {
			v.add(items[0])
			expires = expires || !bytes.Equal(items[1], []byte("0"))
		}
	} else {
		n := r.s.length()
		v.begin(formSet, n)
		for member := []byte(nil); n > 0 && r.s.err == nil; n-- {
			expires = r.s.length() != 0 || expires
			member = r.text(member)
			v.add(member)
		}
	}
	if expires {
		r.record.Lost = append(r.record.Lost, LostMemberExpiry)
	}
}

// texts reads a count and that many strings.
func (r *Reader) texts() (all [][]byte) {
	r.s.repeat(func() { all = append(all, r.text(nil)) })
	return all
}

// listpack reads a listpack and returns its items.
func (r *Reader) listpack() [][]byte {
	inner := reader{budget: MaxDecoded}
	items := inner.unpack(r.text(nil), nil)
	if inner.bad {
		r.s.failCorrupt("invalid listpack")
		return nil
	}
	return items
}
