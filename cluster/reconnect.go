package cluster

import (
	"context"
	"crypto/tls"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/logadapter"
)

const (
	// reconnectPause is the time between two checks, and reconnectRetry the time after a failure.
	reconnectPause = 8 * time.Second
	reconnectRetry = time.Second
	// probeTimeout allows for three round trips between regions on a busy machine.
	probeTimeout = 2 * time.Second
)

// reconnectWatch checks that the members would accept a new connection. Open connections outlive a
// changed or expired certificate, a DNS record or a firewall rule. Without the check such a fault
// would show only at the next failover, when the survivors cannot connect.
type reconnectWatch struct {
	*core
	peers *peers
}

// watch reports a member that answers on an open connection but fails two probes in a row.
func (w *reconnectWatch) watch() {
	failing := map[string]*logadapter.Complaint{}
	for wait := reconnectPause; w.ctx.Err() == nil; {
		w.cfg.Ticker.Await(w.ctx, wait)
		failing = w.check(failing)
		if wait = reconnectPause; len(failing) > 0 {
			wait = reconnectRetry
		}
	}
}

// check probes the members that answer. It takes the members that failed the last check, and
// returns those that fail this one.
func (w *reconnectWatch) check(before map[string]*logadapter.Complaint) (failing map[string]*logadapter.Complaint) {
	var ids []string
	for _, s := range w.servers() {
		if _, answers := w.peers.liveness.last(string(s.ID)); answers {
			ids = append(ids, string(s.ID))
		}
	}
	failing, confirmed := map[string]*logadapter.Complaint{}, map[string]error{}
	for id, err := range w.probe(w.ctx, ids, nil) {
		if err == nil || w.ctx.Err() != nil {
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

// probe opens a new connection to each of these members and closes it; see transport.Probe.
func (c *core) probe(ctx context.Context, ids []string, secure func(host string) *tls.Config) map[string]error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	errs := make([]error, len(ids))
	var wg sync.WaitGroup
	for i, id := range ids {
		wg.Go(func() { errs[i] = c.trans.Probe(ctx, id, secure) })
	}
	wg.Wait()
	results := make(map[string]error, len(ids))
	for i, id := range ids {
		results[id] = errs[i]
	}
	return results
}
