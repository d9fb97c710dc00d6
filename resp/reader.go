package resp

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
)

// Reader limits. A well-behaved server stays far below them.
const (
	// MaxDepth limits the nesting of aggregates.
	MaxDepth = 32
	// MaxBulk limits the length of a bulk string, in bytes.
	MaxBulk = 512 << 20
	// MaxLine limits the length of a simple string, error or number, in bytes.
	MaxLine = 1 << 20
	// MaxElems limits the number of elements in an aggregate.
	MaxElems = 1 << 28
)

// ErrProtocol is wrapped by all errors for malformed input. The stream is unusable afterwards.
var ErrProtocol = errors.New("resp: malformed reply")

// Reader reads RESP2 and RESP3 replies from a stream. Regardless of the lengths that the stream
// declares, it allocates only in proportion to the data received: about 100 bytes per element, plus
// the bulk strings.
type Reader struct {
	r *bufio.Reader
}

// NewReader returns a Reader for r, which it buffers unless r is a *bufio.Reader.
func NewReader(r io.Reader) *Reader {
	if b, ok := r.(*bufio.Reader); ok {
		return &Reader{r: b}
	}
	return &Reader{r: bufio.NewReader(r)}
}

// Parse decodes b, which must hold exactly one reply.
func Parse(b []byte) (Value, error) {
	r := Reader{r: bufio.NewReaderSize(bytes.NewReader(b), min(len(b)+1, 4096))}
	v, err := r.Read()
	if err != nil {
		return Value{}, err
	}
	if _, err := r.r.ReadByte(); err == nil {
		return Value{}, malformed("trailing data after the reply")
	}
	return v, nil
}

// Buffered returns the number of bytes received but not yet read.
func (r *Reader) Buffered() int { return r.r.Buffered() }

// Read reads one reply, skipping attributes. It returns io.EOF if the stream ends between replies,
// io.ErrUnexpectedEOF if it ends within one, and an error wrapping ErrProtocol for malformed input.
func (r *Reader) Read() (Value, error) {
	v, err := r.value(0)
	switch err {
	case errCleanEOF:
		err = io.EOF
	case io.EOF:
		err = io.ErrUnexpectedEOF
	}
	return v, err
}

// errCleanEOF means the stream ended between replies.
var errCleanEOF = errors.New("end of stream")

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrProtocol, fmt.Sprintf(format, args...))
}

func (r *Reader) value(depth int) (Value, error) {
	if depth > MaxDepth {
		return Value{}, malformed("nesting exceeds %d levels", MaxDepth)
	}
	for {
		if _, err := r.r.Peek(1); err != nil {
			if depth == 0 && err == io.EOF {
				err = errCleanEOF
			}
			return Value{}, err
		}
		line, err := r.line()
		if err != nil {
			return Value{}, err
		}
		if line[0] != '|' {
			return r.body(Kind(line[0]), line[1:], depth)
		}
		// An attribute is a map that precedes the reply it describes.
		if _, err := r.aggregate(KindMap, line[1:], depth); err != nil {
			return Value{}, err
		}
		depth++ // bounds consecutive attributes, and makes EOF here unexpected
		if depth > MaxDepth {
			return Value{}, malformed("too many attributes")
		}
	}
}

// body reads the rest of a reply after its first line.
func (r *Reader) body(kind Kind, text []byte, depth int) (Value, error) {
	switch kind {
	case KindSimple, KindError:
		return Value{Kind: kind, Str: text}, nil
	case KindInt:
		n, err := parseInt(text)
		return Value{Kind: kind, Int: n}, err
	case KindDouble:
		f, err := parseWireDouble(text)
		return Value{Kind: kind, Str: text, Double: f}, err
	case KindBigNumber:
		if !isBigNumber(text) {
			return Value{}, malformed("invalid big number %.40q", text)
		}
		return Value{Kind: kind, Str: text}, nil
	case KindBool:
		if len(text) != 1 || text[0] != 't' && text[0] != 'f' {
			return Value{}, malformed("invalid boolean %.40q", text)
		}
		v := Value{Kind: kind}
		if text[0] == 't' {
			v.Int = 1
		}
		return v, nil
	case KindNull:
		if len(text) != 0 {
			return Value{}, malformed("invalid null %.40q", text)
		}
		return Value{Kind: kind}, nil
	case KindBulk, KindBulkError, KindVerbatim:
		return r.bulk(kind, text)
	case KindArray, KindSet, KindPush, KindMap:
		return r.aggregate(kind, text, depth)
	}
	return Value{}, malformed("unknown type %q", byte(kind))
}

func (r *Reader) bulk(kind Kind, text []byte) (Value, error) {
	n, err := parseInt(text)
	if err != nil {
		return Value{}, err
	}
	if n == -1 && kind == KindBulk {
		return Value{Kind: KindNull}, nil
	}
	if n < 0 || n > MaxBulk {
		return Value{}, malformed("invalid length %d", n)
	}
	data, err := r.take(int(n) + 2)
	if err != nil {
		return Value{}, err
	}
	if data[n] != '\r' || data[n+1] != '\n' {
		return Value{}, malformed("missing CRLF after %d bytes", n)
	}
	v := Value{Kind: kind, Str: data[:n:n]}
	if kind == KindVerbatim {
		if n < 4 || data[3] != ':' {
			return Value{}, malformed("verbatim string has no format prefix")
		}
		v.Format, v.Str = string(data[:3]), v.Str[4:]
	}
	return v, nil
}

func (r *Reader) aggregate(kind Kind, text []byte, depth int) (Value, error) {
	n, err := parseInt(text)
	if err != nil {
		return Value{}, err
	}
	if n == -1 && kind == KindArray {
		return Value{Kind: KindNull}, nil
	}
	if n < 0 || n > MaxElems {
		return Value{}, malformed("invalid length %d", n)
	}
	if kind == KindMap {
		n *= 2
	}
	v := Value{Kind: kind, Elems: make([]Value, 0, min(n, 64))}
	for range n {
		e, err := r.value(depth + 1)
		if err != nil {
			return Value{}, err
		}
		v.Elems = append(v.Elems, e)
	}
	return v, nil
}

// line returns a copy of the next line without its CRLF. An empty line is an error.
func (r *Reader) line() ([]byte, error) {
	var line []byte
	for {
		part, err := r.r.ReadSlice('\n')
		if err != nil && err != bufio.ErrBufferFull {
			return nil, err
		}
		if len(line)+len(part) > MaxLine {
			return nil, malformed("line exceeds %d bytes", MaxLine)
		}
		line = append(line, part...)
		if err == nil {
			break
		}
	}
	n := len(line) - 2
	if n < 1 || line[n] != '\r' || bytes.IndexByte(line[:n], '\r') >= 0 {
		return nil, malformed("invalid line %.40q", line)
	}
	return line[:n:n], nil
}

// take reads n bytes. The buffer grows as data arrives, so a bogus length cannot exhaust memory.
func (r *Reader) take(n int) ([]byte, error) {
	const step = 64 << 10
	data := make([]byte, min(n, step))
	for got := 0; ; {
		if _, err := io.ReadFull(r.r, data[got:]); err != nil {
			if err == io.ErrUnexpectedEOF {
				err = io.EOF
			}
			return nil, err
		}
		if got = len(data); got == n {
			return data, nil
		}
		data = append(data, make([]byte, min(n-got, got))...)
	}
}

// parseInt parses a RESP integer: digits with an optional sign.
func parseInt(text []byte) (int64, error) {
	n, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil {
		return 0, malformed("invalid integer %.40q", text)
	}
	return n, nil
}

func parseWireDouble(text []byte) (float64, error) {
	switch string(text) {
	case "inf", "+inf":
		return math.Inf(1), nil
	case "-inf":
		return math.Inf(-1), nil
	case "nan", "-nan":
		return math.NaN(), nil
	}
	for _, c := range text {
		switch {
		case '0' <= c && c <= '9', c == '-', c == '+', c == '.', c == 'e', c == 'E':
		default:
			return 0, malformed("invalid double %.40q", text)
		}
	}
	f, err := strconv.ParseFloat(string(text), 64)
	if err != nil && !errors.Is(err, strconv.ErrRange) {
		return 0, malformed("invalid double %.40q", text)
	}
	return f, nil
}
