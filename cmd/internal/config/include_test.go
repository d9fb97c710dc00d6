package config

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestInclude(t *testing.T) {
	dir := t.TempDir()
	first, second := filepath.Join(dir, "all.yaml"), filepath.Join(dir, "own.yaml")
	parse := func(all, own string) (*Config, error) {
		if err := errors.Join(os.WriteFile(first, []byte(all), 0o600), os.WriteFile(second, []byte(own), 0o600)); err != nil {
			t.Fatal(err)
		}
		cfg, _, err := parseArgs([]string{"--config", first}, nil, io.Discard)
		return cfg, err
	}
	cfg, err := parse("include: own.yaml\ntimeout: 7\n", "node-id: a\nrequirepass: secret\n")
	if err != nil || cfg.NodeID != "a" || cfg.Values["timeout"] != "7" || !slices.Equal(cfg.SecretFiles, []string{second}) {
		t.Fatalf("got %+v, %v", cfg, err)
	}
	for _, tt := range []struct{ all, own, want string }{
		{"include: own.yaml\nnode-id: a", "\n\nnode-id: b", first + ", line 2: node-id is also set in " + second + ", line 3"},
		{"include: " + second, "node-id: a\ntimeout: soon", second + ", line 2: timeout"},
		{"include: own.yaml", "nod-id: a", second + `, line 1: unknown setting "nod-id"`},
		{"include: own.yaml", "include: all.yaml", "cannot include another"},
		{"include: all.yaml", "", "cannot include another"},
		{"include: none.yaml", "", first + ", line 1: include " + filepath.Join(dir, "none.yaml")},
	} {
		if _, err := parse(tt.all, tt.own); !errors.Is(err, ErrUsage) || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%q and %q: got %v, want %q", tt.all, tt.own, err, tt.want)
		}
	}
}
