package server

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
	"github.com/raftkv/raftkv/server/observe/events"
	"github.com/raftkv/raftkv/server/observe/inspect"
	"github.com/raftkv/raftkv/server/observe/slowlog"
	"github.com/raftkv/raftkv/server/observe/topkeys"
)

func jsonReply[T any](t *testing.T, s *testServer, words ...string) (v T) {
	t.Helper()
	reply, err := resp.Parse([]byte(localDo(t, s, words...)))
	if err == nil {
		err = json.Unmarshal(reply.Str, &v)
	}
	if err != nil {
		t.Fatalf("%q: %v in %q", words, err, reply.Str)
	}
	return v
}

func withNodeID(o *Options) { o.NodeID = "node1" }

func TestDoctor(t *testing.T) {
	s := newTestServer(t, withNodeID)
	localDo(t, s, "SET", "k", "v")
	r := jsonReply[diagnosis.Report](t, s, "RAFT.DOCTOR", "JSON")
	if r.Leader != "node1" || r.Members[0].Node == nil || r.Members[0].Node.Memory.Keys != 1 || r.Members[1].Up {
		t.Errorf("got %+v", r)
	}
	if got := localDo(t, s, "RAFT.DOCTOR"); !strings.Contains(got, r.Summary()) || !strings.Contains(got, "node2 is down") {
		t.Errorf("got %q", got)
	}
	if got := jsonReply[map[string][]inspect.Sample](t, s, "RAFT.INSPECT", "HISTORY", "0"); got["node1"] == nil {
		t.Errorf("got history %v", got)
	}
}

func TestInspectSlowEventsAndBackups(t *testing.T) {
	s := newTestServer(t, func(o *Options) { o.Settings.SlowlogThreshold.Store(0) })
	localDo(t, s, "SET", "\xff", "v")
	slow := jsonReply[map[string]inspect.SlowReport](t, s, "RAFT.INSPECT", "SLOW")["node1"]
	if len(slow.Requests) != 1 || string(slow.Requests[0].Args[1]) != "\xff" || len(slow.Requests[0].Stages) != int(slowlog.NumStages) {
		t.Errorf("got %+v, want the SET with its binary key and all stages", slow)
	}
	if got := jsonReply[[]events.Event](t, s, "RAFT.INSPECT", "EVENTS"); got == nil || len(got) != 0 {
		t.Errorf("got events %#v without a timeline, want an empty list", got)
	}
	if got := jsonReply[inspect.BackupReport](t, s, "RAFT.INSPECT", "BACKUPS"); got.Location != "" || got.Files == nil {
		t.Errorf("got %+v without a schedule, want no location and an empty list", got)
	}
}

// tests/restores covers the report of real nodes.
func TestInspectEncryption(t *testing.T) {
	s := newTestServer(t, withNodeID)
	for _, tt := range []struct {
		got, want string
	}{
		{localDo(t, s, "RAFT.INSPECT", "ENCRYPTION", "-1"), "not an integer"},
		{localDo(t, s, "RAFT.INSPECT", "ENCRYPTION", "1", "2"), "ERR"},
		{localDo(t, s, "RAFT.INSPECT", "ENCRYPTION"), "ERR this server has no files"},
		{localDo(t, s, "INFO", "persistence"), "encryption_enabled:0"},
	} {
		if !strings.Contains(tt.got, tt.want) {
			t.Errorf("got %q, want %q", tt.got, tt.want)
		}
	}
}

func TestTopKeys(t *testing.T) {
	s := newTestServer(t, withNodeID)
	for i := range 2000 {
		localDo(t, s, "SET", fmt.Sprint("k", i), strings.Repeat("v", i%1000+i/1000))
		localDo(t, s, "GET", "hot")
	}
	localDo(t, s, "RPUSH", "list", strings.Repeat("v", 5000))
	if hot := jsonReply[topkeys.HotKeys](t, s, "RAFT.INSPECT", "HOTKEYS"); len(hot.Keys) != 1 || hot.Keys[0].Name != `"hot"` {
		t.Errorf("hot keys: %+v", hot)
	}
	var large topkeys.LargeKeys
	until(t, "the scan has finished", func() bool {
		large = jsonReply[topkeys.LargeKeys](t, s, "RAFT.INSPECT", "BIGKEYS")
		return !large.Finished.IsZero()
	})
	if large.Scanned != 2001 || len(large.Keys) != topkeys.Count || large.Keys[0].Type != "list" || large.Keys[1].Name != `"k1999"` {
		t.Errorf("largest keys: %+v", large)
	}
}
