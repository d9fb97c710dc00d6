package program

import (
	"net"

	"github.com/raftkv/raftkv/server/certs"
)

// listeners are where a node listens for clients.
type listeners struct{ resp, web net.Listener }

// openPorts binds them. Connections wait in the kernel's queue until they are served.
func (p *process) openPorts() (err error) {
	if p.ports.resp, err = p.listenFor("--resp-addr", p.cfg.RESPAddr, certs.RESPWords); err != nil {
		return err
	}
	if p.ports.web, err = p.listenFor("--http-addr", p.cfg.HTTPAddr, certs.HTTPWords); err != nil {
		return err
	}
	p.cfg.RESPAdvertise = announced(p.cfg.RESPAdvertise, p.ports.resp)
	p.cfg.HTTPAdvertise = announced(p.cfg.HTTPAdvertise, p.ports.web)
	return nil
}

// closePorts closes those that are open, after a start that failed.
func (p *process) closePorts() {
	for _, ln := range []net.Listener{p.ports.resp, p.ports.web} {
		if ln != nil {
			ln.Close()
		}
	}
}

// servePorts begins to accept clients.
func (p *process) servePorts() {
	p.serve("RESP", func() error { return p.server.Serve(p.ports.resp) })
	p.serve("HTTP", func() error { return p.http.Serve(p.ports.web) })
}

// addresses are for the log: where the node listens.
func (p *process) addresses() []any {
	return []any{"resp", p.ports.resp.Addr().String(), "http", p.ports.web.Addr().String(), "raft", p.cfg.RaftAddr}
}
