package resp

import (
	"bytes"
	"strconv"
)

// A recording is a reply from which both protocols can be made. It is RESP3, with two additions: a
// null array is "*-1", and a header that only one protocol has comes behind that protocol's digit.
// Recordings are stored, so their form must stay.

// Record empties the Writer and has it make a recording, which is too long above limit bytes. Then
// it is only completed if whole is set. The Writer is never Over: what a handler does must not
// depend on who wants the whole reply.
func (w *Writer) Record(limit int, whole bool) {
	*w = Writer{buf: w.buf[:0], proto: 3, limit: limit, records: true, whole: whole}
}

// TooLong says whether a recording has passed its limit. That does not depend on whole.
func (w *Writer) TooLong() bool { return w.over || len(w.buf) > w.limit }

// In returns the Writer for one header that only this protocol has: nil in the other protocol.
func (w *Writer) In(proto int) *Writer {
	switch {
	case w == nil, !w.records && w.Proto() != proto:
		return nil
	case w.records && w.takes(0):
		w.buf = append(w.buf, '0'+byte(proto))
	}
	return w
}

// Replay writes a recording in the Writer's protocol.
func (w *Writer) Replay(recording []byte) {
	for rest := recording; w != nil && len(rest) > 0; {
		line := rest[:bytes.IndexByte(rest, '\n')+1]
		rest = rest[len(line):]
		to := w
		if line[0] == '2' || line[0] == '3' {
			to, line = w.In(int(line[0]-'0')), line[1:]
		}
		text := line[1 : len(line)-2]
		switch kind := Kind(line[0]); kind {
		case KindBulk, KindVerbatim:
			n, _ := strconv.Atoi(string(text))
			to.replayString(kind, rest[:n])
			rest = rest[n+2:]
		case KindArray, KindMap, KindSet:
			n, _ := strconv.Atoi(string(text))
			to.replayHeader(kind, n)
		case KindNull:
			to.Null()
		case KindBool:
			to.Bool(text[0] == 't')
		case KindDouble, KindBigNumber:
			to.In(3).Raw(line)
			to.In(2).Bulk(text)
		default:
			to.Raw(line)
		}
	}
}

func (w *Writer) replayString(kind Kind, text []byte) {
	if kind == KindVerbatim {
		w.Verbatim(string(text[:len("txt")]), string(text[len("txt:"):]))
	} else {
		w.Bulk(text)
	}
}

func (w *Writer) replayHeader(kind Kind, n int) {
	switch {
	case n < 0:
		w.NullArray()
	case kind == KindMap:
		w.Map(n)
	case kind == KindSet:
		w.Set(n)
	default:
		w.Array(n)
	}
}
