package peer

import (
	"context"
	"crypto/tls"
	"log/slog"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/logadapter"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
)

const (
	// Members are probed every reconnectInterval, or every reconnectRetryInterval after a failure.
	reconnectInterval      = 8 * time.Second
	reconnectRetryInterval = time.Second
	// ProbeTimeout allows for three round trips between regions on a busy machine.
	ProbeTimeout = 2 * time.Second
)

// ReconnectMonitor checks that the members still accept new connections. Open connections outlive
// changes to certificates, DNS records and firewall rules, so such a fault would otherwise surface
// only at the next failover.
type ReconnectMonitor struct {
	State *replica.State
	Tasks *task.Group
	Log   *slog.Logger

	Peers *Monitor
}

// Run reports members that respond on an open connection but fail two probes in a row.
func (m *ReconnectMonitor) Run() {
	failing := map[string]*logadapter.Dedup{}
	for wait := reconnectInterval; m.Tasks.Ctx.Err() == nil; {
		m.Tasks.Ticker.Await(m.Tasks.Ctx, wait)
		failing = m.check(failing)
		if wait = reconnectInterval; len(failing) > 0 {
			wait = reconnectRetryInterval
		}
	}
}

// check probes the responsive members. It takes the failures of the previous check and returns the
// current failures.
func (m *ReconnectMonitor) check(before map[string]*logadapter.Dedup) (failing map[string]*logadapter.Dedup) {
	var ids []string
	for _, s := range m.State.Servers() {
		if _, answers := m.Peers.Liveness.LastContact(string(s.ID)); answers {
			ids = append(ids, string(s.ID))
		}
	}
	failing, confirmed := map[string]*logadapter.Dedup{}, map[string]error{}
	for id, err := range m.Peers.Probe(m.Tasks.Ctx, ids, nil) {
		if err == nil || m.Tasks.Ctx.Err() != nil {
			continue
		}
		if failing[id] = before[id]; failing[id] == nil {
			failing[id] = new(logadapter.Dedup)
			continue
		}
		confirmed[id] = err
		if failing[id].Due(id, time.Now()) {
			m.Log.Warn("cannot open a new connection to a member that still responds on existing ones, so a failover may fail; check certificates, DNS and firewalls",
				"member", id, "error", err)
		}
	}
	m.Peers.Liveness.setReconnectErrors(confirmed)
	return failing
}

// Probe opens and closes a new connection to each member in ids; see transport.Probe.
func (p *Monitor) Probe(ctx context.Context, ids []string, secure func(host string) *tls.Config) map[string]error {
	ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()
	errs := make([]error, len(ids))
	var wg sync.WaitGroup
	for i, id := range ids {
		wg.Go(func() { errs[i] = p.Trans.Probe(ctx, id, secure) })
	}
	wg.Wait()
	results := make(map[string]error, len(ids))
	for i, id := range ids {
		results[id] = errs[i]
	}
	return results
}
