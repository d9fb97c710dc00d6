package cli

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cmd/internal/redisconf"
	"github.com/raftkv/raftkv/cmd/internal/service"
	"github.com/raftkv/raftkv/server/certs"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/session"
)

// listeners holds a node's client-facing listeners.
type listeners struct {
	resp, http net.Listener
	more       []net.Listener // further addresses of the main RESP port
	metrics    net.Listener   // nil without --metrics-addr
	extra      []extraPort    // only the enabled ports
}

// extraPort is an optional RESP port in addition to --resp-addr.
type extraPort struct {
	name      string // flag prefix, as in --NAME-addr
	addr      string
	advertise *string
	kind      session.Port
	ln        net.Listener
}

// mode returns the mode of the main RESP port.
func (p *process) mode() session.Mode {
	if p.cfg.FollowerMode == "forward" {
		return session.Standalone
	}
	return session.Cluster
}

// advertised returns the port information to publish to peers. Call it after openPorts.
func (p *process) advertised() api.Ports {
	return api.Ports{
		Standalone: p.mode() == session.Standalone,
		Forward:    p.cfg.ForwardAdvertise, Sentinel: p.cfg.SentinelAdvertise, Outside: p.cfg.OutsideAdvertise,
		TrueRole: p.cfg.FollowerRole == "replica",
	}
}

// openPorts binds the client ports. Connections queue in the kernel until servePorts is called.
func (p *process) openPorts() (err error) {
	if err := p.openMainPort(); err != nil {
		return err
	}
	if p.cfg.Redis.NoHTTP {
		p.ports.http = newIdleListener()
	} else if p.ports.http, err = p.listenClients("--http-addr", p.cfg.HTTPAddr, certs.HTTPRejections); err != nil {
		return err
	}
	if p.ports.metrics, err = p.listenMetrics(); err != nil {
		return err
	}
	p.cfg.RESPAdvertise = advertisedAddr(p.cfg.RESPAdvertise, p.ports.resp)
	p.cfg.HTTPAdvertise = advertisedAddr(p.cfg.HTTPAdvertise, p.ports.http)
	for _, f := range []extraPort{
		{name: "forward", addr: p.cfg.ForwardAddr, advertise: &p.cfg.ForwardAdvertise, kind: session.Port{Mode: session.Standalone}},
		{name: "sentinel", addr: p.cfg.SentinelAddr, advertise: &p.cfg.SentinelAdvertise, kind: session.Port{Mode: session.Sentinel}},
		{name: "outside", addr: p.cfg.OutsideAddr, advertise: &p.cfg.OutsideAdvertise, kind: session.Port{Mode: p.mode(), Outside: true}},
	} {
		if f.addr == "" {
			continue
		}
		if f.ln, err = p.listenClients("--"+f.name+"-addr", f.addr, certs.RESPRejections); err != nil {
			return err
		}
		*f.advertise = advertisedAddr(*f.advertise, f.ln)
		p.ports.extra = append(p.ports.extra, f)
	}
	return nil
}

// openMainPort binds all addresses of the main RESP port.
func (p *process) openMainPort() (err error) {
	defer func() {
		if len(p.ports.more) > 0 {
			p.ports.resp, p.ports.more = p.ports.more[0], p.ports.more[1:]
		}
	}()
	if len(p.cfg.Redis.Listeners) == 0 && !p.cfg.Redis.NoRESP {
		ln, err := p.listenClients("--resp-addr", p.cfg.RESPAddr, certs.RESPRejections)
		if err != nil {
			return err
		}
		p.ports.more = append(p.ports.more, ln)
	}
	for _, l := range p.cfg.Redis.Listeners {
		if err := p.openBindAddress(l); err != nil {
			return err
		}
	}
	if p.cfg.UnixSocket != "" {
		ln, err := service.ListenUnix(p.cfg.UnixSocket, p.cfg.SocketMode(), p.cfg.UnixSocketGroup)
		if err != nil {
			return fmt.Errorf("unixsocket %s: %w", p.cfg.UnixSocket, err)
		}
		p.ports.more = append(p.ports.more, conn.UnixListener{UnixListener: ln})
	}
	if len(p.ports.more) == 0 {
		return errors.New("bind: this machine has none of the addresses")
	}
	return nil
}

func (p *process) openBindAddress(l redisconf.Listener) error {
	ln, err := net.Listen(l.Network, l.Addr)
	switch {
	case err == nil:
	case l.Optional && isUnavailable(err):
		p.cfg.Warnings = append(p.cfg.Warnings, "skipping the optional bind address "+l.Addr+", which this machine does not have")
		return nil
	default:
		return explainListen("bind and port, or --resp-addr", l.Addr, err)
	}
	var secure *tls.Config
	if l.TLS {
		secure = p.certs.clients.Clients()
	}
	p.ports.more = append(p.ports.more, certs.NewPort(ln.(*net.TCPListener), secure, certs.RESPRejections, p.log))
	return nil
}

// closePorts closes any open listeners after a failed start.
func (p *process) closePorts() {
	for _, ln := range append([]net.Listener{p.ports.resp, p.ports.http, p.ports.metrics}, p.ports.more...) {
		if ln != nil {
			ln.Close()
		}
	}
	for _, f := range p.ports.extra {
		f.ln.Close()
	}
}

func (p *process) servePorts() {
	p.serve("RESP", func() error { return p.server.Serve(p.ports.resp) })
	for _, ln := range p.ports.more {
		p.serve("RESP", func() error { return p.server.ServeAt(session.Port{Mode: p.mode()}, ln) })
	}
	p.serve("HTTP", func() error { return p.http.Serve(p.ports.http) })
	if p.ports.metrics != nil {
		p.serve("metrics", func() error { return p.http.ServeMonitoring(p.ports.metrics) })
	}
	for _, f := range p.ports.extra {
		p.serve(f.name, func() error { return p.server.ServeAt(f.kind, f.ln) })
	}
}

// addresses returns the listen addresses as log attributes.
func (p *process) addresses() []any {
	resp, raft := p.ports.resp.Addr().String(), p.cfg.RaftAddr
	for _, ln := range p.ports.more {
		resp += "," + ln.Addr().String()
	}
	if p.cfg.Redis.NoRaft {
		raft = noAddr{}.String()
	}
	all := []any{"resp", resp, "http", p.ports.http.Addr().String(), "raft", raft}
	for _, f := range p.ports.extra {
		all = append(all, f.name, f.ln.Addr().String())
	}
	if p.ports.metrics != nil {
		all = append(all, "metrics", p.ports.metrics.Addr().String())
	}
	return all
}
