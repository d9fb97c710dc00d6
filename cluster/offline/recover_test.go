package offline

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/tier"
)

const oldCluster = "11111111-2222-3333-4444-555555555555"

// survivor creates the data directory of n1, the last of three voters, with keys k0 to k9. If
// snapshot is set, the first five keys are in a snapshot.
func survivor(t *testing.T, snapshot bool) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "data")
	must(t, os.Mkdir(dir, 0o700))
	file := func(name string) string { return filepath.Join(dir, name) }
	must(t, datadir.WriteIdentity(file(datadir.IdentityFile), datadir.Identity{Format: 1, NodeID: "n1", UUID: oldCluster, State: datadir.Bootstrapper, Cluster: oldCluster, StoresCreated: true, Bootstrapped: true}))
	writeAddressBook(t, dir, map[string]string{"n2": "127.0.0.1:1"})
	votes, err := logstore.CreateVote(file(datadir.VoteFile), oldCluster)
	must(t, err)
	must(t, votes.SetUint64([]byte("CurrentTerm"), 7))
	must(t, votes.SetUint64([]byte("LastVoteTerm"), 6))
	must(t, votes.Set([]byte("LastVoteCand"), []byte("n2")))
	logs, err := logstore.Bolt.Create(dir, oldCluster)
	must(t, err)
	servers := raft.Configuration{}
	for _, id := range []string{"n1", "n2", "n3"} {
		servers.Servers = append(servers.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id)})
	}
	entries := []*raft.Log{
		{Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(servers)},
		{Type: raft.LogNoop},
		command(entry.Proposal{System: true, Commands: []entry.Command{system.ClusterInit(oldCluster), system.MemberSet(system.Member{ID: "n1", Raft: "127.0.0.1:1", Dir: oldCluster})}}),
	}
	for i := range 10 {
		entries = append(entries, command(set(fmt.Sprint("k", i), "v")))
	}
	for i, e := range entries {
		e.Index, e.Term = uint64(i+1), uint64(1+i/4)
	}
	must(t, logs.StoreLogs(entries))
	if snapshot {
		snaps, err := logstore.OpenSnapshots(file(datadir.SnapshotDir), 2, nil)
		must(t, err)
		must(t, snaps.TrackNewest(votes))
		m := fsm.New()
		for _, e := range entries[:8] {
			if b, err := entry.Decode(e.Data); e.Type == raft.LogCommand {
				must(t, err)
				m.Apply(fsm.Position{Index: e.Index, Term: e.Term}, b, nil)
			}
		}
		sink, err := snaps.Create(1, 8, entries[7].Term, servers, 1, nil)
		must(t, err)
		_, err = m.Snapshot().WriteTo(sink)
		must(t, errors.Join(err, sink.Close()))
		must(t, logs.DeleteRange(1, 8))
	}
	must(t, errors.Join(votes.Close(), logs.Close()))
	return dir
}

// writeAddressBook writes a legacy address book without a checksum.
func writeAddressBook(t *testing.T, dir string, addresses map[string]string) {
	t.Helper()
	text, err := json.Marshal(map[string]any{"addresses": addresses})
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, datadir.PeersFile), text, 0o600))
}

func set(key, value string) entry.Proposal {
	return entry.Proposal{Commands: []entry.Command{{Args: [][]byte{[]byte("SET"), []byte(key), []byte(value)}}}}
}

// command encodes p in the original entry format.
func command(p entry.Proposal) *raft.Log {
	return &raft.Log{Type: raft.LogCommand, Data: entry.Append(nil, &entry.Batch{Version: feature.First, ID: 1, Now: 1, Proposals: []entry.Proposal{p}})}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// checkKeys fails the test unless a recovery of dir would find all keys.
func checkKeys(t *testing.T, dir string) *Recovery {
	t.Helper()
	r := &Recovery{dir: dir, machine: fsm.New()}
	var err error
	r.Report, err = Check(dir, nil)
	must(t, err)
	if len(r.Report.Findings) > 0 {
		t.Fatalf("findings: %q", r.Report.Findings)
	}
	must(t, r.replay())
	for i := range 10 {
		w := resp.NewWriter(2, nil)
		p := entry.Proposal{Commands: []entry.Command{{Read: true, Args: [][]byte{[]byte("GET"), fmt.Appendf(nil, "k%d", i)}}}}
		must(t, r.machine.Read(&p, 1, w))
		if got := string(w.Bytes()); got != "$1\r\nv\r\n" {
			t.Errorf("k%d = %q", i, got)
		}
	}
	return r
}

// After a crash before any step, the directory holds the complete old or new state. Running recover
// again finishes the job in both cases.
func TestRecoverCrashes(t *testing.T) {
	t.Parallel()
	for _, snapshot := range tier.Size([]bool{true}, []bool{false, true}) {
		steps, switched := []string{}, false
		for at := 0; ; at++ {
			dir := survivor(t, snapshot)
			r, err := OpenRecovery(context.Background(), dir, PeerOptions{}, Plan{})
			must(t, err)
			crashed, n := errors.New("crash"), 0
			r.crash = func(step string) error {
				if n++; n > at {
					steps = append(steps, step)
					return crashed
				}
				switched = switched || step == "identity"
				return nil
			}
			switched = false // set once identity.json is replaced
			_, err = r.Apply()
			r.Close()
			if err != nil && !errors.Is(err, crashed) {
				t.Fatal(err)
			}
			got := checkKeys(t, dir)
			if isNew := got.Report.ClusterID != oldCluster; isNew != switched {
				t.Errorf("crash before %q: cluster %s", steps[len(steps)-1], got.Report.ClusterID)
			}
			if switched {
				checkRecovered(t, got)
			} else {
				checkAgain(t, dir)
			}
			if err == nil {
				checkArchived(t, dir)
				break
			}
			if switched {
				checkFinishes(t, dir, got.Report.ClusterID)
			}
		}
		if len(steps) != 17 || steps[0] != "clean" || steps[6] != "identity" || steps[16] != "done" {
			t.Errorf("steps: %q", steps)
		}
	}
}

// checkFinishes resumes a recovery that was interrupted after the switch. It crashes before each
// remaining step and then lets the recovery finish.
func checkFinishes(t *testing.T, dir, cluster string) {
	t.Helper()
	crashed := errors.New("crash")
	for at := 0; ; at++ {
		r, err := OpenRecovery(context.Background(), dir, PeerOptions{}, Plan{})
		must(t, err)
		if r.Unfinished != oldCluster {
			t.Fatalf("%q is said to be unfinished, want %s", r.Unfinished, oldCluster)
		}
		n := 0
		r.crash = func(string) error {
			if n++; n > at {
				return crashed
			}
			return nil
		}
		id, err := r.Apply()
		r.Close()
		if err == nil {
			if id != cluster {
				t.Errorf("cluster %s became %s", cluster, id)
			}
			break
		}
		if !errors.Is(err, crashed) {
			t.Fatal(err)
		}
		checkRecovered(t, checkKeys(t, dir))
	}
	checkRecovered(t, checkKeys(t, dir))
	checkArchived(t, dir)
}

// checkArchived verifies that all old data was moved to the archive and that the recovery is
// complete.
func checkArchived(t *testing.T, dir string) {
	t.Helper()
	before := filepath.Join(dir, archivePrefix+oldCluster)
	if old, err := Check(before, nil); err != nil || len(old.Findings) > 0 || old.ClusterID != oldCluster || old.Last() != (Position{13, 4}) {
		t.Errorf("what was kept: %+v, %v", old, err)
	}
	left := []string{}
	entries, err := os.ReadDir(dir)
	must(t, err)
	for _, e := range entries {
		if name := e.Name(); !strings.HasPrefix(name, recoveredPrefix) && name != datadir.LockFile {
			left = append(left, name)
		}
	}
	if want := []string{filepath.Base(before), datadir.IdentityFile}; !slices.Equal(left, want) {
		t.Errorf("the data dir holds %q, want %q", left, want)
	}
	_, err = OpenRecovery(context.Background(), dir, PeerOptions{}, Plan{})
	if err == nil || !strings.Contains(err.Error(), "nothing to recover") {
		t.Errorf("recover of a recovered node: %v", err)
	}
}

// Interrupt a second recovery. The first recovery's stores, which are in a subdirectory, must be
// archived too.
func TestRecoverTwice(t *testing.T) {
	dir := survivor(t, true)
	r, err := OpenRecovery(context.Background(), dir, PeerOptions{}, Plan{})
	must(t, err)
	first, err := r.Apply()
	r.Close()
	must(t, err)
	again := &Recovery{dir: dir, machine: fsm.New()} // as if other nodes had joined and been lost
	again.Report, err = Check(dir, nil)
	must(t, errors.Join(err, again.detectUnfinished(), again.replay()))
	again.crash = func(step string) error {
		if step == "keep vote" {
			return errors.New("crash")
		}
		return nil
	}
	if _, err := again.Apply(); err == nil {
		t.Fatal("it was to crash")
	}
	r, err = OpenRecovery(context.Background(), dir, PeerOptions{}, Plan{})
	must(t, err)
	if r.Unfinished != first {
		t.Errorf("unfinished %q, want %q", r.Unfinished, first)
	}
	second, err := r.Apply()
	r.Close()
	must(t, err)
	for path, cluster := range map[string]string{dir: second, filepath.Join(dir, archivePrefix+first): first} {
		if got := checkKeys(t, path).Report.ClusterID; got != cluster {
			t.Errorf("%s is of cluster %s, want %s", path, got, cluster)
		}
	}
	if left, _ := filepath.Glob(filepath.Join(dir, recoveredPrefix+"*")); len(left) != 1 || !strings.HasSuffix(left[0], second) {
		t.Errorf("left over: %q", left)
	}
}

// checkAgain reruns an interrupted recovery.
func checkAgain(t *testing.T, dir string) {
	t.Helper()
	r, err := OpenRecovery(context.Background(), dir, PeerOptions{}, Plan{})
	must(t, err)
	id, err := r.Apply()
	r.Close()
	must(t, err)
	checkRecovered(t, checkKeys(t, dir))
	if left, _ := filepath.Glob(filepath.Join(dir, recoveredPrefix+"*")); len(left) != 1 || !strings.HasSuffix(left[0], id) {
		t.Errorf("left over: %q", left)
	}
	if old, err := Check(filepath.Join(dir, archivePrefix+oldCluster), nil); err != nil || len(old.Findings) > 0 || old.ClusterID != oldCluster {
		t.Errorf("what was kept: %+v, %v", old, err)
	}
}

func checkRecovered(t *testing.T, r *Recovery) {
	t.Helper()
	rep := r.Report
	if !slices.Equal(rep.Configuration.Voters, []string{"n1"}) || rep.Last() != (Position{13, 4}) || rep.State != datadir.Bootstrapper {
		t.Errorf("voters %q, last %v, %s", rep.Configuration.Voters, rep.Last(), rep.State)
	}
	if rep.Term != 7 || rep.Vote != (VoteReport{6, "n2"}) {
		t.Errorf("term %d, vote %v: want 7, and n2 in 6", rep.Term, rep.Vote)
	}
	if v := r.machine.Version(); v != feature.First {
		t.Errorf("cluster version %d, want the old cluster's", v)
	}
	if got := r.machine.Members(); r.machine.ClusterID() != rep.ClusterID || len(got) != 1 || got[0].Dir != rep.ClusterID {
		t.Errorf("cluster %s, members %v", r.machine.ClusterID(), got)
	}
	if rep.id.RulesOut(oldCluster) {
		t.Error("the directory claims that the old cluster was never bootstrapped")
	}
}

func TestRecoverRefuses(t *testing.T) {
	for _, c := range []struct {
		name string
		make func(t *testing.T) string
		want string
	}{
		{"no directory", func(t *testing.T) string { return t.TempDir() + "/none" }, "does not exist: specify the data directory of a stopped node"},
		{"no data dir", func(t *testing.T) string { return t.TempDir() }, datadir.IdentityFile},
		{"pristine", func(t *testing.T) string {
			dir := t.TempDir()
			initDataDir(t, dir)
			return dir
		}, "nothing to recover"},
		{"damaged", func(t *testing.T) string {
			dir := survivor(t, false)
			must(t, os.Truncate(logstore.Bolt.Path(dir), 4096))
			return dir
		}, "check failed"},
		{"removed", func(t *testing.T) string {
			dir := survivor(t, false)
			path := filepath.Join(dir, datadir.IdentityFile)
			id, err := datadir.ReadIdentity(path)
			must(t, err)
			id.State = datadir.Left
			must(t, datadir.WriteIdentity(path, id))
			return dir
		}, "was removed from cluster"},
		{"in the way", func(t *testing.T) string {
			dir := survivor(t, false)
			must(t, os.Mkdir(filepath.Join(dir, archivePrefix+oldCluster), 0o700))
			return dir
		}, "move it elsewhere"},
		{"running", func(t *testing.T) string {
			dir := survivor(t, false)
			d, err := datadir.Open(dir, "n1")
			must(t, err)
			t.Cleanup(d.Close)
			return dir
		}, "a node is running"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := c.make(t)
			before := listing(t, dir)
			_, err := OpenRecovery(context.Background(), dir, PeerOptions{}, Plan{})
			if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "\n") {
				t.Errorf("error %v, want one line with %q", err, c.want)
			}
			if after := listing(t, dir); !slices.Equal(before, after) {
				t.Errorf("changed from %q to %q", before, after)
			}
		})
	}
}

// Any listener at a voter's address may be that voter, whatever it answers.
func TestRecoverCountsUnidentifiedPeer(t *testing.T) {
	for _, c := range []struct {
		name, says string
		node       bool // certainly a node, so --foreign has no effect
	}{
		{"a node of another version", "RAFTKV\r\n\x63\x01\x00\x00", true},
		{"a node with TLS", "RAFTKV\r\n\x02\x0b\x0c\x00" + strings.Repeat("\x00", 12), true},
		{"another protocol", "-ERR unknown command\r\n", false},
		{"a reset", "", false},
	} {
		addr := serveReply(t, c.says)
		t.Run(c.name, func(t *testing.T) {
			for _, at := range []struct {
				name  string
				book  map[string]string
				know  PeerOptions
				alive string // empty if it does not count as alive
			}{
				{"a voter's address", map[string]string{"n2": addr}, PeerOptions{}, "n2 at " + addr},
				{"an address to ask", map[string]string{}, PeerOptions{Ask: []string{addr}}, addr},
				{"known to be foreign", map[string]string{"n2": addr}, PeerOptions{Foreign: []string{addr}}, ""},
				{"nobody's address", map[string]string{"n9": addr}, PeerOptions{}, ""},
			} {
				if c.node && at.know.Foreign != nil {
					at.alive = "n2 at " + addr
				}
				dir := survivor(t, false)
				writeAddressBook(t, dir, at.book)
				r, err := OpenRecovery(context.Background(), dir, at.know, Plan{})
				if err == nil {
					r.Close()
				}
				refused := err != nil && strings.Contains(err.Error(), "a quorum may still be available") && strings.Contains(err.Error(), at.alive)
				if at.alive == "" && err != nil || at.alive != "" && !refused {
					t.Errorf("%s: error %v", at.name, err)
				}
			}
		})
	}
}

// expiringContext reports that its deadline has passed once the channel is closed.
type expiringContext struct {
	context.Context
	expired chan struct{}
}

func (c expiringContext) Done() <-chan struct{} { return c.expired }

func (c expiringContext) Err() error {
	select {
	case <-c.expired:
		return context.DeadlineExceeded
	default:
		return nil
	}
}

// A silent listener may be a stalled voter.
func TestRecoverCountsStalledPeer(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer ln.Close()
	dir := survivor(t, false)
	writeAddressBook(t, dir, map[string]string{"n2": ln.Addr().String()})
	ctx := expiringContext{context.Background(), make(chan struct{})}
	go func() {
		if conn, err := ln.Accept(); err == nil {
			defer conn.Close()
			_, _ = conn.Read(make([]byte, 1)) // the probe has connected
			close(ctx.expired)
			<-t.Context().Done()
		}
	}()
	if _, err := OpenRecovery(ctx, dir, PeerOptions{}, Plan{}); err == nil || !strings.Contains(err.Error(), "a quorum may still be available") {
		t.Errorf("error %v", err)
	}
}

// serveReply starts a listener that sends a fixed reply and closes the connection. An empty reply
// resets the connection.
func serveReply(t *testing.T, says string) (addr string) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	var work sync.WaitGroup
	work.Go(func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			if says == "" {
				_ = conn.(*net.TCPConn).SetLinger(0)
			} else {
				_, _ = io.ReadAtLeast(conn, make([]byte, 512), 1) // closing with unread data would also reset
				_, _ = io.WriteString(conn, says)
			}
			conn.Close()
		}
	})
	t.Cleanup(func() {
		ln.Close()
		work.Wait()
	})
	return ln.Addr().String()
}

// listing returns the names and contents of all files under dir except the lock.
func listing(t *testing.T, dir string) (list []string) {
	t.Helper()
	filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && e.Name() != datadir.LockFile {
			text, err := os.ReadFile(path)
			must(t, err)
			list = append(list, path+string(text))
		}
		return nil
	})
	return list
}

func TestCheckChangesNothing(t *testing.T) {
	dir := survivor(t, true)
	before := listing(t, dir)
	r, err := Check(dir, nil)
	must(t, err)
	want := LogReport{Store: logstore.Bolt, First: Position{9, 3}, Last: Position{13, 4}, Entries: 5, Bytes: r.Log.Bytes}
	if r.Log != want || len(r.Findings) > 0 || r.Addresses["n2"] != "127.0.0.1:1" || len(r.Configuration.Voters) != 3 {
		t.Errorf("%+v", r)
	}
	if !slices.Equal(before, listing(t, dir)) {
		t.Error("it was changed")
	}
	if _, err := os.Stat(filepath.Join(dir, datadir.LockFile)); err == nil {
		t.Error("a lock file was made")
	}
}

// initDataDir creates the data directory of a node that never joined a cluster.
func initDataDir(t *testing.T, dir string) {
	t.Helper()
	d, err := datadir.Open(dir, "n1")
	must(t, err)
	d.Close()
}

func TestCheckUninitialized(t *testing.T) {
	dir := t.TempDir()
	initDataDir(t, dir)
	if r, err := Check(dir, nil); err != nil || r.State != datadir.Uninitialized || r.NodeID != "n1" || len(r.Findings) > 0 {
		t.Errorf("%+v, %v", r, err)
	}
}

// Offline commands fail while a node is running.
func TestRefusedWhileNodeIsRunning(t *testing.T) {
	dir := survivor(t, false)
	d, err := datadir.Open(dir, "n1")
	must(t, err)
	defer d.Close()
	_, checked := Check(dir, nil)
	_, migrated := Migrate(dir, logstore.Segmented, nil)
	for _, err := range []error{checked, migrated} {
		if err == nil || !strings.Contains(err.Error(), "a node is running") {
			t.Errorf("while a node is running: %v", err)
		}
	}
}
