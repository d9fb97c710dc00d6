package offline

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/logstore"
)

var provisional = api.Switch{
	Cluster: "99999999-2222-3333-4444-555555555555", Dir: "88888888-2222-3333-4444-555555555555", Seed: "127.0.0.1:1", Provisional: true,
}

// The new cluster may count on an entry that arrived while the node was stopping.
func TestNoFallBackWithData(t *testing.T) {
	t.Parallel()
	s := &Switcher{Dir: upgraded(t)}
	must(t, s.Join(provisional))
	logs, err := logstore.Bolt.Open(filepath.Join(s.Dir, promotedPrefix+provisional.Dir), provisional.Cluster)
	must(t, err)
	must(t, errors.Join(logs.StoreLog(&raft.Log{Index: 1, Term: 1, Type: raft.LogNoop}), logs.Close()))
	if err := s.FallBack(); err == nil || !strings.Contains(err.Error(), "has data") {
		t.Errorf("got %v, want that the node has data", err)
	}
}

// After a crash before any step, the node can still return to its data, and follow the promotion again.
func TestFallBackCrashes(t *testing.T) {
	t.Parallel()
	for _, at := range []string{"drop marks", "note", "restore", "drop archive", "identity", "clean"} {
		t.Run(at, func(t *testing.T) {
			t.Parallel()
			dir, crashed := upgraded(t), errors.New("crash")
			s, peers := &Switcher{Dir: dir}, filepath.Join(dir, datadir.PeersFile)
			want, err := os.ReadFile(peers)
			must(t, err)
			must(t, s.Join(provisional))
			must(t, os.WriteFile(peers, append(want, '\n'), 0o600)) // the new cluster's
			crash := func(step string) error { return map[string]error{at: crashed}[step] }
			if err := (&Switcher{Dir: dir, crash: crash}).FallBack(); err != crashed {
				t.Fatalf("got %v, want a crash", err)
			}
			if must(t, s.Finish()); at != "clean" {
				must(t, s.FallBack())
			}
			r := checkKeys(t, dir)
			if !r.Report.id.IsStandby() {
				t.Errorf("got state %s, want a standby", r.Report.State)
			}
			if got, _ := os.ReadFile(peers); r.Report.ClusterID != oldCluster || string(got) != string(want) {
				t.Errorf("got cluster %s with the peers %s, want %s with %s", r.Report.ClusterID, got, oldCluster, want)
			}
			_, err = os.Stat(filepath.Join(dir, datadir.UsersFile))
			must(t, err)
			must(t, s.Join(provisional))
		})
	}
}
