package config

import (
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/system"
)

// CheckNodeID returns a one-line error if id is not a valid node ID.
func CheckNodeID(id string) error { return system.CheckNodeID(id) }

// checkAddresses validates the listen addresses and fills in the advertised addresses.
func (c *Config) checkAddresses() error {
	seen := make(map[string]string)
	open := ""
	for _, a := range []struct {
		name      string
		bind      string
		advertise *string
		anyPort   bool
		optional  bool
	}{
		// The Raft port cannot be 0, because join requests need it before the node listens.
		{"raft", c.RaftAddr, &c.RaftAdvertise, c.Redis.NoRaft, false},
		{"resp", c.RESPAddr, &c.RESPAdvertise, true, false},
		{"http", c.HTTPAddr, &c.HTTPAdvertise, true, false},
		{"forward", c.ForwardAddr, &c.ForwardAdvertise, true, true},
		{"sentinel", c.SentinelAddr, &c.SentinelAdvertise, true, true},
		{"outside", c.OutsideAddr, &c.OutsideAdvertise, true, true},
		{"metrics", c.MetricsAddr, nil, true, true}, // never advertised
	} {
		flag := "--" + a.name + "-addr"
		if a.optional && a.bind == "" {
			if a.advertise != nil && *a.advertise != "" {
				return Usagef("--%s-advertise requires %s HOST:PORT", a.name, flag)
			}
			continue
		}
		host, port, err := splitAddress(a.bind)
		if err != nil {
			return Usagef("%s: %v", flag, err)
		}
		if port == 0 && !a.anyPort {
			return Usagef("%s: port 0 is not allowed, because the other nodes need a fixed port", flag)
		}
		if other, dup := seen[a.bind]; dup && port != 0 {
			return Usagef("%s and %s are both %s: each needs its own port", other, flag, a.bind)
		}
		seen[a.bind] = flag
		if err := deriveAdvertise(a.name, a.bind, a.advertise); err != nil {
			return err
		}
		loopback, err := isLoopback(host)
		if err != nil {
			return Usagef("%s %s: cannot resolve host %q: correct it, or use an IP address", flag, a.bind, host)
		}
		if open == "" && !loopback && a.name != "raft" { // the Raft port has no password; checkTLS covers it
			open = flag + " " + a.bind
		}
	}
	return c.checkProtected(open)
}

// checkProtected handles a node that other machines can reach without a password. open is the flag
// and value of such an address, if there is one.
func (c *Config) checkProtected(open string) error {
	for _, l := range c.Redis.Listeners {
		host, _, _ := net.SplitHostPort(l.Addr)
		if loopback, err := isLoopback(host); err == nil && !loopback {
			open = l.Addr
			break
		}
	}
	switch {
	case open != "" && c.DropIn && c.ProtectedMode == "no" && !c.HasPassword():
		c.Warnings = append(c.Warnings, "no password is configured, so anyone who can reach "+open+" can read and change all data: keep the network private, or set requirepass")
		return nil
	case open == "" || c.RequirePass != "" || c.ProtectedMode == "no" || c.definesDefaultUser():
		return nil
	case c.Redis.AsServer: // Redis starts, and refuses the clients
		c.Warnings = append(c.Warnings, "no password is set, so clients on other machines are refused: set requirepass, or protected-mode no")
		return nil
	}
	return Usagef("%s can be reached from other machines and no password is set: set --requirepass, listen on 127.0.0.1, or allow it with --protected-mode no", open)
}

// deriveAdvertise validates the advertised address, or defaults it to the bind address.
func deriveAdvertise(name, bind string, advertise *string) error {
	if advertise == nil {
		return nil
	}
	if *advertise == "" {
		if host, _, _ := splitAddress(bind); isWildcard(host) {
			return Usagef("--%s-addr %s is a wildcard address: set --%s-advertise HOST:PORT to the address that others should use", name, bind, name)
		}
		*advertise = bind
		return nil
	}
	if err := CheckDialable(*advertise); err != nil {
		return Usagef("--%s-advertise: %v", name, err)
	}
	return nil
}

// CheckDialable returns a one-line error unless addr is a HOST:PORT that a peer could dial. It
// checks only the syntax.
// The HTTP API returns these errors to clients.
func CheckDialable(addr string) error {
	host, port, err := splitAddress(addr)
	switch {
	case err != nil:
		return err
	case isWildcard(host):
		return fmt.Errorf("%q names no machine: use a host name or address that others can connect to", addr)
	case port == 0:
		return fmt.Errorf("%q has port 0, which nobody can connect to", addr)
	}
	return nil
}

// splitAddress splits HOST:PORT. The port must be a number, and an IPv6 address must
// be in brackets.
func splitAddress(addr string) (host string, port int, err error) {
	host, text, err := net.SplitHostPort(addr)
	if err != nil {
		if net.ParseIP(addr) != nil && strings.Contains(addr, ":") {
			return "", 0, fmt.Errorf("%q: an IPv6 address needs brackets, and a port after them: write %s", addr, bracketed(addr))
		}
		return "", 0, fmt.Errorf("%q is not an address: write HOST:PORT, for example 127.0.0.1:7000", addr)
	}
	n, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return "", 0, fmt.Errorf("%q: the port must be a number from 1 to 65535", addr)
	}
	if !validHost(host) {
		return "", 0, fmt.Errorf("%q: %q is not a host name or IP address", addr, host)
	}
	return host, int(n), nil
}

// bracketed suggests corrected forms of an IPv6 address that lacks brackets.
func bracketed(addr string) string {
	whole := "[" + addr + "]:PORT"
	last := strings.LastIndexByte(addr, ':')
	if _, err := strconv.ParseUint(addr[last+1:], 10, 16); err != nil || net.ParseIP(addr[:last]) == nil {
		return whole
	}
	return "[" + addr[:last] + "]" + addr[last:] + ", or " + whole
}

// validHost reports whether host is an IP address, a host name or "" (the wildcard).
func validHost(host string) bool {
	if strings.Contains(host, ":") || host != "" && strings.Trim(host, "0123456789.") == "" {
		_, err := netip.ParseAddr(host)
		return err == nil
	}
	for _, label := range strings.Split(host, ".") {
		if strings.Trim(label, "-_abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789") != "" {
			return false
		}
	}
	return len(host) <= 253
}

func isWildcard(host string) bool {
	if host == "" {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsUnspecified()
}

// isLoopback reports whether host resolves only to loopback addresses.
func isLoopback(host string) (bool, error) {
	if host == "localhost" {
		return true, nil
	}
	if host == "" {
		return false, nil
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.Unmap().IsLoopback(), nil
	}
	ips, err := net.LookupIP(host)
	for _, ip := range ips {
		if !ip.IsLoopback() {
			return false, err
		}
	}
	return true, err
}
