package server

import (
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/settings"
)

func TestStartupSettingWaitsForUpgradeAlone(t *testing.T) {
	s := &sourceGroup{testServer: newTestServer(t)}
	s.commit(system.ClusterInit("test"), system.ClusterVersion(feature.Sharding-1))
	// A second server on the same log starts when the cluster already has its old version.
	restarted := New(Options{NodeID: "node1", Settings: settings.New(), Logger: s.shared.Log}, s.fake, s.fake.machine)
	defer restarted.Shutdown(t.Context())
	err := restarted.Configure(Startup{Settings: []Directive{
		{Name: system.MoveRate, Args: []string{"7"}},
		{Name: system.MaxMemorySamples, Args: []string{"7"}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	restarted.background(restarted.proposeInitialSettings)
	until(t, "the supported setting", func() bool { return s.fake.machine.Setting(system.MaxMemorySamples) == 7 })
	if s.fake.machine.Setting(system.MoveRate) == 7 {
		t.Error("move-rate was set before the upgrade")
	}
	s.commit(system.ClusterVersion(feature.Sharding))
	until(t, "the setting that needs the upgrade", func() bool { return s.fake.machine.Setting(system.MoveRate) == 7 })
}

func TestStartupSettingFollowsUpgradeAtOnce(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s := &sourceGroup{testServer: newTestServer(t)}
		s.commit(system.ClusterInit("test"), system.ClusterVersion(feature.ColdValues-1))
		s.background(func() { s.proposeInitialSetting(system.Value{Name: system.ColdValues, N: 1}) })
		time.Sleep(time.Minute)
		s.commit(system.ClusterVersion(feature.ColdValues))
		if time.Sleep(time.Second); s.fake.machine.Setting(system.ColdValues) != 1 {
			t.Error("the setting is still off a second after the upgrade")
		}
	})
}
