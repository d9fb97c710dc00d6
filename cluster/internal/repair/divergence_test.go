package repair

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/transport"
)

func TestInstalledSnapshotBringsBackLostKeys(t *testing.T) {
	for _, audited := range []*datadir.Divergence{nil, {Index: 3}} {
		dir, err := datadir.Open(t.TempDir(), "n1")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(dir.Close)
		d := &Divergence{Dir: dir, Candidacy: &replica.Candidacy{Trans: new(transport.Transport)}}
		d.Marker.Store(audited)
		d.LoseKeys(&raft.SnapshotMeta{Index: 5}, errors.New("damaged"))
		d.Installed(9)
		if got := d.Marker.Load(); got != audited || d.LacksKeys() {
			t.Errorf("the marker is %v, want %v; lacks keys: %v", got, audited, d.LacksKeys())
		}
		if !d.CanSnapshot() {
			t.Error("the installed snapshot cannot be replaced by a thin one")
		}
	}
}
