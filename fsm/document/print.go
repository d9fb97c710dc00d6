package document

import (
	"encoding/binary"
	"math/bits"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/resp/bigcopy"
)

// AppendJSON appends the compact text of v to dst.
func (v Value) AppendJSON(dst []byte) []byte {
	p := Printer{buf: dst}
	p.Value(v)
	return p.buf
}

// EachChunk passes the compact text of v to fn in chunks, so it needs little memory. fn must not retain a chunk.
func (v Value) EachChunk(fn func(chunk []byte)) {
	p := Printer{flush: fn}
	p.value(v)
	fn(p.buf)
}

// Format is the white space of JSON text. The zero Format has none.
type Format struct {
	Indent  []byte // once for each level, after Newline
	Newline []byte // before each element and member, and after the last
	Space   []byte // after a colon
}

// Printer writes JSON text. The zero Printer is ready to use.
type Printer struct {
	Format
	Meter  *WorkMeter // may be nil
	MaxLen int        // of the text, or 0 for no limit

	buf       []byte
	flush     func([]byte) // if set, it receives buf whenever that is long
	reserved  int          // on Meter, for buf
	level     int
	populated bool // the open container has an entry
	named     bool // a name awaits its value
	stopped   bool
}

// UseBuffer makes an empty Printer write into the capacity of buf, as long as the text fits.
func (p *Printer) UseBuffer(buf []byte) { p.buf = buf[:0] }

// Text returns the text so far. ok is false if it exceeds MaxLen, or if the WorkMeter has run out.
func (p *Printer) Text() (text []byte, ok bool) { return p.buf, p.admit(0) }

// Release returns the memory of the text to the WorkMeter, once the caller has copied the text.
func (p *Printer) Release() {
	if p.Meter != nil {
		p.Meter.Memory.Release(p.reserved)
	}
	p.buf, p.reserved = nil, 0
}

// Value writes v, which may be an element of an open array or follow a name.
func (p *Printer) Value(v Value) {
	if p.stopped = p.stopped || !p.Meter.Spend(v.PrintSteps()); p.admit(v.Size()) {
		switch n := v.Size() + v.Size()/3 + 16; {
		case len(p.buf)+n > bigcopy.Chunk:
			if p.Meter == nil { // otherwise reserve allocates
				p.buf = bigcopy.Grow(p.buf, n)
			}
		case cap(p.buf)-len(p.buf) < v.Size(): // n is generous, so a buffer that may do is kept
			p.buf = slices.Grow(p.buf, n)
		}
		p.value(v)
	}
}

// Open starts an array or object with the given bracket.
func (p *Printer) Open(bracket byte) {
	p.separate()
	p.buf = append(p.buf, bracket)
	p.level++
	p.populated = false
}

// Name starts a member of the open object.
func (p *Printer) Name(name []byte) {
	p.separate()
	p.string(name)
	p.buf, p.named = append(p.buf, ':'), true
	if len(p.Space) > 0 {
		p.pad(p.Space)
	}
}

// Close ends the open array or object with the given bracket.
func (p *Printer) Close(bracket byte) {
	if p.level--; p.populated {
		p.breakLine()
	}
	p.buf, p.populated = append(p.buf, bracket), true
}

func (p *Printer) value(v Value) {
	switch kind := v.Kind(); {
	case !v.external() && (kind < Array || len(p.Indent)+len(p.Newline)+len(p.Space) == 0):
		p.separate()
		p.buf = appendCompact(p.buf, v.data)
	case kind == Array:
		p.Open('[')
		v.eachElement(0, func(e Value) bool {
			p.value(e)
			return p.admit(0)
		})
		p.Close(']')
	case kind == Object:
		p.Open('{')
		v.eachMember(func(name []byte, m Value) bool {
			p.Name(name)
			p.value(m)
			return p.admit(0)
		})
		p.Close('}')
	default:
		p.separate()
		p.string(textOf(v.data))
	}
}

// appendCompact appends the text of the packed value that data starts with. The value is not external, and so is short.
func appendCompact(b, data []byte) []byte {
	tag := data[0]
	if tags[tag].kind == String {
		return append(appendEscaped(append(b, '"'), textOf(data[:width(data)])), '"')
	}
	if tag != tagArray && tag != tagObject {
		return appendScalarText(b, Value{data: data})
	}
	punctuation := [...]byte{'[', ',', ',', ']'} // the start, what follows entries at even and odd positions, and the end
	if tag == tagObject {
		punctuation = [...]byte{'{', ':', ',', '}'}
	}
	b = append(b, punctuation[0])
	at, end := headerSize, variableWidth(data)
	if at == end {
		return append(b, punctuation[3])
	}
	for i := 0; at < end; i++ {
		if n := int(data[at]) - tagShortString; n >= 0 {
			b, at = appendShortString(b, data[at+1:], n), at+1+n
		} else {
			b, at = appendCompact(b, data[at:]), at+width(data[at:])
		}
		b = append(b, punctuation[1+i&1])
	}
	b[len(b)-1] = punctuation[3]
	return b
}

// appendShortString appends data[:n] as a JSON string. It tests and copies eight bytes at a time, even if fewer are
// left, because most names and values are too short to repay a call of copy.
func appendShortString(b, data []byte, n int) []byte {
	b = append(b, '"')
	for len(data) >= 8 {
		word := binary.LittleEndian.Uint64(data)
		if bits.TrailingZeros64(specialBytes(word))/8 < min(n, 8) {
			break
		}
		if b = binary.LittleEndian.AppendUint64(b, word); n <= 8 {
			return append(b[:len(b)-8+n], '"')
		}
		data, n = data[8:], n-8
	}
	return append(appendEscaped(b, data[:n]), '"')
}

func appendScalarText(b []byte, v Value) []byte {
	switch kind := v.Kind(); {
	case kind == Null:
		return append(b, "null"...)
	case kind == Bool:
		return strconv.AppendBool(b, v.Bool())
	case kind == Float:
		return appendFloatText(b, v)
	case v.data[0] == tagUint:
		return strconv.AppendUint(b, binary.LittleEndian.Uint64(v.data[1:]), 10)
	}
	n, _ := v.Int()
	return strconv.AppendInt(b, n, 10)
}

// stringChunk is the number of bytes of a string that are escaped at a time.
const stringChunk = 64 << 10

// string writes a string of any length.
func (p *Printer) string(text []byte) {
	p.buf = append(p.buf, '"')
	for part := range slices.Chunk(text, stringChunk) {
		if !p.admit(len(part)) {
			return
		}
		if len(p.buf) > bigcopy.Chunk {
			p.buf = bigcopy.Grow(p.buf, len(part))
		}
		p.buf = appendEscaped(p.buf, part)
	}
	p.buf = append(p.buf, '"')
}

func appendEscaped(b, text []byte) []byte {
	const hex = "0123456789abcdef"
	for {
		n := plainPrefix(text)
		if b = append(b, text[:n]...); n == len(text) {
			return b
		}
		if c, i := text[n], strings.IndexByte(escapedChars, text[n]); i >= 0 {
			b = append(b, '\\', escapeLetters[i])
		} else {
			b = append(b, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
		}
		text = text[n+1:]
	}
}

// separate writes what precedes a name or a value.
func (p *Printer) separate() {
	if p.named || p.level == 0 {
		p.named = false
		return
	}
	if p.populated {
		p.buf = append(p.buf, ',')
	}
	p.populated = true
	p.breakLine()
}

func (p *Printer) breakLine() {
	if len(p.Newline)+len(p.Indent) > 0 {
		p.indent()
	}
}

func (p *Printer) indent() {
	p.pad(p.Newline)
	for i := 0; i < p.level && len(p.Indent) > 0; i++ {
		p.pad(p.Indent)
	}
}

func (p *Printer) pad(space []byte) {
	if p.stopped = p.stopped || !p.Meter.Spend(1+len(space)/32); p.admit(len(space)) {
		p.buf = bigcopy.Append(p.buf, space)
	}
}

// admit reports whether the text may grow by about n bytes.
func (p *Printer) admit(n int) bool {
	const flushSize = 64 << 10
	if p.flush != nil && len(p.buf) >= flushSize {
		p.flush(p.buf)
		p.buf = p.buf[:0]
	}
	return !p.stopped && (len(p.buf)+n <= p.reserved || p.reserve(n))
}

// maxUnadmitted bounds the bytes written between two calls of admit: a chunk of a string, all in escapes, and
// a packed value.
const maxUnadmitted = 6*stringChunk + 8*maxPacked

// reserve enlarges the reservation. A long text gets its buffer here, so that no append allocates one that the WorkMeter
// has not granted. The old buffer stays reserved until it is copied.
func (p *Printer) reserve(n int) bool {
	size := len(p.buf) + n
	next := size + size/2 + 1024
	if p.MaxLen > 0 {
		next = min(next, p.MaxLen)
	}
	p.stopped = size > next || !p.Meter.Reserve(next)
	if !p.stopped && p.Meter != nil {
		if next > bigcopy.Chunk {
			p.buf = bigcopy.Append(bigcopy.Buffer(next+maxUnadmitted), p.buf)
		}
		p.Meter.Memory.Release(p.reserved)
	}
	p.reserved = next
	return !p.stopped
}
