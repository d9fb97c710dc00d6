package server

import (
	"sync"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// A node that has not applied a finalized upgrade yet must not call the new commands unknown.
func TestNewCommandAtLaggingNode(t *testing.T) {
	s := &sourceGroup{testServer: newTestServer(t)}
	s.commit(system.ClusterInit("test"), system.ClusterVersion(feature.Documents-1))
	c := s.dial()
	const noLeader = "-CLUSTERDOWN The cluster has no leader\r\n"
	s.fake.set(func(f *fake) { f.barrierErr = api.ErrNoLeader })
	c.roundTrip(inline("JSON.SET k $ 1", "JSON.GET k", "SET k v"), noLeader+noLeader+noLeader)
	c.roundTrip(inline("GET"), "-ERR wrong number of arguments for 'get' command\r\n")

	s.fake.set(func(f *fake) { f.barrierErr = nil })
	s.setReplicator(behind{s.fake, sync.OnceFunc(func() { s.commit(system.ClusterVersion(feature.Documents)) })})
	c.roundTrip(inline("JSON.SET k $ 1", "JSON.GET k"), ok+"$1\r\n1\r\n")
}
