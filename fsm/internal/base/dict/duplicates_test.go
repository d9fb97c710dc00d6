package dict

import "testing"

func TestDuplicates(t *testing.T) {
	var d Duplicates
	for _, tt := range []struct {
		hashes []uint64
		want   bool
	}{{nil, false}, {[]uint64{0, 16, 2, 0}, true}, {[]uint64{0, 16, 2}, false}} {
		for _, h := range tt.hashes {
			d.Add(h)
		}
		if got := d.Done(); got != tt.want {
			t.Errorf("%v: got %v, want %v", tt.hashes, got, tt.want)
		}
	}
	d.Add(0)
	for h := range uint64(duplicateWindow + 10) {
		d.Add(2 * h)
	}
	if len(d.hashes) > duplicateWindow || !d.Done() {
		t.Error("a duplicate in an earlier window was forgotten, or the window has no limit")
	}
}
