package rdb

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/raftkv/raftkv/resp/decimal"
)

// RESTORE takes nothing later than Redis 8.8 and Valkey 9.1. Reader and Inspect rewrite what later
// servers produce, so an import needs no new cluster version for a new Redis.

// IsTested reports whether this package knows all types of a version. It reads later versions too,
// up to the first value of an unknown type.
func IsTested(version int) bool {
	return version <= versionRedis812 || isValkey(version) && version <= versionValkey92
}

// restorableVersion returns the version for a payload that holds a value of this version in one of
// the forms that RESTORE takes.
func restorableVersion(version int) uint16 {
	if isValkey(version) {
		return versionValkey9
	}
	return uint16(min(version, versionRedis88))
}

// PayloadVersion returns the version of a payload from any server. The error is ErrPayload. A checksum
// of 0 stands for none: Redis 8.10 replicates HIMPORT SET as a RESTORE without one.
func PayloadVersion(payload []byte) (int, error) {
	n := len(payload) - footer
	if n < 0 {
		return 0, ErrPayload
	}
	if sum := binary.LittleEndian.Uint64(payload[n+2:]); sum != 0 && sum != checksum(payload[:n+2]) {
		return 0, ErrPayload
	}
	return versionOf(payload), nil
}

// Reseal returns a payload that PayloadVersion has accepted, with a version and a checksum that Check
// accepts. It does not convert the content.
func Reseal(payload []byte) []byte {
	if isKnown(versionOf(payload)) && binary.LittleEndian.Uint64(payload[len(payload)-8:]) != 0 {
		return payload
	}
	return Seal(slices.Clone(payload[:len(payload)-footer]), restorableVersion(versionOf(payload)))
}

// isConverted reports whether a form holds one of our types, but is unknown to RESTORE.
func isConverted(form byte) bool {
	return formTemplateListpack <= form && form <= formTemplateArrayRef || form == formSetListpackX || form == formSetMetadata
}

// convert reads such a value, and makes it a plain hash or set.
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

// plainValue builds the payload of a collection, one item after the other. Beyond its limit it only
// counts.
type plainValue struct {
	payload []byte
	size    int64 // with the footer
	limit   int
}

func (v *plainValue) begin(form byte, n uint64) {
	v.payload = appendLength(append(v.payload, form), n)
	v.size = int64(len(v.payload) + footer)
}

func (v *plainValue) add(item []byte) {
	var buf [9]byte
	length := appendLength(buf[:0], uint64(len(item)))
	if v.size += int64(len(length) + len(item)); v.size <= int64(v.limit) {
		v.payload = append(append(v.payload, length...), item...)
	}
}

// template is a list of field names that hashes share. A file has its templates before its keys.
type template struct {
	id     uint64
	fields [][]byte
}

func (r *Reader) findTemplate(id uint64) (int, bool) {
	return slices.BinarySearchFunc(r.templates, id, func(t template, id uint64) int { return cmp.Compare(t.id, id) })
}

// readTemplate reads the ID, the number of fields, and the fields.
func (r *Reader) readTemplate() {
	t := template{id: r.s.length(), fields: r.texts()}
	if at, twice := r.findTemplate(t.id); twice {
		r.s.damaged("the hash template %d is there twice", t.id)
	} else {
		r.templates = slices.Insert(r.templates, at, t)
	}
}

func (r *Reader) templateFields(id uint64) [][]byte {
	at, found := r.findTemplate(id)
	if !found {
		r.s.damaged("there is no hash template %d", id)
		return nil
	}
	return r.templates[at].fields
}

// inlineFields reads the template of a payload: 0 and a listpack, or 1 and a count of strings.
func (r *Reader) inlineFields() [][]byte {
	switch format := r.s.length(); format {
	case 0:
		return r.listpack()
	case 1:
		return r.texts()
	default:
		r.s.damaged("no hash template has the format %d", format)
		return nil
	}
}

// templateHash reads a hash whose fields are those of a template. The values are strings, or a
// listpack that begins with the template's ID.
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
				r.s.damaged("the ID of a hash template is not a number")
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
		r.s.damaged("the values of a hash do not match its template")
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

// timedSet reads a set whose members may expire. After the earliest time comes a listpack of members,
// each before its time, or a count of members, each after its time. The time 0 means never.
func (r *Reader) timedSet(form byte, v *plainValue) {
	r.s.skip(8)
	expires := false
	if form == formSetListpackX {
		items := r.listpack()
		if len(items)%2 != 0 {
			r.s.damaged("a member of a set has no expiry time")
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

// listpack reads a string that is a listpack, and returns its items.
func (r *Reader) listpack() [][]byte {
	inner := reader{room: Room}
	items := inner.unpack(r.text(nil), nil)
	if inner.bad {
		r.s.damaged("a listpack cannot be read")
		return nil
	}
	return items
}
