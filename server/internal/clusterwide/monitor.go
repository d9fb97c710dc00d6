package clusterwide

import "time"

// A node with monitors asks the other members for their commands every monitorRenewal. A member
// sends them until it has not been asked for monitorLease.
const (
	monitorRenewal = time.Second
	monitorLease   = 4 * monitorRenewal
)

// A monitorRelay sends this node's commands to a node that has monitors.
type monitorRelay struct {
	outbox
	expiry *time.Timer
}

var monitorTopic = topic[string, bool]{"monitor.start", func(s *Service, node string) bool {
	if node != s.sh.NodeID {
		s.relayCommands(node)
	}
	return true
}}

var monitorLinesTopic = topic[[][]byte, bool]{"monitor.lines", func(s *Service, lines [][]byte) bool {
	s.sh.Monitors().Relayed(lines)
	return true
}}

// Monitor makes the other members send their commands to this node, for as long as it has monitors
// that see the cluster. Call it after adding such a monitor.
func (v View) Monitor() {
	if !v.all {
		return
	}
	monitorTopic.gather(v, v.sh.NodeID)
	v.mu.Lock()
	defer v.mu.Unlock()
	if !v.renewing {
		v.renewing = true
		go v.renewMonitoring()
	}
}

func (s *Service) renewMonitoring() {
	tick := time.NewTicker(monitorRenewal)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-s.sh.Stopping.Done():
			return
		}
		s.mu.Lock()
		wanted := s.sh.Monitors().WantsRelayed()
		s.renewing = wanted
		s.mu.Unlock()
		if !wanted {
			return
		}
		monitorTopic.gather(s.View(s.sh.Stopping, true), s.sh.NodeID)
	}
}

// relayCommands starts sending this node's commands to node, or extends the lease.
func (s *Service) relayCommands(node string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.relays[node]; r != nil {
		r.expiry.Reset(monitorLease)
		return
	}
	r := new(monitorRelay)
	r.send = func(lines [][]byte) error {
		_, err := monitorLinesTopic.ask(s, node, lines)
		return err
	}
	r.fail = func(err error) {
		s.sh.Log.Warn("MONITOR on another node misses commands", "member", node, "error", err)
		s.stopRelay(node, r)
	}
	r.expiry = time.AfterFunc(monitorLease, func() { s.stopRelay(node, r) })
	s.relays[node] = r
	s.sh.Monitors().AddRelay(r)
}

func (s *Service) stopRelay(node string, r *monitorRelay) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.relays[node] == r {
		delete(s.relays, node)
		r.expiry.Stop()
		s.sh.Monitors().RemoveRelay(r)
	}
}
