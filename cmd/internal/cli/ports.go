package cli

import (
	"net"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/server/certs"
	"github.com/raftkv/raftkv/server/session"
)

// listeners holds a node's client-facing listeners.
type listeners struct {
	resp, http net.Listener
	metrics    net.Listener // nil without --metrics-addr
	extra      []extraPort  // only the enabled ports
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
	if p.ports.resp, err = p.listenClients("--resp-addr", p.cfg.RESPAddr, certs.RESPRejections); err != nil {
		return err
	}
	if p.ports.http, err = p.listenClients("--http-addr", p.cfg.HTTPAddr, certs.HTTPRejections); err != nil {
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

// closePorts closes any open listeners after a failed start.
func (p *process) closePorts() {
	for _, ln := range []net.Listener{p.ports.resp, p.ports.http, p.ports.metrics} {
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
	all := []any{"resp", p.ports.resp.Addr().String(), "http", p.ports.http.Addr().String(), "raft", p.cfg.RaftAddr}
	for _, f := range p.ports.extra {
		all = append(all, f.name, f.ln.Addr().String())
	}
	if p.ports.metrics != nil {
		all = append(all, "metrics", p.ports.metrics.Addr().String())
	}
	return all
}
