package config

import (
	"errors"
	"strings"
	"testing"
)

func TestExtraPorts(t *testing.T) {
	parse := func(args string) (*Config, error) {
		c, _, err := parseArgs(strings.Split("--node-id n "+args, " "), environ(), nil)
		return c, err
	}
	c, err := parse("--forward-addr 127.0.0.1:7379 --outside-addr 127.0.0.1:7000 --outside-advertise db.example:31000")
	if err != nil || c.ForwardAdvertise != "127.0.0.1:7379" || c.OutsideAdvertise != "db.example:31000" || c.SentinelAdvertise != "" {
		t.Errorf("%+v, %v", c, err)
	}
	for _, tt := range []struct{ args, want string }{
		{"--forward-addr 127.0.0.1:6379", "each needs its own port"},
		{"--sentinel-addr 26379", "is not an address"},
		{"--sentinel-advertise db:26379", "requires --sentinel-addr"},
		{"--outside-addr :7000 --protected-mode no", "set --outside-advertise"},
		{"--outside-addr :7000 --outside-advertise db:7000", "no password is set"},
		{"--forward-addr :7000 --forward-advertise db:7000", "no password is set"},
		{"--sentinel-nopass", "--sentinel-nopass requires --sentinel-addr"},
		{"--sentinel-requirepass x", "--sentinel-requirepass requires --sentinel-addr"},
		{"--sentinel-addr 127.0.0.1:26379 --sentinel-nopass --sentinel-requirepass x", "cannot be combined"},
		{"--follower-role slave", "--follower-role"},
		{"--sentinel-name a,b", "--sentinel-name must be"},
		{"--sentinel-name " + strings.Repeat("x", maxSentinelNameLen+1), "1 to 128"},
		{"--cluster-announce-ip 0.0.0.0", "--cluster-announce-ip: \"0.0.0.0:6379\" names no machine"},
		{"--replica-announce-ip a:1", "--replica-announce-ip: "},
		{"--replica-announce-port 1 --resp-addr :7000", "set replica-announce-ip as well"},
		{"--cluster-preferred-endpoint-type unknown-endpoint", "--outside-advertise"},
	} {
		if _, err := parse(tt.args); !errors.Is(err, ErrUsage) || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: %v, want %q", tt.args, err, tt.want)
		}
	}
}
