package keyspace

import "github.com/raftkv/raftkv/fsm/internal/base/dict"

// usage is the accounted size of some keys, in bytes. Before feature.InlineSizes, an inline collection counts
// as if it were an object. Both sizes are always kept, so raising the cluster version visits no key.
type usage struct {
	full  int64 // the size before feature.InlineSizes
	saved int64 // by how much the size is smaller from then on; never negative
}

func (u usage) plus(v usage) usage  { return usage{u.full + v.full, u.saved + v.saved} }
func (u usage) minus(v usage) usage { return usage{u.full - v.full, u.saved - v.saved} }

// objectCost approximates the size of an object, its pointer and its value's header.
const objectCost = 40

func recordSize(key, data int) int64 { return int64(key + data + dict.RecordCost(key, data)) }

// usage returns the size of a record that holds b, given the lengths of its key and its metadata.
func (b *body) usage(key, head int) usage {
	switch {
	case b.obj != nil:
		return usage{full: recordSize(key, head) + objectCost + int64(b.obj.Size)}
	case b.kind == String:
		return usage{full: recordSize(key, head+len(b.inline))}
	}
	return inlineUsage(key, head, len(b.inline), inlineSize(b.inline))
}

// recordUsage returns the size of a stored record.
func recordUsage(key int, data []byte, obj *object) usage {
	if obj == nil && isHotString(data) { // the most frequent case
		return usage{full: recordSize(key, len(data))}
	}
	if data[0]&isCold != 0 {
		return hotUsage(key, data)
	}
	head := headSize(data)
	return (&body{data[head:], obj, typeOf(data)}).usage(key, head)
}

// inlineUsage is body.usage for an inline collection with the given length and Size.
func inlineUsage(key, head, length, size int) usage {
	full := recordSize(key, head) + objectCost + int64(size)
	return usage{full, max(0, full-recordSize(key, head+length))}
}

// SetInlineSizes selects whether inline collections count as what they take; see feature.InlineSizes. It is on in a
// new Space, and must not be called between Begin and Undo or Commit.
func (s *Space) SetInlineSizes(on bool) { s.fullSizes = !on }

// Bytes estimates the memory used by keys and values, including overhead. It is equal on every
// replica.
func (s *Space) Bytes() int64 { return s.bytesOf(s.usage) }

func (s *Space) bytesOf(u usage) int64 {
	if s.fullSizes {
		return u.full
	}
	return u.full - u.saved
}

// grow adds u, which may be negative, to the size of d.
func (d *database) grow(u usage) {
	d.usage = d.usage.plus(u)
	d.space.usage = d.space.usage.plus(u)
}
