package config

import (
	"io"
	"slices"
	"strings"
	"testing"
)

// A node's own address is dropped from --join. An address that might belong to another machine is
// kept.
func TestJoinDropsOwnAddress(t *testing.T) {
	wildcard := []string{"--raft-addr", "0.0.0.0:8000", "--raft-advertise", "kv-0.kv:8000", "--insecure-raft", "yes"}
	for _, tt := range []struct {
		join  string
		flags []string
		want  []string
	}{
		{"127.0.0.1:8000", nil, nil},
		{"localhost:8000, a:1", nil, []string{"a:1"}},
		{"127.0.0.1:8000, ,a:1, ", nil, []string{"a:1"}},
		{"127.0.0.1:8001", nil, []string{"127.0.0.1:8001"}},
		{"127.0.0.2:8000", nil, []string{"127.0.0.2:8000"}},
		{"h:1", []string{"--raft-advertise", "h:1"}, nil},
		{"KV-0.kv.:8000,kv-1.kv:8000,kv-2.kv:8000", wildcard, []string{"kv-1.kv:8000", "kv-2.kv:8000"}},
		{"127.0.0.2:8000", wildcard, nil},
		{"kv-0.kv:8001,kv-0.other:8000", wildcard, []string{"kv-0.kv:8001", "kv-0.other:8000"}},
	} {
		args := append([]string{"--node-id", "n", "--join", tt.join}, tt.flags...)
		c, _, err := parseArgs(args, nil, io.Discard)
		if err != nil {
			t.Errorf("%s: %v", strings.Join(args, " "), err)
			continue
		}
		if !slices.Equal(c.Join, tt.want) {
			t.Errorf("%s: Join = %q, want %q", strings.Join(args, " "), c.Join, tt.want)
		}
	}
}
