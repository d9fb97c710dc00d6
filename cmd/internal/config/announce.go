package config

import (
	"cmp"
	"net"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/server/settings"
)

// announceDirectives returns the directives that can set the host and the port of resp-advertise, in order
// of precedence. As in Redis, cluster-announce-* apply only in cluster mode.
func (c *Config) announceDirectives() (hosts, ports []string) {
	if c.FollowerMode == "redirect" {
		if c.Redis.Translated["cluster-preferred-endpoint-type"] == "hostname" {
			hosts = append(hosts, "cluster-announce-hostname")
		}
		hosts = append(hosts, "cluster-announce-client-ipv4", "cluster-announce-client-ipv6", "cluster-announce-ip")
		if c.TLSCertFile != "" {
			ports = append(ports, "cluster-announce-client-tls-port", "cluster-announce-tls-port")
		}
		ports = append(ports, "cluster-announce-client-port", "cluster-announce-port")
	}
	return append(hosts, "replica-announce-ip"), append(ports, "replica-announce-port")
}

// applyAnnounce derives resp-advertise from Redis's directives, unless that setting takes precedence. It
// warns of each directive that it does not use.
func (c *Config) applyAnnounce(src *resolver) error {
	given := c.Redis.Translated
	isGiven := func(name string) bool { return given[name] != "" && given[name] != settings.Find(name).Default }
	choose := func(names []string) string {
		for _, name := range names {
			if isGiven(name) && !c.Redis.NoRESP && src.inertRank(name) > src.rank("resp-advertise") {
				return name
			}
		}
		return ""
	}
	hosts, ports := c.announceDirectives()
	byHost, byPort := choose(hosts), choose(ports)
	for _, d := range settings.InScope(settings.Translated) {
		if !strings.Contains(d.Name, "-announce-") || !isGiven(d.Name) || d.Name == byHost || d.Name == byPort {
			continue
		}
		why := "another setting determines the advertised address"
		if !slices.Contains(hosts, d.Name) && !slices.Contains(ports, d.Name) {
			why = "Redis would not redirect clients to it in this configuration either"
		}
		c.Warnings = append(c.Warnings, d.Name+" has no effect: "+why)
	}
	if src.announcedBy = cmp.Or(byHost, byPort); src.announcedBy == "" {
		return nil
	}
	host, port, err := net.SplitHostPort(cmp.Or(c.RESPAdvertise, loopbackForWildcard(c.RESPAddr), c.RESPAddr))
	switch {
	case err != nil:
		return nil // checkAddresses reports it
	case byHost == "" && c.RESPAdvertise == "" && loopbackForWildcard(c.RESPAddr) != "" && (src.rank("node-id") > fromDefault || c.FollowerMode == "redirect"):
		return Usagef("--%s: the node listens on a wildcard address, so set replica-announce-ip as well", byPort)
	}
	c.RESPAdvertise = net.JoinHostPort(cmp.Or(given[byHost], host), cmp.Or(given[byPort], port))
	if err := CheckDialable(c.RESPAdvertise); err != nil {
		return Usagef("--%s: %v", src.announcedBy, err)
	}
	return nil
}
