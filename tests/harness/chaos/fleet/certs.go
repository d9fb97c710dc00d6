//go:build linux

package fleet

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Certs is a certificate authority that issues a certificate for each node ID at its first start. A nil *Certs
// means no TLS.
type Certs struct {
	binary, dir string
	client      *tls.Config
}

// NewCerts creates the authority and a client's certificate in dir, with the binary's certs command.
func NewCerts(binary, dir string) (*Certs, error) {
	c := &Certs{binary: binary, dir: dir}
	if err := c.issue("--client", "chaos"); err != nil {
		return nil, err
	}
	authority, err := os.ReadFile(c.file("ca.crt"))
	if err != nil {
		return nil, err
	}
	pair, err := tls.LoadX509KeyPair(c.file("client-chaos.crt"), c.file("client-chaos.key"))
	if err != nil {
		return nil, err
	}
	c.client = &tls.Config{
		RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{pair},
		// Clients reconnect often, so their handshakes must be cheap.
		ClientSessionCache: tls.NewLRUClientSessionCache(0), CurvePreferences: []tls.CurveID{tls.X25519},
	}
	c.client.RootCAs.AppendCertsFromPEM(authority)
	return c, nil
}

// Client returns the clients' configuration.
func (c *Certs) Client() *tls.Config {
	if c == nil {
		return nil
	}
	return c.client
}

// clientFlags returns the flags for a subcommand that connects to a node.
func (c *Certs) clientFlags() []string {
	if c == nil {
		return nil
	}
	return []string{"--cacert", c.file("ca.crt"), "--cert", c.file("client-chaos.crt"), "--key", c.file("client-chaos.key")}
}

// nodeFlags returns a node's flags. An ID must stay on one host.
func (c *Certs) nodeFlags(id, host string) ([]string, error) {
	if c == nil {
		return []string{"--insecure-raft", "yes"}, nil
	}
	_, err := os.Stat(c.file(id + ".crt"))
	if err != nil {
		err = c.issue("--node-id", id, "--host", host)
	}
	return []string{"--tls-cert-file", c.file(id + ".crt"), "--tls-key-file", c.file(id + ".key"), "--tls-ca-cert-file", c.file("ca.crt")}, err
}

func (c *Certs) issue(args ...string) error {
	cmd := exec.Command(c.binary, append([]string{"certs", "--dir", c.dir}, args...)...)
	cmd.Env = proc.Environ()
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("raftkv certs: %w: %s", err, out)
	}
	return nil
}

func (c *Certs) file(name string) string { return filepath.Join(c.dir, name) }
