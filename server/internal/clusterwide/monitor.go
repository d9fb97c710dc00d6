package clusterwide

import (
	"slices"
	"time"
)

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

// monitorTopic asks a member to relay its commands to the requesting node. The member answers false if it has dropped
// commands since that node last asked. Older binaries always answer true.
var monitorTopic = topic[string, bool]{"monitor.start", func(s *Service, node string) bool {
	return node == s.sh.NodeID || s.relayCommands(node)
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
	v.mu.Lock()
	hadMonitors := v.renewing // if not, any gap affects only monitors that have already left
	v.mu.Unlock()
	if !v.requestCommands() && hadMonitors {
		v.sh.ReportMonitorGap()
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if !v.renewing {
		v.renewing = true
		go v.renewMonitoring()
	}
}

// requestCommands starts or extends the leases, and reports whether the members have sent all commands so far.
func (v View) requestCommands() (complete bool) {
	return !slices.Contains(monitorTopic.gather(v, v.sh.NodeID).answers, false)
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
		if !s.View(s.sh.Stopping, true).requestCommands() {
			s.sh.ReportMonitorGap()
		}
	}
}

// relayCommands starts sending this node's commands to node, or extends the lease. It returns false if an
// earlier relay to node has ended since the last call.
func (s *Service) relayCommands(node string) (complete bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.relays[node]; r != nil {
		r.expiry.Reset(monitorLease)
		return true
	}
	complete = !s.interrupted[node]
	delete(s.interrupted, node)
	r := new(monitorRelay)
	r.send = func(lines [][]byte) error {
		_, err := monitorLinesTopic.ask(s, node, lines)
		return err
	}
	r.fail = func(err error) {
		s.sh.Log.Warn("MONITOR on another node misses commands; its clients will be disconnected", "member", node, "error", err)
		s.stopRelay(node, r)
	}
	r.expiry = time.AfterFunc(monitorLease, func() { s.stopRelay(node, r) })
	s.relays[node] = r
	s.sh.Monitors().AddRelay(r)
	return complete
}

func (s *Service) stopRelay(node string, r *monitorRelay) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.relays[node] == r {
		delete(s.relays, node)
		s.interrupted[node] = true
		r.expiry.Stop()
		s.sh.Monitors().RemoveRelay(r)
	}
}
