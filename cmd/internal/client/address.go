package client

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"
)

// Address holds a server's location and credentials.
type Address struct {
	Network        string      // tcp or unix
	Host           string      // HOST:PORT or a socket path
	TLS            *tls.Config // nil for plaintext
	User, Password string
	// PasswordVariable names the environment variable that can supply Password, for error messages.
	PasswordVariable string
	// DB is the database in the URL, or AllDatabases. Dial does not select it.
	DB int
	// Aliases lists additional names to accept in the server's certificate.
	Aliases Aliases
}

// Aliases identifies a node whose certificate may not cover the dialed host. Any field may be empty.
type Aliases struct {
	Announced string // the hostname in CLUSTER NODES
	Seed      string // the host used to discover the cluster; managed services share one certificate among all nodes
	CertFile  string // the local node's own certificate, which needs no matching name
}

// AllDatabases is the value of Address.DB for a URL without a database.
const AllDatabases = -1

// Parse parses redis://[[USER]:PASSWORD@]HOST[:PORT][/DB], rediss:// for TLS, unix:///PATH or
// HOST[:PORT]. A number alone is a port of this machine. As in redis-cli, a single word before the @ is
// a password. Errors never include the password.
func Parse(text string) (Address, error) {
	if _, err := strconv.ParseUint(text, 10, 16); err == nil {
		text = ":" + text
	}
	if !strings.Contains(text, "://") {
		text = "redis://" + text
	}
	u, err := url.Parse(text)
	if err != nil || u.Fragment != "" || u.RawQuery != "" || strings.Contains(u.Path, "@") && u.Scheme != "unix" {
		return Address{}, errors.New("expected a URL such as redis://user:password@host:6379 (in a password, escape / as %2F, ? as %3F, # as %23 and % as %25)")
	}
	a := Address{Network: "tcp", DB: AllDatabases}
	if password, both := u.User.Password(); both {
		a.User, a.Password = u.User.Username(), password
	} else {
		a.Password = u.User.Username()
	}
	switch u.Scheme {
	case "unix":
		a.Network, a.Host = "unix", u.Path
		return a, nil
	case "rediss", "valkeys":
		a.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
	case "redis", "valkey":
	default:
		return Address{}, fmt.Errorf("unknown scheme %s://: use redis://, rediss:// for TLS, or unix://", u.Scheme)
	}
	a.Host = net.JoinHostPort(cmp.Or(u.Hostname(), "127.0.0.1"), cmp.Or(u.Port(), "6379"))
	if db := strings.Trim(u.Path, "/"); db != "" {
		if a.DB, err = strconv.Atoi(db); err != nil || a.DB < 0 {
			return Address{}, fmt.Errorf("invalid database number %q", db)
		}
	}
	return a, nil
}

// At returns the address of another server with the same credentials, such as the target of a MOVED
// reply. An empty host defaults to the host of a.
func (a Address) At(hostPort string) Address {
	i := strings.LastIndexByte(hostPort, ':') // Redis omits the brackets around IPv6 addresses
	host, port := strings.Trim(hostPort[:max(i, 0)], "[]"), hostPort[i+1:]
	if host == "" && a.Network == "tcp" {
		host, _, _ = net.SplitHostPort(a.Host)
	}
	a.Network, a.Host, a.Aliases = "tcp", net.JoinHostPort(host, port), Aliases{}
	return a
}

// String returns the address without credentials.
func (a Address) String() string { return a.Host }
