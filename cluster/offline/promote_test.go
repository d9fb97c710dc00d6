package offline

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// upgraded is like survivor, for a cluster whose last entry allows promotions and lists n2.
func upgraded(t *testing.T) string {
	t.Helper()
	dir := survivor(t, true)
	logs, err := logstore.Bolt.Open(dir, oldCluster)
	must(t, err)
	p := entry.Proposal{System: true, Commands: []entry.Command{system.ClusterVersion(feature.Promotion), system.MemberSet(system.Member{ID: "n2"})}}
	data := entry.Append(nil, &entry.Batch{Version: feature.Promotion, ID: 2, Now: 1, Proposals: []entry.Proposal{p}})
	must(t, errors.Join(logs.StoreLog(&raft.Log{Index: 14, Term: 4, Type: raft.LogCommand, Data: data}), logs.Close()))
	must(t, os.WriteFile(filepath.Join(dir, datadir.UsersFile), []byte("{}"), 0o600))
	return dir
}

// After a crash before any step, the node's next start finds the old cluster, or finishes the move to the new.
func TestSwitchCrashes(t *testing.T) {
	t.Parallel()
	const newCluster = "99999999-2222-3333-4444-555555555555"
	steps := tier.Size([]string{"identity", "addresses"}, []string{
		"clean", "vote", "log", "snapshot", "note", "sync", "identity", "addresses", "crashes", "directory",
		"keep vote", "keep log", "keep snapshots", "keep marks", "keep identity", "sync kept", "done",
	})
	for name, move := range map[string]func(*Switcher) error{
		"promote": func(s *Switcher) error {
			return s.Promote(&api.PromoteRequest{Cluster: oldCluster, Learners: []system.Member{{ID: "n4", Raft: "127.0.0.1:1"}}}, nil)
		},
		"join": func(s *Switcher) error {
			return s.Join(api.Switch{Cluster: newCluster, Dir: "88888888-2222-3333-4444-555555555555", Seed: "127.0.0.1:1"})
		},
	} {
		for i, at := range steps {
			t.Run(name+"/"+at, func(t *testing.T) {
				t.Parallel()
				dir, crashed := upgraded(t), errors.New("crash")
				crash := func(step string) error { return map[string]error{at: crashed}[step] }
				if err := move(&Switcher{Dir: dir, crash: crash}); err != crashed {
					t.Fatalf("got %v, want a crash", err)
				}
				s := &Switcher{Dir: dir}
				if must(t, s.Finish()); i <= slices.Index(steps, "identity") {
					if got := checkKeys(t, dir).Report.ClusterID; got != oldCluster {
						t.Fatalf("got cluster %s before the commit point", got)
					}
					must(t, move(s))
				}
				checkKeys(t, filepath.Join(dir, archivePrefix+oldCluster))
				if stores, _ := filepath.Glob(filepath.Join(dir, promotedPrefix+"*")); len(stores) != 1 {
					t.Errorf("got the stores %v, want one", stores)
				}
				if name == "promote" {
					checkPromoted(t, checkKeys(t, dir))
					return
				}
				r, err := Check(dir, nil)
				must(t, err)
				if _, err := os.Stat(filepath.Join(dir, datadir.UsersFile)); err == nil || r.ClusterID != newCluster || r.Last().Index != 0 || len(r.Findings) > 0 {
					t.Errorf("got %+v and users file error %v, want an empty member of the new cluster", r, err)
				}
			})
		}
	}
}

func checkPromoted(t *testing.T, r *Recovery) {
	t.Helper()
	if c := r.Report.Configuration; !slices.Equal(c.Voters, []string{"n1"}) || !slices.Equal(c.Learners, []string{"n4"}) {
		t.Errorf("got configuration %+v", c)
	}
	follower, _ := r.machine.Member("n4")
	want := []system.OldMember{
		{ID: "n4", Raft: "127.0.0.1:1", Cluster: oldCluster, Index: 14, NewDir: follower.Dir},
		{ID: "n2", Raft: "127.0.0.1:1", Cluster: oldCluster, Index: 14},
	}
	if got := r.machine.Promotion().Pending; !slices.Equal(got, want) {
		t.Errorf("got notices %v, want %v", got, want)
	}
}
