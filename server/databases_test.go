package server

import (
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/internal/pipeline"
)

// A new node serves clients before it has started its cluster and proposed its number of databases.
func TestSelectAwaitsConfiguredDatabases(t *testing.T) {
	for name, tt := range map[string]struct{ send, want string }{
		"alone":       {"SELECT 20\r\n", "+OK\r\n"},
		"transaction": {"MULTI\r\nSELECT 20\r\nSET k v\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n+OK\r\n"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestServer(t)
			s.shared.Settings.Databases.Store(32)
			c := s.dial()
			c.send(tt.send)
			until(t, "the barrier", func() (passed bool) {
				s.fake.set(func(f *fake) { passed = f.followers > 0 })
				return passed || s.shared.Machine.Databases() == 32 // the node may have been first to propose them
			})
			// As in a real cluster, one entry has both. Between two entries, SELECT could see the first version.
			if _, err := pipeline.SubmitSystem(racingLog{fake: s.fake}, system.ClusterInit("test"), system.ClusterVersion(feature.Newest)); err != nil {
				t.Fatal(err)
			}
			(&sourceGroup{testServer: s}).commit(system.SettingsSet(system.Value{Name: system.Databases, N: 32}))
			c.expect(tt.want)
			c.roundTrip("SELECT 0\r\nEXISTS k\r\n", "+OK\r\n:0\r\n")
		})
	}
}

func TestTransactionAbortsIfItsDatabaseIsUnknown(t *testing.T) {
	s := newTestServer(t)
	s.fake.set(func(f *fake) { f.barrierErr = api.ErrNoLeader })
	c := s.dial()
	c.send("MULTI\r\nSELECT 20\r\nSET k v\r\n")
	c.expect("+OK\r\n+QUEUED\r\n+QUEUED\r\n")
	s.fake.set(func(f *fake) { f.barrierErr = nil })
	c.roundTrip("EXEC\r\nEXISTS k\r\n", "-EXECABORT Transaction discarded because of previous errors.\r\n:0\r\n")
}
