package resp

import "testing"

type sizeGuard int

func (g sizeGuard) GrowReply(size int) bool { return size <= int(g) }

func TestRefusedReplyFreesItsBuffer(t *testing.T) {
	w := NewWriter(2, nil)
	w.SetGuard(sizeGuard(1 << 20))
	w.OK()
	mark := w.Mark()
	for !w.Refused() {
		w.Bulk(make([]byte, 1000))
	}
	if w.Truncate(mark); string(w.Bytes()) != "+OK\r\n" || cap(w.Bytes()) > 1000 {
		t.Errorf("got %q in a buffer of %d bytes", w.Bytes(), cap(w.Bytes()))
	}
}
