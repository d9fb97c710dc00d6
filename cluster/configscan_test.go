package cluster

import (
	"io"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/logstore"
)

// readRecorder records the entries that are read from a log.
type readRecorder struct {
	raft.LogStore
	read []uint64
}

func (l *readRecorder) GetLog(index uint64, e *raft.Log) error {
	l.read = append(l.read, index)
	return l.LogStore.GetLog(index, e)
}

// TestConfigScanEndsWithNewRaft pins the behavior of hashicorp/raft that configScanLog relies on.
func TestConfigScanEndsWithNewRaft(t *testing.T) {
	const last, changed = 10, 6
	path := filepath.Join(t.TempDir(), "log")
	store, err := logstore.CreateSegments(path, "uuid")
	for index := uint64(1); index <= last && err == nil; index++ {
		e := &raft.Log{Index: index, Term: 1, Data: []byte("command")}
		if index == 1 || index == changed {
			servers := []raft.Server{{ID: "a", Address: "a"}, {ID: "b", Address: "b"}}
			e.Type, e.Data = raft.LogConfiguration, raft.EncodeConfiguration(raft.Configuration{Servers: servers[:min(index, 2)]})
		}
		err = store.StoreLog(e)
	}
	if err == nil {
		err = store.Close()
	}
	if err == nil {
		store, err = logstore.OpenSegments(path, "uuid")
	}
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()

	conf, reads := raft.DefaultConfig(), &readRecorder{LogStore: store}
	conf.LocalID, conf.LogOutput, conf.HeartbeatTimeout, conf.ElectionTimeout = "a", io.Discard, time.Hour, time.Hour
	_, trans := raft.NewInmemTransport("a")
	log := skipConfigScan(reads, store, 0, last)
	r, err := raft.NewRaft(conf, &raft.MockFSM{}, log, raft.NewInmemStore(), raft.NewInmemSnapshotStore(), trans)
	if err != nil {
		t.Fatal(err)
	}
	if got := r.GetConfiguration().Configuration().Servers; len(got) != 2 {
		t.Errorf("servers = %v, want those of entry %d", got, changed)
	}
	if err := r.Shutdown().Error(); err != nil {
		t.Fatal(err)
	}
	if want := []uint64{last, 1, changed, last}; !slices.Equal(reads.read, want) {
		t.Errorf("NewRaft read the entries %v, want %v", reads.read, want)
	}
	for index := uint64(1); index <= last; index++ {
		var e raft.Log
		if err := log.GetLog(index, &e); err != nil || len(e.Data) == 0 || e.Term != 1 {
			t.Errorf("entry %d after NewRaft: %+v, %v", index, e, err)
		}
	}
}
