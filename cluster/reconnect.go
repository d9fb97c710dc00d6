package cluster

import (
	"context"
	"crypto/tls"
	"log/slog"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/logadapter"
)

const (
	// Members are probed every reconnectInterval, or every reconnectRetry after a failure.
	reconnectInterval = 8 * time.Second
	reconnectRetry    = time.Second
	// probeTimeout allows for three round trips between regions on a busy machine.
	probeTimeout = 2 * time.Second
)

// reconnectMonitor checks that the members still accept new connections. Open connections outlive
// changes to certificates, DNS records and firewall rules, so such a fault would otherwise surface
// only at the next failover.
type reconnectMonitor struct {
	state *core
	tasks *taskGroup
	log   *slog.Logger

	peers *peers
}

// run reports members that respond on an open connection but fail two probes in a row.
func (w *reconnectMonitor) run() {
	failing := map[string]*logadapter.Complaint{}
	for wait := reconnectInterval; w.tasks.ctx.Err() == nil; {
		w.tasks.ticker.Await(w.tasks.ctx, wait)
		failing = w.check(failing)
		if wait = reconnectInterval; len(failing) > 0 {
			wait = reconnectRetry
		}
	}
}

// check probes the responsive members. It takes the failures of the previous check and returns the
// current failures.
func (w *reconnectMonitor) check(before map[string]*logadapter.Complaint) (failing map[string]*logadapter.Complaint) {
	var ids []string
	for _, s := range w.state.servers() {
		if _, answers := w.peers.liveness.lastContact(string(s.ID)); answers {
			ids = append(ids, string(s.ID))
		}
	}
	failing, confirmed := map[string]*logadapter.Complaint{}, map[string]error{}
	for id, err := range w.peers.probe(w.tasks.ctx, ids, nil) {
		if err == nil || w.tasks.ctx.Err() != nil {
			continue
		}
		if failing[id] = before[id]; failing[id] == nil {
			failing[id] = new(logadapter.Complaint)
			continue
		}
		confirmed[id] = err
		if failing[id].Due(id, time.Now()) {
			w.log.Warn("a member answers on an open connection, but a new connection fails, so a failover may fail too; check certificates, DNS and firewalls",
				"member", id, "error", err)
		}
	}
	w.peers.liveness.setReconnectErrors(confirmed)
	return failing
}

// probe opens and closes a new connection to each member in ids; see transport.Probe.
func (p *peers) probe(ctx context.Context, ids []string, secure func(host string) *tls.Config) map[string]error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	errs := make([]error, len(ids))
	var wg sync.WaitGroup
	for i, id := range ids {
		wg.Go(func() { errs[i] = p.trans.Probe(ctx, id, secure) })
	}
	wg.Wait()
	results := make(map[string]error, len(ids))
	for i, id := range ids {
		results[id] = errs[i]
	}
	return results
}
