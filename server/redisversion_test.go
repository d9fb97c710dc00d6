package server

import (
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

func TestRedisVersion(t *testing.T) {
	for _, tt := range []struct {
		cluster        uint64
		override, want string
	}{
		{feature.Redis88 - 1, "", "7.2.4"},
		{feature.Redis88, "", "7.4.7"},
		{feature.Redis88, "8.4.0", "8.4.0"},
	} {
		s := newTestServer(t, func(o *Options) { o.Process.RedisVersion = tt.override })
		done := make(chan error, 1)
		s.fake.Submit([]api.Proposal{{
			Proposal: api.Content{System: true, Commands: []api.Command{system.ClusterInit("uuid"), system.ClusterVersion(tt.cluster)}},
			Done:     func(_ []byte, err error) { done <- err },
		}})
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		c := s.dial()
		c.expectContains("INFO server", "redis_version:"+tt.want)
		c.expectContains("HELLO", tt.want)
		c.expectContains("LOLWUT", "Redis ver. "+tt.want)
	}
}
