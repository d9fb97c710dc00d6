package fsm

import (
	"bytes"
	"testing"
)

// closingFiles removes its files in Close, as those on a disk do.
type closingFiles struct{ ColdFiles }

func (f closingFiles) Close() {
	f.Seal()
	for file := range f.Sealed() {
		f.Remove(file)
	}
}

func TestReloadRemovesColdFilesFirst(t *testing.T) {
	for _, snapshotOpen := range []bool{false, true} {
		r, _ := newColdRig(t)
		tier := r.m.keys.Tier()
		tier.Files = closingFiles{tier.Files}
		fillWithColdValues(r, 100)
		want := stream(t, r.m)
		var open *Snapshot
		if snapshotOpen {
			open = r.m.Snapshot()
		}
		err := r.m.Reload(func() (*Machine, error) {
			if kept := tier.Size() > 0; kept != snapshotOpen {
				t.Errorf("with an open snapshot: %v; the old files are kept: %v", snapshotOpen, kept)
			}
			fresh := r.m.NewEmpty()
			return fresh, fresh.Restore(bytes.NewReader(want))
		})
		if err != nil || !bytes.Equal(stream(t, r.m), want) {
			t.Errorf("the reloaded state differs: %v", err)
		}
		if snapshotOpen {
			var got bytes.Buffer
			if _, err := open.WriteTo(&got); err != nil || !bytes.Equal(got.Bytes(), want) {
				t.Errorf("the open snapshot differs: %v", err)
			}
			open.Release()
		}
	}
}
