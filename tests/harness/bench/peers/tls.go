//go:build linux

package peers

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
)

// Certs are certificates for the servers of this machine and for one client.
type Certs struct{ dir string }

// MakeCerts makes certificates in a directory, with raftkv certs.
func MakeCerts(ctx context.Context, raftkv, dir string) (*Certs, error) {
	dir, err := filepath.Abs(dir) // Redis changes its directory before it reads them
	if err != nil {
		return nil, err
	}
	args := []string{"certs", "--dir", dir, "--client", "bench"}
	for i := range clusterSize {
		args = append(args, "--node-id", fmt.Sprintf("node%d", i+1))
	}
	if out, err := exec.CommandContext(ctx, raftkv, args...).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("raftkv certs: %w: %s", err, out)
	}
	return &Certs{dir}, nil
}

func (c *Certs) file(name string) string { return filepath.Join(c.dir, name) }

// flags returns a server's TLS flags, which are the same for Redis and RaftKV.
func (c *Certs) flags(name string) []string {
	return []string{
		"--tls-cert-file", c.file(name + ".crt"), "--tls-key-file", c.file(name + ".key"), "--tls-ca-cert-file", c.file("ca.crt"),
	}
}

// client returns the client's TLS configuration.
func (c *Certs) client() (*tls.Config, error) {
	text, err := os.ReadFile(c.file("ca.crt"))
	if err != nil {
		return nil, err
	}
	pair, err := tls.LoadX509KeyPair(c.file("client-bench.crt"), c.file("client-bench.key"))
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(text)
	return &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}}, nil
}

// encrypt loads the client TLS configuration if the options enable TLS.
func (p *processes) encrypt() (err error) {
	if p.opts.Certs != nil {
		p.clientTLS, err = p.opts.Certs.client()
	}
	return err
}

// TLS returns the files that redis-benchmark needs, or nil for plaintext.
func (p *processes) TLS() *load.TLSFiles {
	c := p.opts.Certs
	if c == nil {
		return nil
	}
	return &load.TLSFiles{CA: c.file("ca.crt"), Cert: c.file("client-bench.crt"), Key: c.file("client-bench.key")}
}

// do runs one command on a server of the system.
func (p *processes) do(ctx context.Context, addr string, args ...any) *redis.Cmd {
	client := p.client(addr)
	defer client.Close()
	return client.Do(ctx, args...)
}

// awaitKey waits until a server returns a value for a key.
func (p *processes) awaitKey(ctx context.Context, addr, key string) error {
	return p.await(ctx, commandTimeout, func() error {
		client := p.client(addr)
		defer client.Close()
		pipe := client.Pipeline()
		pipe.ReadOnly(ctx) // for a follower; Redis rejects it
		get := pipe.Get(ctx, key)
		if _, err := pipe.Exec(ctx); get.Val() == "" {
			return cmp.Or(get.Err(), err, errors.New(key+" is empty"))
		}
		return nil
	})
}

func (p *processes) client(addr string) *redis.Client {
	return redis.NewClient(&redis.Options{
		Addr: addr, MaxRetries: -1, DialerRetries: 1, Protocol: 2, DisableIdentity: true, ContextTimeoutEnabled: true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
		DialTimeout:              dialTimeout, ReadTimeout: commandTimeout, TLSConfig: p.clientTLS,
	})
}

// get sends an HTTP GET to one of the system's servers and returns the status code.
func (p *processes) get(ctx context.Context, addrAndPath string) (status int, err error) {
	scheme, client := "http://", http.DefaultClient
	if p.clientTLS != nil {
		trans := &http.Transport{TLSClientConfig: p.clientTLS}
		defer trans.CloseIdleConnections()
		scheme, client = "https://", &http.Client{Transport: trans}
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+addrAndPath, nil)
	if err != nil {
		return 0, err
	}
	res, err := client.Do(req)
	if err != nil {
		return 0, err
	}
	defer res.Body.Close()
	return res.StatusCode, nil
}
