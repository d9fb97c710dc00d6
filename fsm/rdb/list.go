package rdb

import (
	"github.com/raftkv/raftkv/fsm/workmem"
)

// Quicklist node types.
const (
	nodePlain  = 1 // a single unpacked element
	nodePacked = 2
)

// nodeSizes are the node size limits for list-max-listpack-size -1 to -5. A non-negative setting
// limits the element count instead, with nodes of up to safeSize bytes. Source:
// redis/src/quicklist.c.
var nodeSizes = [...]int{4096, 8192, 16384, 32768, 65536}

const safeSize = 8192

// ListPayload returns the payload of a list. each must yield the elements in order. node is the
// value of list-max-listpack-size.
func ListPayload(m *workmem.Meter, node int, each func(fn func(element []byte) bool)) []byte {
	body := &writer{memory: m}
	nodes := 0
	eachNode(node, each, func(node []byte) {
		body.length(nodePacked)
		body.string(node)
		nodes++
	})
	w := newWriter(m, formQuicklist2)
	w.length(uint64(nodes))
	w.append(body.b)
	return w.end(Version)
}

// ListNodes returns the number of nodes that ListPayload would write and their total uncompressed
// size.
func ListNodes(node int, each func(fn func(element []byte) bool)) (nodes, size int) {
	eachNode(node, each, func(node []byte) {
		nodes++
		size += len(node)
	})
	return nodes, size
}

// OneNode reports whether Redis 7.2 would store the list as a single listpack rather than a
// quicklist. Source: redis/src/quicklist.c:quicklistNodeExceedsLimit.
func OneNode(node int, each func(fn func(element []byte) bool)) bool {
	size, limit := nodeLimits(node)
	var l listpack
	fits := true
	each(func(element []byte) bool {
		if fits = l.n < limit && l.size()+len(element) <= size; fits {
			l.add(element)
		}
		return fits
	})
	return fits
}

// nodeLimits returns the maximum bytes and elements per node.
func nodeLimits(node int) (size, limit int) {
	if node < 0 {
		return nodeSizes[min(-node, len(nodeSizes))-1], packUnknownCount
	}
	return safeSize, max(node, 1)
}

// eachNode splits a list into nodes and calls fn with each node's listpack.
func eachNode(node int, each func(fn func(element []byte) bool), fn func(node []byte)) {
	const overhead = 8 // approximate, per element
	size, limit := nodeLimits(node)
	var l listpack
	flush := func() {
		if l.n > 0 {
			fn(l.bytes())
			l = listpack{buf: l.buf[:0]}
		}
	}
	each(func(element []byte) bool {
		if l.n >= limit || l.size()+len(element)+overhead > size {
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
				r.failIf(len(element) == 0)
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
