package rdb

import (
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// The two kinds of nodes of a list.
const (
	nodePlain  = 1 // a node that is a single element
	nodePacked = 2
)

// nodeSizes are how many bytes the listpack of a node with several elements may have if
// list-max-listpack-size is -1 to -5. If it is not negative, it is how many elements a
// node may have, in up to safeSize bytes. Source: redis/src/quicklist.c.
var nodeSizes = [...]int{4096, 8192, 16384, 32768, 65536}

const safeSize = 8192

// AppendList appends the payload of a list. each calls fn with the elements in order.
// node is list-max-listpack-size.
func AppendList(dst []byte, node int, each func(fn func(element []byte) bool)) []byte {
	body := &writer{}
	nodes := 0
	eachNode(node, each, func(node []byte) {
		body.length(nodePacked)
		body.string(node)
		nodes++
	})
	w := newWriter(dst, formQuicklist2)
	w.length(uint64(nodes))
	w.b = bigcopy.Append(w.b, body.b)
	return w.end(Version)
}

// ListNodes returns how many nodes AppendList makes of a list, and how many bytes they
// have together before compression.
func ListNodes(node int, each func(fn func(element []byte) bool)) (nodes, size int) {
	eachNode(node, each, func(node []byte) {
		nodes++
		size += len(node)
	})
	return nodes, size
}

// OneNode says whether Redis 7.2 stores the list as a single listpack, not as a list of
// listpacks. Source: redis/src/quicklist.c:quicklistNodeExceedsLimit.
func OneNode(node int, each func(fn func(element []byte) bool)) bool {
	size, most := nodeLimits(node)
	var l listpack
	fits := true
	each(func(element []byte) bool {
		if fits = l.n < most && l.size()+len(element) <= size; fits {
			l.add(element)
		}
		return fits
	})
	return fits
}

// nodeLimits returns how many bytes and elements a node may have.
func nodeLimits(node int) (size, most int) {
	if node < 0 {
		return nodeSizes[min(-node, len(nodeSizes))-1], packMany
	}
	return safeSize, max(node, 1)
}

// eachNode cuts a list into nodes and calls fn with the listpack of each.
func eachNode(node int, each func(fn func(element []byte) bool), fn func(node []byte)) {
	const overhead = 8 // about what an element takes besides its bytes
	size, most := nodeLimits(node)
	var l listpack
	flush := func() {
		if l.n > 0 {
			fn(l.bytes())
			l = listpack{buf: l.buf[:0]}
		}
	}
	each(func(element []byte) bool {
		if l.n >= most || l.size()+len(element)+overhead > size {
			flush()
		}
		l.add(element)
		return true
	})
	flush()
}

func (r *reader) list(form byte, o *Object) {
	switch form {
	case formList:
		r.strings(o, 1)
	case formListZiplist:
		o.Items = r.ziplist(nil)
	case formQuicklist:
		for range r.count(1) {
			if !r.more(o, 0) {
				return
			}
			o.Items = r.ziplist(o.Items)
		}
	case formQuicklist2:
		for range r.count(2) {
			if !r.more(o, itemSize) {
				return
			}
			switch r.length() {
			case nodePlain:
				element := r.string()
				r.refuse(len(element) == 0)
				o.Items = append(o.Items, element)
			case nodePacked:
				o.Items = r.listpack(o.Items)
			default:
				r.bad = true
			}
			if r.bad {
				return
			}
		}
	}
}
