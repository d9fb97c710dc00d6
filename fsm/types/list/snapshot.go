package list

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/raftkv/raftkv/fsm/internal/base/pack"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// The first byte of a snapshot part is its kind.
const (
	kindPacked = 1 // elements, as a pack.Seq
	kindLarge  = 2 // a long element's length (varint) and first bytes
	kindMore   = 3 // continuation of a long element
)

const (
	// maxPart limits the element bytes in one part.
	maxPart = 8 << 10
	// maxElement is the maximum length of an element.
	maxElement = math.MaxInt32
)

// Parts calls fn with each part of the snapshot encoding and stops at the first error. The encoding
// depends only on the elements, not on the page layout.
func (l *List) Parts(fn func(part []byte) error) error {
	w := newPartWriter(fn)
	l.Ascend(0, w.add)
	return w.flush()
}

// partWriter groups elements into parts. It does nothing after an error.
type partWriter struct {
	fn   func(part []byte) error
	part []byte
	err  error
}

func newPartWriter(fn func(part []byte) error) partWriter {
	return partWriter{fn: fn, part: []byte{kindPacked}}
}

func (w *partWriter) add(v []byte) bool {
	if (len(v) > maxPacked || len(w.part)+pack.Size(len(v)) > maxPart) && w.flush() != nil {
		return false
	}
	if len(v) > maxPacked {
		w.err = largeParts(v, w.fn)
	} else {
		w.part = pack.Seq(w.part).Append(v)
	}
	return w.err == nil
}

func (w *partWriter) flush() error {
	if w.err == nil && len(w.part) > 1 {
		w.err, w.part = w.fn(w.part), w.part[:1]
	}
	return w.err
}

func largeParts(v []byte, fn func(part []byte) error) error {
	part := make([]byte, 0, 1+binary.MaxVarintLen64+maxPart)
	part = binary.AppendUvarint(append(part, kindLarge), uint64(len(v)))
	for len(v) > 0 {
		n := min(len(v), maxPart)
		if err := fn(append(part, v[:n]...)); err != nil {
			return err
		}
		part, v = append(part[:0], kindMore), v[n:]
	}
	return nil
}

// Loader rebuilds a series of lists from the output of Parts. It validates its input, and must not
// be used after an error.
type Loader struct {
	parser
	l    List
	long []byte // bytes of the current long element so far
}

// NewLoader returns a Loader.
func NewLoader() *Loader { return &Loader{} }

// Add consumes the next part without retaining it.
func (l *Loader) Add(part []byte) error {
	packed, long, err := l.parse(part)
	if err != nil {
		return err
	}
	for len(packed) > 0 {
		packed = l.l.appendPage(packed)
	}
	if long != nil {
		l.appendLong(long)
	}
	return nil
}

// Done returns the current list and resets l.
func (l *Loader) Done() (*List, error) {
	if err := l.finish(); err != nil {
		return nil, err
	}
	list := l.l
	*l = Loader{}
	return &list, nil
}

// appendPage appends the first element of items, and as many more as fit into its page. It returns
// the remaining elements.
func (l *List) appendPage(items pack.Seq) (rest pack.Seq) {
	v, from := items.Next(0)
	l.PushBack(v)
	n, _ := l.leaf(l.n-1, false)
	to, count, size := from, 0, 0
	for to < len(items) && !n.large {
		v, next := items.Next(to)
		if len(v) > maxPacked || n.used()+size+itemSize(len(v)) > maxPage {
			break
		}
		to, count, size = next, count+1, size+itemSize(len(v))
	}
	if count == 0 {
		return items[to:]
	}
	n, _ = l.edit(l.n-1, false, count)
	if used := n.used(); used+size > len(n.buf) { // without slack, or the list could outgrow its original
		buf := newBuf(used+size, 0)
		copy(buf, n.buf[n.lo:n.hi])
		n.buf, n.lo, n.hi = buf, 0, int32(used)
	}
	at := n.open(int(n.hi), size)
	for from < to {
		v, from = items.Next(from)
		putItem(n.buf[at:], v)
		at += itemSize(len(v))
	}
	n.n += int32(count)
	l.bytes += size
	return items[to:]
}

// initialLongCap bounds the initial buffer size for a long element.
const initialLongCap = 1 << 20

// appendLong adds the next bytes of a long element.
func (l *Loader) appendLong(b []byte) {
	if have := len(l.long); have+len(b) > cap(l.long) {
		// Grow geometrically rather than trusting the declared length. The sizes count down from that
		// length, so that the last step copies at most an eighth of it.
		size := have + len(b) + l.left
		for size > initialLongCap && size/8 >= have+len(b) {
			size /= 8
		}
		l.long = bigcopy.Append(make([]byte, 0, size), l.long)
	}
	if l.long = append(l.long, b...); l.left == 0 {
		l.l.appendImmutable(page{buf: l.long, hi: int32(len(l.long)), n: 1, large: true})
		l.long = nil
	}
}

// appendImmutable appends a dedicated or cold page without copying it.
func (l *List) appendImmutable(p page) {
	var placeholder [maxPacked + 1]byte // it gets a dedicated page
	l.PushBack(placeholder[:])
	n, _ := l.edit(l.n-1, false, int(p.n)-1)
	n.page = p
	l.bytes += p.used() - len(placeholder)
	l.large += int32(p.longElements()) - 1
}

// Validator applies a Loader's checks to a series of lists without building them. The zero value is
// ready to use.
type Validator struct{ parser }

// Add checks the next part.
func (v *Validator) Add(part []byte) error {
	_, _, err := v.parse(part)
	return err
}

// Done finishes the current list and resets v.
func (v *Validator) Done() error {
	err := v.finish()
	v.parser = parser{}
	return err
}

var errInvalidLongElement = errors.New("invalid large list element")

// parser decodes and validates the parts of one list.
type parser struct {
	started bool
	left    int // remaining bytes of the current long element
}

// parse validates the next part. It returns either whole elements or the next bytes of a long
// element.
func (p *parser) parse(part []byte) (packed pack.Seq, long []byte, err error) {
	if len(part) == 0 || p.left > 0 != (part[0] == kindMore) {
		return nil, nil, errors.New("unexpected list chunk")
	}
	p.started = true
	kind, rest := part[0], part[1:]
	switch kind {
	case kindPacked:
		if n, ok := pack.Seq(rest).Count(); !ok || n == 0 {
			return nil, nil, errors.New("invalid list elements")
		}
		return rest, nil, nil
	case kindLarge:
		size, n := binary.Uvarint(rest)
		if n <= 0 || size <= maxPacked || size > maxElement {
			return nil, nil, errInvalidLongElement
		}
		p.left, rest = int(size), rest[n:]
	case kindMore:
	default:
		return nil, nil, fmt.Errorf("unknown list chunk kind %d", kind)
	}
	if len(rest) == 0 || len(rest) > p.left {
		return nil, nil, errInvalidLongElement
	}
	p.left -= len(rest)
	return nil, rest, nil
}

func (p *parser) finish() error {
	if p.left > 0 || !p.started {
		return errors.New("list is truncated or empty")
	}
	return nil
}
