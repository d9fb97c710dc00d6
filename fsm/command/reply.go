package command

import (
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
)

// WriteBool writes the integer reply 1 or 0.
func WriteBool(w *resp.Writer, yes bool) {
	if yes {
		w.Int(1)
	} else {
		w.Int(0)
	}
}

// ReplyOverflow returns the error for a reply that turned out too long while it was written to w. That
// is a resp.LimitError only in a script, because elsewhere not every replica writes the reply. If w's own
// limit was reached, its owner reports that.
func ReplyOverflow(v *keyspace.View, w *resp.Writer) error {
	if v.Scripted && !w.Over() {
		return resp.ErrReplyTooLong
	}
	return resp.Error(resp.ErrReplyTooLong)
}

// MaxReply limits the size in bytes of replies that can be huge even for small values, such as
// random picks with repeats. Redis has no such limit and can run out of memory.
const MaxReply = keyspace.MaxString

// MinBulkLen is the encoded length of an empty bulk string.
const MinBulkLen = 6

// WritePairsHeader starts a reply of n pairs: nested arrays in RESP3, a flat array in RESP2.
func WritePairsHeader(w *resp.Writer, n int) {
	w.OnlyInProto(3).Array(n)
	w.OnlyInProto(2).Array(2 * n)
}

// WriteDoubleText writes a formatted number as a double, which is a bulk string in RESP2.
func WriteDoubleText(w *resp.Writer, text []byte) {
	if w.Proto() == 3 {
		w.Raw([]byte("," + string(text) + "\r\n"))
	} else {
		w.Bulk(text)
	}
}
