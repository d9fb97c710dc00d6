package offline

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/resp"
)

// A node that crashes right after InstallSnapshot still has superseded entries in its log. Offline
// commands must ignore them.
func TestReplacedEntriesAreNotRead(t *testing.T) {
	dir := survivor(t, false) // k0 to k9, entries 4 to 13
	m := fsm.New()
	for i, p := range []entry.Proposal{set("k0", "new"), set("k1", "new")} {
		b, err := entry.Decode(command(p).Data)
		must(t, err)
		m.Apply(fsm.Position{Index: uint64(i + 9), Term: 9}, b, nil)
	}
	votes, err := logstore.OpenVote(filepath.Join(dir, datadir.VoteFile), oldCluster)
	must(t, err)
	snaps, err := logstore.OpenSnapshots(filepath.Join(dir, datadir.SnapshotDir), 2, nil)
	must(t, err)
	must(t, snaps.TrackNewest(votes))
	sink, err := snaps.Create(1, 10, 9, raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: "n1"}}}, 9, nil)
	must(t, err)
	_, err = m.Snapshot().WriteTo(sink)
	must(t, errors.Join(err, sink.Close(), votes.Close()))

	read := func(kind logstore.Kind) {
		t.Helper()
		r := &Recovery{dir: dir, machine: fsm.New()}
		r.Report, err = Check(dir, nil)
		must(t, err)
		if len(r.Report.Findings) > 0 || r.Report.Last() != (Position{10, 9}) || r.Report.Log.Entries != 0 || r.Report.Log.Store != kind {
			t.Errorf("%s: findings %q, last %v, %d entries", r.Report.Log.Store, r.Report.Findings, r.Report.Last(), r.Report.Log.Entries)
		}
		must(t, r.replay())
		for key, want := range map[string]string{"k0": "$3\r\nnew\r\n", "k9": "$-1\r\n"} {
			w := resp.NewWriter(2, nil)
			p := entry.Proposal{Commands: []entry.Command{{Read: true, Args: [][]byte{[]byte("GET"), []byte(key)}}}}
			must(t, r.machine.Read(&p, 1, w))
			if got := string(w.Bytes()); got != want {
				t.Errorf("%s: %s = %q, want %q", kind, key, got, want)
			}
		}
	}
	read(logstore.Bolt)
	_, err = Migrate(dir, logstore.Segmented, nil)
	must(t, err)
	read(logstore.Segmented)
}
