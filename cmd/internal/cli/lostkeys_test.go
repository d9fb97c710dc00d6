package cli

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm"
)

// A container without a shell cannot show a file.
func TestLostKeysOnStandardOutput(t *testing.T) {
	lost := make([]fsm.LostKey, maxShownKeys+1)
	lost[maxShownKeys].Key = strings.Repeat("k", maxShownKeyLen+1)
	var out strings.Builder
	if err := reportLostKeys(&out, "-", lost); err != nil {
		t.Fatal(err)
	}
	if want := describeLostKey(lost[maxShownKeys]); !strings.Contains(out.String(), want) {
		t.Errorf("got %q, want it to contain %q", &out, want)
	}
}
