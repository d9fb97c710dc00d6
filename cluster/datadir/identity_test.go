package datadir

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

// A bit flip in identity.json is either rejected or harmless.
func TestFlippedIdentity(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, IdentityFile)
	must(t, WriteIdentity(path, Identity{Format: 1, NodeID: "n1", UUID: "11111111-2222-3333-4444-555555555555", State: Joiner, Cluster: "c2", Seeds: []string{"h:1"}, StoresCreated: true}))
	want, err := ReadIdentity(path)
	must(t, err)
	good, err := os.ReadFile(path)
	must(t, err)
	refused := 0
	for bit := range 8 * len(good) {
		bad := bytes.Clone(good)
		bad[bit/8] ^= 1 << (bit % 8)
		must(t, os.WriteFile(path, bad, 0o600))
		got, err := ReadIdentity(path)
		if err != nil {
			refused++
			if strings.Contains(err.Error(), "\n") || !strings.Contains(err.Error(), path) {
				t.Errorf("bit %d: %q is not one line with the file", bit, err)
			}
			continue
		}
		got.Sum = want.Sum // the flip may have hit the field name
		if !reflect.DeepEqual(got, want) {
			t.Errorf("bit %d: %+v passed for %+v", bit, got, want)
		}
	}
	if refused < 6*len(good) {
		t.Errorf("only %d of %d refused", refused, 8*len(good))
	}
}

// Legacy files without a checksum are accepted.
func TestIdentityWithoutSum(t *testing.T) {
	dir := t.TempDir()
	want := Identity{Format: 1, NodeID: "n1", UUID: "u", State: Uninitialized}
	text, err := json.Marshal(want)
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, IdentityFile), text, 0o600))
	if got, err := ReadIdentity(filepath.Join(dir, IdentityFile)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestRulesOut(t *testing.T) {
	for _, tt := range []struct {
		name string
		id   Identity
		want bool
	}{
		{"pristine: may yet found it", Identity{UUID: "x", State: Uninitialized}, false},
		{"founded it", Identity{UUID: "x", State: Bootstrapper, Cluster: "x"}, false},
		{"founded it and left", Identity{UUID: "x", State: Left, Cluster: "x"}, false},
		{"joined another", Identity{UUID: "x", State: Joiner, Cluster: "y"}, true},
		{"joined another and left", Identity{UUID: "x", State: Left, Cluster: "y"}, true},
		{"gave the UUID up", Identity{UUID: "z", State: Uninitialized, Former: []string{"w", "x"}}, true},
		{"another node", Identity{UUID: "z", State: Joiner, Cluster: "y"}, false},
	} {
		if got := tt.id.RulesOut("x"); got != tt.want {
			t.Errorf("%s: %v, want %v", tt.name, got, tt.want)
		}
	}
}
