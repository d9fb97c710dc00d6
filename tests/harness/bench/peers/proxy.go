//go:build linux

package peers

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"github.com/raftkv/raftkv/tests/support/ports"
)

// Proxy is twemproxy, which shards keys among Redis servers.
type Proxy struct {
	processes
	addr string
}

// StartProxy starts opts.Binary in front of the servers at the given addresses.
func StartProxy(ctx context.Context, opts Options, servers []string) (*Proxy, error) {
	p := &Proxy{processes: processes{name: "twemproxy", opts: opts}}
	return started(p, p.start(ctx, servers))
}

func (p *Proxy) start(ctx context.Context, servers []string) (err error) {
	var stats string
	for _, addr := range []*string{&p.addr, &stats} {
		if *addr, err = ports.Find(); err != nil {
			return err
		}
	}
	n, dir, err := p.add("proxy")
	if err != nil {
		return err
	}
	config := fmt.Sprintf("pool:\n  listen: %s\n  redis: true\n  servers:\n", p.addr)
	for _, server := range servers {
		config += fmt.Sprintf("   - %s:1\n", server)
	}
	file := filepath.Join(dir, "proxy.yml")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		return err
	}
	host, port, _ := net.SplitHostPort(stats)
	n.args = []string{p.opts.Binary, "--conf-file", file, "--output", n.LogPath, "--stats-addr", host, "--stats-port", port}
	if err := p.launch(n); err != nil {
		return err
	}
	return p.await(ctx, startTimeout, func() error { return ping(ctx, p.addr) })
}

// Addr returns the address for clients.
func (p *Proxy) Addr(context.Context) (string, error) { return p.addr, nil }
