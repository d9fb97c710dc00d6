package config

import (
	"strings"
	"testing"
)

func TestAnnouncedAddress(t *testing.T) {
	inDir(t, map[string]string{
		"node.yaml": "node-id: n\nresp-advertise: image:6379\n",
		"old.yaml":  "node-id: n\nslave-announce-ip: db\n",
		"pod.conf":  "port 7000\nreplica-announce-ip pod.svc\n",
	})
	const cluster = "raftkv --port 7000 --cluster-enabled yes --cluster-announce-ip 10.0.0.1 --cluster-announce-hostname db "
	for _, tt := range []struct{ line, want, unused string }{
		{"raftkv pod.conf", "pod.svc:7000", ""},
		{"raftkv pod.conf --slave-announce-port 31000", "pod.svc:31000", ""},
		{"raftkv pod.conf --replica-announce-ip fd00::1", "[fd00::1]:7000", ""},
		{"raftkv pod.conf --resp-advertise db:1", "db:1", "replica-announce-ip"},
		{"raftkv pod.conf --cluster-announce-ip 10.0.0.1", "pod.svc:7000", "cluster-announce-ip"},
		{"raftkv --config old.yaml", "db:6379", ""},
		{"raftkv --config node.yaml --replica-announce-ip db", "db:6379", ""},
		{"raftkv --config node.yaml --replica-announce-port 1", "image:1", ""},
		{"raftkv --node-id n --replica-announce-ip= --replica-announce-port 0", "127.0.0.1:6379", ""},
		{cluster + "--cluster-announce-port 1", "10.0.0.1:1", "cluster-announce-hostname"},
		{cluster + "--cluster-preferred-endpoint-type hostname", "db:7000", "cluster-announce-ip"},
	} {
		c, _, err := ParseInvocation(invoke(tt.line))
		if err != nil {
			t.Errorf("%s: %v", tt.line, err)
			continue
		}
		unused := ""
		for _, warning := range c.Warnings {
			if name, _, ok := strings.Cut(warning, " has no effect"); ok {
				unused += name
			}
		}
		if c.RESPAdvertise != tt.want || unused != tt.unused || len(c.Ignored) > 0 {
			t.Errorf("%s: got %s, unused %q, ignored %v; want %s, %q", tt.line, c.RESPAdvertise, unused, c.Ignored, tt.want, tt.unused)
		}
	}
}
