package datadir

import (
	"os"
	"testing"

	"github.com/raftkv/raftkv/cluster/logstore"
)

// The stores are created once, with the requested log format. A missing store is never recreated.
func TestStoresAreCreatedOnce(t *testing.T) {
	for asked, want := range map[logstore.Kind]logstore.Kind{"": logstore.DefaultKind, logstore.Bolt: logstore.Bolt} {
		d, err := Open(t.TempDir(), "n1")
		must(t, err)
		id := d.Identity()
		id.State, id.Cluster = Bootstrapper, id.UUID
		must(t, d.Save(id))
		for _, kind := range []logstore.Kind{asked, "", logstore.Segmented} {
			logs, votes, err := d.OpenStores(kind)
			must(t, err)
			must(t, logs.Close())
			must(t, votes.Close())
			if got := d.Identity(); !got.StoresCreated || got.LogKind() != want {
				t.Errorf("asked for %q, then %q: stores %v, log %q, want %q", asked, kind, got.StoresCreated, got.LogKind(), want)
			}
		}
		must(t, os.Remove(d.Store(VoteFile)))
		if _, _, err := d.OpenStores(""); err == nil {
			t.Error("opened without a vote store")
		}
		if _, err := os.Stat(d.Store(VoteFile)); err == nil {
			t.Error("a vote store was recreated")
		}
		d.Close()
	}
}
