package config

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestGroupUsageErrors(t *testing.T) {
	for args, want := range map[string]string{
		"--group G2":                       "invalid group name",
		"--group home":                     "run without --group",
		"--home 127.0.0.1:9000":            "--home requires --group",
		"--group g2 --home expect=3":       "not an address",
		"--group g2 --home 127.0.0.1:8000": "a node of this group",
		"--group g2 --home 127.0.0.1:9000 --join 127.0.0.1:9000": "a node of this group",
		"--group g2 --cross-slot count":                          "must be refuse",
		"--cross-slot merge":                                     "allow, count, refuse or split",
		"--move-rate fast":                                       "not a size",
	} {
		_, _, err := parseArgs(strings.Fields("--node-id n1 "+args), nil, nil)
		if !errors.Is(err, ErrUsage) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", args, err, want)
		}
	}
}

func TestGroupSettings(t *testing.T) {
	const flags = "--node-id n1 --group g2 --home 127.0.0.1:9000, --cross-slot REFUSE --move-rate 1Mi"
	for args, environ := range map[string]string{
		flags: "",
		"redis-server --cluster-enabled yes " + flags: "",
		"--node-id n1": "RAFTKV_GROUP=g2 RAFTKV_HOME=127.0.0.1:9000 RAFTKV_CROSS_SLOT=refuse RAFTKV_MOVE_RATE=1mb",
	} {
		c, _, err := parseArgs(strings.Fields(args), strings.Fields(environ), nil)
		if err != nil {
			t.Fatalf("%s: %v", args, err)
		}
		if got, want := fmt.Sprintln(c.Group, c.Home, c.CrossSlot, c.Values["move-rate"]), "g2 [127.0.0.1:9000] refuse 1048576\n"; got != want {
			t.Errorf("%s: got %q, want %q", args, got, want)
		}
	}
}
