package importer

import (
	"bytes"
	"slices"
	"testing"
)

func TestHeldRepliesKeepTheirOrder(t *testing.T) {
	var h heldReplies
	defer h.release()
	payload := make([]byte, maxRepliesInMemory/2)
	for i := range byte(4) {
		payload[0] = i
		h.add(payload, t.TempDir())
	}
	var got []byte
	err := h.each(func(p []byte) error {
		if got = append(got, p[0]); !bytes.Equal(p[1:], payload[1:]) {
			t.Errorf("payload %d has changed", p[0])
		}
		return nil
	})
	if want := []byte{0, 1, 2, 3}; err != nil || h.rest == nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v with the file %v, want %v with a file", got, err, h.rest, want)
	}
}
