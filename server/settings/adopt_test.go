package settings

import (
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

func TestAdoptRestoresTheNodesOwnValue(t *testing.T) {
	state, err := system.NewState("c1", feature.Newest, []system.Member{{ID: "a"}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	s := new(Settings)
	s.MaxMemory.Store(100)
	for _, tt := range []struct {
		set  []system.Value
		want int64
	}{
		{[]system.Value{{Name: system.MaxMemory, N: 5}}, 5},
		{[]system.Value{{Name: system.MaxMemory, N: 7}}, 7},
		{nil, 100},
	} {
		next, err := state.WithSettings(tt.set)
		if err != nil {
			t.Fatal(err)
		}
		if s.Adopt(next); s.MaxMemory.Load() != tt.want {
			t.Errorf("after %v: got %d, want %d", tt.set, s.MaxMemory.Load(), tt.want)
		}
	}
}
