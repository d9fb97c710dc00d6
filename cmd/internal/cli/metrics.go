package cli

import (
	"crypto/tls"
	"net"
	"time"

	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/certs"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
	"github.com/raftkv/raftkv/server/observe/metrics"
)

var (
	descCertExpiry = metrics.NewGauge("tls_certificate_expiry_timestamp_seconds", "When the certificate in use, or one of its intermediates, expires; port is client or raft.", "port")
	descCAExpiry   = metrics.NewGauge("tls_ca_expiry_timestamp_seconds", "When the CA certificate expires. If several are trusted, this is the one that issued this node's certificate.", "port")
)

// registerMetrics connects the metrics registry to its data sources.
func (p *process) registerMetrics() {
	p.metrics.WatchExports(p.exportMetrics)
	p.metrics.Watch(metrics.Source{
		Status: p.node.Status, Local: p.node.Local, LastSnapshot: p.node.LastSnapshot,
		Backups: p.backups.stats(), BackupEvery: p.cfg.BackupEvery, Version: p.version, Commit: p.commit,
	})
	p.metrics.Register(func(out metrics.Scrape) {
		p.server.CollectMetrics(out, func() bool { return p.node.SlowEntry().Index != 0 || p.node.Loading() })
	})
	p.metrics.WatchGroups(metrics.Groups{
		Name: p.cfg.Group, Stats: p.node.Groups.Stats,
		State:    func() *shard.State { return p.machine.Shards() },
		MoveRate: func() int64 { return p.machine.Setting(system.MoveRate) },
	})
	p.metrics.Register(p.certs.collectMetrics)
	p.metrics.Register(func(out metrics.Scrape) { out.Int(descLogDropped, p.logQueue.Dropped()) })
}

func (s *certStores) collectMetrics(out metrics.Scrape) {
	for port, store := range map[string]*certs.Store{"client": s.clients, "raft": s.nodes} {
		if store == nil {
			continue
		}
		cert, ca := store.Expiry()
		out.Int(descCertExpiry, cert.Unix(), port)
		if !ca.IsZero() {
			out.Int(descCAExpiry, ca.Unix(), port)
		}
	}
}

// describe adds the earliest expiry of a certificate or CA to the node's report.
func (s *certStores) describe(n *diagnosis.Node) {
	for _, store := range []*certs.Store{s.clients, s.nodes} {
		if store == nil {
			continue
		}
		cert, ca := store.Expiry()
		for _, expiry := range []time.Time{cert, ca} {
			if !expiry.IsZero() && (n.Certificate.IsZero() || expiry.Before(n.Certificate)) {
				n.Certificate = expiry
			}
		}
	}
}

// listenMetrics opens the --metrics-addr port. It returns nil if none is configured.
func (p *process) listenMetrics() (net.Listener, error) {
	if p.cfg.MetricsAddr == "" {
		return nil, nil
	}
	ln, err := listen("--metrics-addr", p.cfg.MetricsAddr)
	if err != nil {
		return nil, err
	}
	var secure *tls.Config
	if p.certs.clients != nil {
		secure = p.certs.clients.ServerOnly()
	}
	return certs.NewPort(ln, secure, certs.HTTPRejections, p.log), nil
}

// exportMetrics collects the metrics of Redis replicas and the change feed.
func (p *process) exportMetrics() metrics.Exports {
	x := p.server.Exports()
	replicas, n := x.Replicas(), x.Counts()
	e := metrics.Exports{
		Replicas: int64(len(replicas)), Readers: n.Readers, BacklogBytes: p.machine.Backlog().Stats().Bytes, OldestIndex: x.Oldest(),
		Full: n.Full, Continued: n.Continued, Slow: n.Slow, Changes: n.Changes, Gone: n.Gone,
	}
	applied := p.machine.Applied().Index
	for _, r := range replicas {
		e.Lag = max(e.Lag, applied-min(r.Index, applied))
	}
	return e
}
