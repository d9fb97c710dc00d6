package redisconf

import (
	"net"
	"slices"
	"strconv"
	"strings"
)

// DefaultBind is Redis's default for bind: all IPv4 addresses and, if available, all IPv6 addresses.
const DefaultBind = "* -::*"

// maxBind is Redis's limit on the number of bind addresses.
const maxBind = 16

// Listener is a TCP address on which clients connect.
type Listener struct {
	Network  string // tcp4 or tcp6
	Addr     string
	Optional bool // skip the address if this machine does not have it
	TLS      bool
}

// Listeners returns the listeners for a value of bind and the two ports. A port of 0 is disabled.
// The first listener is the one to advertise: it uses TLS and is required, if any listener is.
func Listeners(bind string, port, tlsPort int) (all []Listener) {
	for i, port := range []int{tlsPort, port} {
		var required, optional []Listener
		for _, word := range strings.Fields(bind) {
			host, isOptional := bindHost(word)
			l := Listener{Network: "tcp4", Addr: net.JoinHostPort(host, strconv.Itoa(port)), Optional: isOptional, TLS: i == 0}
			if strings.Contains(host, ":") {
				l.Network = "tcp6"
			}
			if isOptional {
				optional = append(optional, l)
			} else {
				required = append(required, l)
			}
		}
		if port != 0 {
			all = slices.Concat(all, required, optional)
		}
	}
	return all
}

func bindHost(word string) (host string, optional bool) {
	host, optional = strings.CutPrefix(word, "-")
	switch host {
	case "*":
		return "0.0.0.0", optional
	case "::*":
		return "::", optional
	}
	return host, optional
}

func checkBind(d Directive) error {
	if len(d.Args) > maxBind {
		return d.errorf("at most %d addresses are allowed", maxBind)
	}
	for _, word := range d.Args {
		host, _ := bindHost(word)
		address, _, _ := strings.Cut(host, "%") // an IPv6 zone
		isName := strings.Trim(strings.ToLower(host), "0123456789.") != "" &&
			!strings.ContainsFunc(strings.ToLower(host), func(r rune) bool { return !strings.ContainsRune(hostCharacters, r) })
		switch {
		case strings.HasPrefix(word, "#"):
			return d.wrongArity()
		case d.Value() != "" && !isName && net.ParseIP(address) == nil:
			return d.errorf("%q is not an IP address or a host name: separate addresses with spaces, and omit the port", word)
		}
	}
	return nil
}

const hostCharacters = "abcdefghijklmnopqrstuvwxyz0123456789.-_"
