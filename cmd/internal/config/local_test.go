package config

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestLocalDefaults(t *testing.T) {
	l, done, err := ParseLocal(nil, nil)
	if err != nil || done {
		t.Fatalf("done %v, error %v", done, err)
	}
	first, third := l.Node(1), l.Node(3)
	if first.NodeID != "node1" || first.RESPAddr != "127.0.0.1:6379" || first.DataDir != "data/run/node1" {
		t.Errorf("node1: %+v", first)
	}
	if third.NodeID != "node3" || third.RESPAddr != "127.0.0.1:6381" || third.HTTPAddr != "127.0.0.1:8082" ||
		third.RaftAddr != "127.0.0.1:8002" {
		t.Errorf("node3: %+v", third)
	}
	// All nodes share one join list, so that none bootstraps a cluster alone.
	all := []string{"127.0.0.1:8000", "127.0.0.1:8001", "127.0.0.1:8002"}
	if !slices.Equal(first.Join, all) || !slices.Equal(third.Join, all) {
		t.Errorf("node1 joins %v, node3 %v, want %v", first.Join, third.Join, all)
	}
}

func TestLocalUsageErrors(t *testing.T) {
	for _, tt := range []struct{ args, want string }{
		{"--port 0", "--port must be between"},
		{"--raft-port 65534", "--raft-port must be between"},
		{"--http-port 6381", "--port 6379 and --http-port 6381 overlap"},
		{"--sentinel-port 6380", "--port 6379 and --sentinel-port 6380 overlap"},
		{"--forward-port -1", "--forward-port must be between"},
		{"--groups 0", "--groups must be between 1 and 16"},
		{"--groups 3 --http-port 6387", "each needs 9 ports"},
		{"--prot 7000", "--port"},
		{"now", "unexpected argument now"},
	} {
		_, done, err := ParseLocal(strings.Fields(tt.args), nil)
		if done || !errors.Is(err, ErrUsage) || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: done %v, error %v", tt.args, done, err)
		}
	}
}

func TestChooseForwardPort(t *testing.T) {
	for _, tt := range []struct{ args, taken, want string }{
		{"", "", "127.0.0.1:6389"},
		{"--port 7000", "", "127.0.0.1:7010"},
		{"", "127.0.0.1:6391", "127.0.0.1:6399"},
		{"--http-port 6390", "", "127.0.0.1:6399"},
		{"--port 65530", "", ""},
		{"--forward-port 7379", "127.0.0.1:7379", "127.0.0.1:7379"},
		{"--forward-port 0", "", ""},
		{"--groups 2", "", "127.0.0.1:6389"},
		{"--groups 2", "127.0.0.1:6394", "127.0.0.1:6399"},
	} {
		l, _, err := ParseLocal(strings.Fields(tt.args), nil)
		if err != nil {
			t.Fatal(err)
		}
		l.ChooseForwardPort(func(addr string) bool { return addr != tt.taken })
		if got := l.Node(1).ForwardAddr; got != tt.want {
			t.Errorf("%q with %q taken: got %q, want %q", tt.args, tt.taken, got, tt.want)
		}
	}
}

func TestLocalHelp(t *testing.T) {
	var out bytes.Buffer
	if _, done, err := ParseLocal([]string{"-h"}, &out); !done || err != nil || !strings.Contains(out.String(), "--raft-port") {
		t.Errorf("done %v, error %v, %s", done, err, out.String())
	}
}
