package logstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"os"
)

// bbolt's file format (see its internal/common package), in native byte order. A page is a 16-byte
// header and an array of 16-byte elements that point to the keys and values that follow.
const (
	boltMagic   = 0xED0CDAED
	boltVersion = 2

	pageHeader         = 16
	elementSize        = 16
	metaSize           = 64
	metaChecksumOffset = 56 // bytes of a meta page covered by its checksum

	branchPage = 0x01
	leafPage   = 0x02
	metaPage   = 0x04

	bucketElement = 0x01
	bucketHeader  = 16 // root page and sequence; an inline page follows if root is 0

	minPageSize = 1 << 10
	maxPageSize = 1 << 16
	maxDepth    = 64 // deeper than any real tree
)

// boltMeta is a decoded meta page.
type boltMeta struct {
	pageSize          int64
	root, pages, txid uint64
}

// checkPages validates both meta pages and every reachable page of a bbolt file. bbolt itself
// tolerates one bad meta page and silently falls back to the previous transaction, losing the
// newest entries. A meta page fits in one sector, so a bad one means corruption and not a torn
// write.
//
// checkPages returns the names of the file's buckets, because BoltStore assumes that its buckets
// exist and offers no way to check.
func checkPages(file *os.File, path string) (buckets map[string]bool, err error) {
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	meta, err := readMetas(file, info.Size())
	if err != nil {
		return nil, damaged(path, err)
	}
	if int64(meta.pages) > info.Size()/meta.pageSize {
		return nil, damaged(path, fmt.Sprintf("file truncated: %d bytes, expected %d pages of %d bytes", info.Size(), meta.pages, meta.pageSize))
	}
	w := &pageWalker{file: file, meta: meta, seen: make([]bool, meta.pages), buckets: map[string]bool{}}
	if _, err := w.walk(meta.root, nil, 0); err != nil {
		return nil, damaged(path, err)
	}
	return w.buckets, nil
}

// readMetas returns the newer of the two meta pages. Both must be valid.
func readMetas(file io.ReaderAt, size int64) (boltMeta, error) {
	first, err := readMeta(file, 0)
	if err != nil {
		return boltMeta{}, fmt.Errorf("meta page 0: %w", err)
	}
	if first.pageSize < minPageSize || first.pageSize > maxPageSize || size < 4*first.pageSize {
		return boltMeta{}, fmt.Errorf("invalid size: file has %d bytes, page size is %d", size, first.pageSize)
	}
	second, err := readMeta(file, first.pageSize)
	if err != nil {
		return boltMeta{}, fmt.Errorf("meta page 1: %w", err)
	}
	if second.pageSize != first.pageSize {
		return boltMeta{}, errors.New("meta pages have different page sizes")
	}
	if second.txid > first.txid {
		return second, nil
	}
	return first, nil
}

func readMeta(file io.ReaderAt, at int64) (boltMeta, error) {
	var page [pageHeader + metaSize]byte
	if _, err := file.ReadAt(page[:], at); err != nil {
		return boltMeta{}, err
	}
	m := page[pageHeader:]
	sum := fnv.New64a()
	sum.Write(m[:metaChecksumOffset])
	switch {
	case binary.NativeEndian.Uint32(m) != boltMagic:
		return boltMeta{}, errors.New("not a bbolt file, or header overwritten")
	case binary.NativeEndian.Uint32(m[4:]) != boltVersion:
		return boltMeta{}, errors.New("unknown bbolt version")
	case binary.NativeEndian.Uint64(m[metaChecksumOffset:]) != sum.Sum64():
		return boltMeta{}, errors.New("checksum mismatch")
	}
	return boltMeta{
		pageSize: int64(binary.NativeEndian.Uint32(m[8:])),
		root:     binary.NativeEndian.Uint64(m[16:]),
		pages:    binary.NativeEndian.Uint64(m[40:]),
		txid:     binary.NativeEndian.Uint64(m[48:]),
	}, nil
}

// pageWalker visits each reachable page once.
type pageWalker struct {
	file    io.ReaderAt
	meta    boltMeta
	seen    []bool          // indexed by page ID
	buckets map[string]bool // names of the buckets found
}

// walk validates the subtree rooted at page id and returns its last key. If minKey is not nil, no
// key in the subtree may be smaller.
func (w *pageWalker) walk(id uint64, from []byte, depth int) ([]byte, error) {
	if depth > maxDepth {
		return nil, errors.New("page tree is too deep")
	}
	page, err := w.load(id)
	if err != nil {
		return nil, err
	}
	last, err := w.checkElements(page, from, depth)
	if err != nil {
		return nil, fmt.Errorf("page %d: %w", id, err)
	}
	return last, nil
}

// load reads a page and its overflow pages and marks them as seen.
func (w *pageWalker) load(id uint64) ([]byte, error) {
	if id < 2 || id >= w.meta.pages {
		return nil, fmt.Errorf("page %d does not exist", id)
	}
	var head [pageHeader]byte
	at := int64(id) * w.meta.pageSize
	if _, err := w.file.ReadAt(head[:], at); err != nil {
		return nil, err
	}
	overflow := uint64(binary.NativeEndian.Uint32(head[12:]))
	if binary.NativeEndian.Uint64(head[:]) != id || id+overflow >= w.meta.pages {
		return nil, fmt.Errorf("page %d has an invalid header", id)
	}
	for i := id; i <= id+overflow; i++ {
		if w.seen[i] {
			return nil, fmt.Errorf("page %d is used twice", i)
		}
		w.seen[i] = true
	}
	page := make([]byte, int64(overflow+1)*w.meta.pageSize)
	_, err := w.file.ReadAt(page, at)
	return page, err
}

// checkElements validates a branch or leaf page and its descendants.
func (w *pageWalker) checkElements(page, from []byte, depth int) ([]byte, error) {
	flags, count := binary.NativeEndian.Uint16(page[8:]), int(binary.NativeEndian.Uint16(page[10:]))
	if flags != branchPage && flags != leafPage {
		return nil, fmt.Errorf("invalid page type (flags %#x)", flags)
	}
	if flags == branchPage && count == 0 || pageHeader+count*elementSize > len(page) {
		return nil, fmt.Errorf("invalid element count %d", count)
	}
	prev := from
	// bbolt packs keys and values directly after the element array. A corrupt count, which could
	// hide elements, therefore shows up as a misplaced first key.
	next := uint64(pageHeader + count*elementSize)
	for i := range count {
		e := element{page: page, at: pageHeader + i*elementSize, leaf: flags == leafPage}
		key, value, err := e.content()
		if err == nil && e.keyOffset() != next {
			err = errors.New("unexpected key offset")
		}
		if err != nil {
			return nil, fmt.Errorf("element %d: %w", i, err)
		}
		next += uint64(len(key) + len(value))
		// Keys are strictly increasing, except that a page's first key may equal the key of the
		// parent's branch element.
		if order := bytes.Compare(prev, key); prev != nil && (order > 0 || order == 0 && i > 0) {
			return nil, fmt.Errorf("element %d: keys are out of order", i)
		}
		prev, err = w.checkChild(e, key, value, depth)
		if err != nil {
			return nil, err
		}
	}
	return prev, nil
}

// checkChild validates the page or bucket that e points to, if any. It returns the last key in the
// subtree of a branch element, and e's own key for a leaf element.
func (w *pageWalker) checkChild(e element, key, value []byte, depth int) ([]byte, error) {
	switch {
	case !e.leaf:
		return w.walk(e.child(), key, depth+1)
	case e.flags()&bucketElement == 0:
		return key, nil
	case len(value) < bucketHeader:
		return nil, errors.New("truncated bucket header")
	}
	w.buckets[string(key)] = true
	if root := binary.NativeEndian.Uint64(value); root != 0 {
		_, err := w.walk(root, nil, depth+1)
		return key, err
	}
	inline := value[bucketHeader:]
	if len(inline) < pageHeader {
		return nil, errors.New("truncated inline bucket")
	}
	_, err := w.checkElements(inline, nil, depth+1)
	return key, err
}

// element is an entry in a page's element array.
type element struct {
	page []byte
	at   int
	leaf bool
}

func (e element) word(i int) uint32 { return binary.NativeEndian.Uint32(e.page[e.at+4*i:]) }

func (e element) flags() uint32 { return e.word(0) }

func (e element) child() uint64 { return binary.NativeEndian.Uint64(e.page[e.at+8:]) }

// keyOffset returns the offset of the key within the page.
func (e element) keyOffset() uint64 {
	if e.leaf {
		return uint64(e.at) + uint64(e.word(1))
	}
	return uint64(e.at) + uint64(e.word(0))
}

// content returns the key and, for a leaf, the value. A leaf element is (flags, offset, key size,
// value size); a branch element is (offset, key size, page).
func (e element) content() (key, value []byte, err error) {
	ksize, vsize := uint64(e.word(1)), uint64(0)
	if e.leaf {
		ksize, vsize = uint64(e.word(2)), uint64(e.word(3))
	}
	from := e.keyOffset()
	if from+ksize+vsize > uint64(len(e.page)) {
		return nil, nil, errors.New("offset is outside the page")
	}
	return e.page[from : from+ksize], e.page[from+ksize : from+ksize+vsize], nil
}
