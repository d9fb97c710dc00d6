package global

import (
	"fmt"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
)

// Small libraries that are slow to load are spread over several patches.
func TestDiffLimitsSteps(t *testing.T) {
	api := script.APIOf(feature.Newest)
	home := State{System: new(system.State).WithShards(shard.Initial("test"))}
	other := State{System: home.System}
	for i, steps := 0, 0; steps < maxPatchSteps*3/2; i++ {
		code := fmt.Appendf(nil, "#!lua name=lib%d\nfor i = 1, 500000 do end redis.register_function('f%[1]d', function() end)", i)
		lib, err := home.Libraries.Load(code, api, false)
		if err != nil {
			t.Fatal(err)
		}
		steps += lib.LoadSteps()
	}
	for i, wantPartial := range []bool{true, false} {
		p := home.Diff(other.Manifest())
		var err error
		if other.Libraries, err = p.libraries(other.Libraries, api); err != nil || p.Partial != wantPartial {
			t.Fatalf("patch %d: got partial %t and error %v, want partial %t", i, p.Partial, err, wantPartial)
		}
	}
	if got, want := len(other.Libraries.List()), len(home.Libraries.List()); got != want {
		t.Errorf("got %d libraries, want %d", got, want)
	}
}
