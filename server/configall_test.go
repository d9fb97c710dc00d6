package server

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/clusterwide"
	"github.com/raftkv/raftkv/server/session"
	"github.com/raftkv/raftkv/server/settings"
)

// setting returns a setting's values on all servers, separated by commas.
func (m *mesh) setting(name string) string {
	var values []string
	for _, s := range m.servers {
		v, _ := resp.Parse([]byte(s.dial().call("CONFIG GET " + name)))
		values = append(values, v.Elems[1].Text())
	}
	return strings.Join(values, ",")
}

// Every setting that accepts a new value is either cluster-wide or changes on all nodes, except
// those that exist to differ, such as leader-priority.
func TestConfigSetCoversAllNodes(t *testing.T) { simulate(t, testConfigSetCoversAllNodes) }

func testConfigSetCoversAllNodes(t *testing.T) {
	m := newMesh(t, session.Standalone)
	c := m.servers[1].dial()
	replicated := map[string]bool{"requirepass": true}
	for _, s := range system.Settings() {
		replicated[s.Name], replicated[s.Alias] = true, true
	}
	all, _ := resp.Parse([]byte(c.call("CONFIG GET *")))
	changed := 0
	for i := 0; i < len(all.Elems); i += 2 {
		name, old := all.Elems[i].Text(), all.Elems[i+1].Text()
		for _, value := range []string{"2000000", "7", "yes", "no", "pubsub 1 1 1", "redis-7.4"} {
			if replicated[name] || value == old || c.call(fmt.Sprintf("CONFIG SET %s %q", name, value)) != "+OK\r\n" {
				continue
			}
			changed++
			if got := strings.Split(m.setting(name), ","); settings.Find(name).Scope == settings.PerNode {
				if got[0] != old || got[1] != value || got[2] != old {
					t.Errorf("after CONFIG SET %s %s the nodes have %q, want a change on one", name, value, got)
				}
			} else if got[0] != got[1] || got[2] != got[1] {
				t.Errorf("after CONFIG SET %s %s the nodes have %q", name, value, got)
			}
			c.call(fmt.Sprintf("CONFIG SET %s %q", name, old))
			break
		}
	}
	if changed < 60 {
		t.Errorf("only %d settings were changed", changed)
	}
}

func TestConfigSetOnOneNode(t *testing.T) { simulate(t, testConfigSetOnOneNode) }

func testConfigSetOnOneNode(t *testing.T) {
	standalone, cluster := newMesh(t, session.Standalone), newMesh(t, session.Cluster)
	c := standalone.servers[1].dial()
	c.roundTrip("RAFT.NODE CONFIG SET timeout 700\r\n", "+OK\r\n")
	c.wantCount("RAFT.NODE CONFIG SET maxmemory 1mb", "belongs to the cluster", 1)
	cluster.servers[1].dial().roundTrip("CONFIG SET timeout 700\r\n", "+OK\r\n")
	for _, m := range []*mesh{standalone, cluster} {
		if got := m.setting("timeout"); got != "0,700,0" {
			t.Errorf("timeouts %s, want 0,700,0", got)
		}
	}
}

func TestConfigSetRejectedByOneNode(t *testing.T) { simulate(t, testConfigSetRejectedByOneNode) }

func testConfigSetRejectedByOneNode(t *testing.T) {
	m := newMesh(t, session.Standalone)
	m.servers[2].commands.RoomFor = func(int64) int64 { return 100 }
	m.servers[0].dial().wantCount("CONFIG SET timeout 700 maxmemory 1mb maxclients 200", `'maxclients'.* try with 100 \(on node3\)`, 1)
	if got := m.setting("timeout") + " " + m.setting("maxmemory"); got != "0,0,0 0,0,0" {
		t.Errorf("timeout and maxmemory are %s after a failed CONFIG SET", got)
	}
}

func TestConfigSetReachesAbsentNode(t *testing.T) { simulate(t, testConfigSetReachesAbsentNode) }

func testConfigSetReachesAbsentNode(t *testing.T) {
	m := newMesh(t, session.Standalone)
	m.faults.Store("node3", api.ErrMemberDown)
	m.servers[0].dial().roundTrip("CONFIG SET timeout 700 slowlog-max-len 5\r\n", "+OK\r\n")
	m.faults.Store("node3", context.DeadlineExceeded)
	m.servers[1].dial().wantCount("CONFIG SET timeout 800", "^-ERR node3 did not confirm", 1)
	m.faults.Delete("node3")
	time.Sleep(5 * time.Second)
	if got := m.setting("timeout") + " " + m.setting("slowlog-max-len"); got != "800,800,800 5,5,5" {
		t.Errorf("timeout and slowlog-max-len are %s after node3 is back", got)
	}
}

func TestConcurrentConfigSetsAgree(t *testing.T) { simulate(t, testConcurrentConfigSetsAgree) }

func testConcurrentConfigSetsAgree(t *testing.T) {
	m := newMesh(t, session.Standalone)
	clients := m.dialAll("PING")
	for round := range 30 {
		var wg sync.WaitGroup
		for i, c := range clients {
			wg.Go(func() { c.call(fmt.Sprint("CONFIG SET slowlog-max-len ", 3*round+i)) })
		}
		wg.Wait()
		if got := strings.Split(m.setting("slowlog-max-len"), ","); got[0] != got[1] || got[2] != got[1] {
			t.Fatalf("round %d: the nodes have %q", round, got)
		}
	}
}

func TestConfigSetFromEarlierRelease(t *testing.T) {
	s := newTestServer(t)
	prepare := s.commands.PrepareSetting(s.shared)
	for setting, want := range map[clusterwide.Setting]bool{
		{Name: "replica-announce-ip"}: true, {Name: "tls-ca-cert-dir"}: true, {Name: "replica-announce-ip", Value: "db"}: false,
	} {
		if _, err := prepare(setting); (err == nil) != want {
			t.Errorf("%+v: got %v, want acceptance %v", setting, err, want)
		}
	}
}
