package vector

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
)

// A saved graph is a sequence of blocks, with little-endian numbers of 4 bytes:
//
//	block   length | payload | CRC-32C of all lengths and payloads so far
//	first   magic | element type | metric | dimension | M
//	others  whole nodes: hash (8 bytes), then for each level that the hash implies: count | links
//	last    empty
//
// A link is the ordinal of a node in the file, or none for a node that was left out.
const (
	magic      = "RKVHNSW1"
	blockBytes = 64 << 10
)

// ErrDamaged is the error of Load for anything but a whole graph that an equal definition has saved.
var ErrDamaged = errors.New("saved vector graph is damaged or belongs to another definition")

// Save writes the graph's links, and no vectors or IDs. Queries, writes and linking continue meanwhile.
func (x *Index) Save(w io.Writer) error {
	x.sweepMu.Lock()
	defer x.sweepMu.Unlock()
	x.workQueue.mu.Lock()
	nodes := x.workQueue.graph.without(&x.workQueue.dead)
	for _, n := range x.workQueue.linking {
		nodes.remove(n)
	}
	x.workQueue.mu.Unlock()
	ordinals, count := slices.Repeat([]uint32{none}, 64*len(nodes.words)), uint32(0)
	for n := range nodes.all() {
		ordinals[n] = count
		count++
	}

	var sum blockSum
	payload, n := x.fileHeader(), nodes.next(0)
	for {
		if err := sum.write(w, payload); err != nil || len(payload) == 0 {
			return err
		}
		for payload = payload[:0]; n != none && len(payload) < blockBytes; n = nodes.next(n + 1) {
			payload = x.appendNode(payload, n, ordinals)
		}
	}
}

// Load replaces the graph with one that Save wrote, and reads nothing beyond it. Add the vectors first:
// those that the saved graph has need no linking, whatever their IDs, and the others stay queued. If
// Load fails, the index is unchanged.
func (x *Index) Load(r io.Reader) error {
	var sum blockSum
	var data bytes.Buffer
	if _, err := sum.read(&data, r); err != nil {
		return err
	}
	if !bytes.Equal(data.Bytes(), x.fileHeader()) {
		return ErrDamaged
	}
	var nodes []savedNode
	for layout, more := newStore(x.config, x.codec), true; more; {
		block := bytes.NewBuffer(make([]byte, 0, blockBytes+blockBytes/8)) // the last node exceeds blockBytes
		var err error
		if more, err = sum.read(block, r); err != nil {
			return err
		}
		var ok bool
		if nodes, ok = appendNodes(nodes, block.Bytes(), &layout); !ok {
			return ErrDamaged
		}
	}
	x.sweepMu.Lock()
	defer x.sweepMu.Unlock()
	x.exclusive(func() { x.restore(nodes) })
	return nil
}

func (x *Index) fileHeader() []byte {
	header, c := []byte(magic), x.config
	for _, v := range []int{int(c.Type), int(c.Metric), c.Dim, c.M} {
		header = binary.LittleEndian.AppendUint32(header, uint32(v))
	}
	return header
}

func (x *Index) appendNode(dst []byte, n uint32, ordinals []uint32) []byte {
	x.layoutMu.RLock()
	defer x.layoutMu.RUnlock()
	dst = binary.LittleEndian.AppendUint64(dst, x.codec.hash(x.store.record(n)))
	for level := range x.store.level(n) + 1 {
		links := x.store.list(n, level).appendTo(make([]uint32, 0, 2*defaultM))
		dst = binary.LittleEndian.AppendUint32(dst, uint32(len(links)))
		for _, link := range links {
			ordinal := uint32(none)
			if int(link) < len(ordinals) {
				ordinal = ordinals[link]
			}
			dst = binary.LittleEndian.AppendUint32(dst, ordinal)
		}
	}
	return dst
}

// savedNode is a node of a saved graph.
type savedNode struct {
	hash  uint64
	lists []byte
}

// appendNodes splits a block into nodes whose lists fit those of s.
func appendNodes(nodes []savedNode, data []byte, s *store) (_ []savedNode, ok bool) {
	for len(data) > 0 {
		if len(data) < 8 || s.m == 0 {
			return nil, false
		}
		hash, end := binary.LittleEndian.Uint64(data), 8
		for level := range s.levelOf(hash) + 1 {
			if len(data) < end+4 {
				return nil, false
			}
			count := binary.LittleEndian.Uint32(data[end:])
			if end += 4 + 4*int(count); count > uint32(s.maxLinks(level)) || len(data) < end {
				return nil, false
			}
		}
		nodes, data = append(nodes, savedNode{hash, data[8:end]}), data[end:]
	}
	return nodes, true
}

// restore runs exclusively.
func (x *Index) restore(saved []savedNode) {
	s, b := &x.store, &x.workQueue
	b.mu.Lock()
	defer b.mu.Unlock()
	var graph bitset
	nodes := make([]uint32, len(saved))
	for i, node := range saved {
		matches := func(n uint32, r *record) bool { return r.first != none && !graph.has(n) && s.hash(r) == node.hash }
		if nodes[i] = s.find(node.hash, matches); nodes[i] != none {
			graph.add(nodes[i])
		}
	}
	if graph.len <= len(saved)/2 { // too little is left to repair
		return
	}
	x.dropGraph()
	b.graph, b.waiting = graph, b.waiting.without(&graph)
	lost, top := 0, -1
	for i, n := range nodes {
		if n == none {
			continue
		}
		lost += x.restoreLists(n, saved[i].lists, nodes)
		if level := s.level(n); level > top {
			top = level
			x.entry.Store(n)
		}
	}
	if lost > 0 {
		x.startSweep(lost)
	}
}

// restoreLists sets the lists of n, and returns the number of links whose nodes are missing.
func (x *Index) restoreLists(n uint32, lists []byte, nodes []uint32) (lost int) {
	s := &x.store
	for level := 0; len(lists) > 0; level++ {
		count := int(binary.LittleEndian.Uint32(lists))
		links := make([]uint32, 0, 2*defaultM)
		for i := range count {
			ordinal := binary.LittleEndian.Uint32(lists[4+4*i:])
			if ordinal < uint32(len(nodes)) && nodes[ordinal] != none && (level == 0 || s.level(nodes[ordinal]) >= level) {
				links = append(links, nodes[ordinal])
			}
		}
		if s.list(n, level).fill(links); 3*len(links) < 2*count {
			x.workQueue.waiting.add(n)
		}
		lost += count - len(links)
		lists = lists[4+4*count:]
	}
	return lost
}

// blockSum is the running checksum of a file's blocks.
type blockSum uint32

func (s *blockSum) add(length, payload []byte) []byte {
	table := crc32.MakeTable(crc32.Castagnoli)
	*s = blockSum(crc32.Update(crc32.Update(uint32(*s), table, length), table, payload))
	return binary.LittleEndian.AppendUint32(nil, uint32(*s))
}

func (s *blockSum) write(w io.Writer, payload []byte) error {
	length := binary.LittleEndian.AppendUint32(nil, uint32(len(payload)))
	for _, part := range [...][]byte{length, payload, s.add(length, payload)} {
		if _, err := w.Write(part); err != nil {
			return fmt.Errorf("saving vector graph: %w", err)
		}
	}
	return nil
}

// read appends a block's payload to dst, and reports whether it had any. dst grows only as data arrives.
func (s *blockSum) read(dst *bytes.Buffer, r io.Reader) (bool, error) {
	var length [4]byte
	start := dst.Len()
	_, err := io.ReadFull(r, length[:])
	if err == nil {
		_, err = io.CopyN(dst, r, int64(binary.LittleEndian.Uint32(length[:]))+4)
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return false, ErrDamaged
	} else if err != nil {
		return false, fmt.Errorf("loading vector graph: %w", err)
	}
	end := dst.Len() - 4
	if !bytes.Equal(s.add(length[:], dst.Bytes()[start:end]), dst.Bytes()[end:]) {
		return false, ErrDamaged
	}
	dst.Truncate(end)
	return end > start, nil
}
