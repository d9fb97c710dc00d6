package clusterwide

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// A Setting is a node setting of CONFIG SET with a new value.
type Setting struct{ Name, Value string }

// A PrepareFunc validates a setting on this node, and returns the function that applies it.
type PrepareFunc func(Setting) (apply func(), err error)

// A RejectedError means that a member cannot accept a value, so no node has changed.
type RejectedError struct{ Node, Name, Reason string }

func (e *RejectedError) Error() string { return fmt.Sprintf("%s (on %s)", e.Reason, e.Node) }

// A stamp orders the changes of a setting, so that all nodes keep the same value if clients of
// different nodes change it concurrently.
type stamp struct {
	Time int64 // in Unix microseconds, but above the stamps that the members had seen
	Node string
}

func (a stamp) after(b stamp) bool {
	return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Node, b.Node)) > 0
}

type stampedSetting struct {
	Setting Setting
	Stamp   stamp
	// User and Address identify the client. They are empty from older binaries.
	User, Address string
}

// A member that misses a change gets it again every resendInterval, for up to resendTimeout.
const (
	resendInterval = time.Second
	resendTimeout  = time.Hour
)

// configState is a Service's state for CONFIG SET.
type configState struct {
	prepare PrepareFunc

	mu      sync.Mutex
	latest  int64                                // guarded by mu; the highest stamp issued or applied
	applied map[string]stamp                     // guarded by mu; by setting
	missed  map[string]map[string]stampedSetting // guarded by mu; by member and setting
}

type configCheck struct {
	Latest   int64
	Rejected *RejectedError
}

var checkConfigTopic = topic[[]Setting, configCheck]{"config-check", func(s *Service, settings []Setting) configCheck {
	for _, setting := range settings {
		if _, err := s.config.prepare(setting); err != nil {
			return configCheck{Rejected: &RejectedError{s.sh.NodeID, setting.Name, err.Error()}}
		}
	}
	s.config.mu.Lock()
	defer s.config.mu.Unlock()
	return configCheck{Latest: s.config.latest}
}}

var applyConfigTopic = topic[[]stampedSetting, bool]{"config-apply", func(s *Service, changes []stampedSetting) bool {
	c := &s.config
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, change := range changes {
		name := change.Setting.Name
		if !change.Stamp.after(c.applied[name]) {
			continue
		}
		apply, err := c.prepare(change.Setting)
		if err != nil { // this node missed the check
			s.sh.Log.Warn("cannot apply CONFIG SET from another node", "from", change.Stamp.Node, "setting", name, "error", err)
			continue
		}
		apply()
		s.sh.AuditLog.NodeSetting(change.User, change.Address, name, change.Setting.Value)
		if c.applied == nil {
			c.applied = make(map[string]stamp)
		}
		c.applied[name], c.latest = change.Stamp, max(c.latest, change.Stamp.Time)
	}
	return true
}}

// PrepareConfig validates settings on the nodes that v covers, and returns the function that applies
// them there on behalf of a client. The error is a *RejectedError if a member rejects a value.
//
// Unlike the other operations, a change must also reach a member that is down, which may only be
// partitioned. It is resent in the background.
func (v View) PrepareConfig(settings []Setting, user, address string) (apply func() error, err error) {
	checked := checkConfigTopic.gather(v, settings)
	if checked.err != nil {
		return nil, checked.err
	}
	at := v.sh.Now().UnixMicro()
	for _, a := range checked.answers {
		if a.Rejected != nil {
			return nil, a.Rejected
		}
		at = max(at, a.Latest+1)
	}
	return func() error {
		changes, next := make([]stampedSetting, len(settings)), v.newStamp(at)
		for i, setting := range settings {
			changes[i] = stampedSetting{setting, next, user, address}
		}
		g := applyConfigTopic.gather(v, changes)
		for _, node := range g.absent {
			v.resendLater(node, changes)
		}
		return g.failure()
	}, nil
}

// newStamp returns an unused stamp no earlier than at.
func (s *Service) newStamp(at int64) stamp {
	s.config.mu.Lock()
	defer s.config.mu.Unlock()
	s.config.latest = max(at, s.config.latest+1)
	return stamp{s.config.latest, s.sh.NodeID}
}

func (s *Service) resendLater(node string, changes []stampedSetting) {
	c := &s.config
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.missed == nil {
		c.missed = make(map[string]map[string]stampedSetting)
	}
	if c.missed[node] == nil {
		c.missed[node] = make(map[string]stampedSetting)
		go s.resend(node)
	}
	for _, change := range changes {
		if name := change.Setting.Name; change.Stamp.after(c.missed[node][name].Stamp) {
			c.missed[node][name] = change
		}
	}
}

// resend runs until a member has all the changes that it missed, or they have timed out.
func (s *Service) resend(node string) {
	tick := time.NewTicker(resendInterval)
	defer tick.Stop()
	var delivered []stampedSetting
	for {
		select {
		case <-tick.C:
		case <-s.sh.Stopping.Done():
			return
		}
		changes := s.stillMissed(node, delivered)
		if len(changes) == 0 {
			return
		}
		if _, err := applyConfigTopic.ask(s, node, changes); err == nil {
			delivered = changes
		}
	}
}

// stillMissed forgets a member's delivered and timed-out changes, and returns the rest.
func (s *Service) stillMissed(node string, delivered []stampedSetting) []stampedSetting {
	c, oldest := &s.config, s.sh.Now().Add(-resendTimeout).UnixMicro()
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.missed[node], func(_ string, change stampedSetting) bool {
		return change.Stamp.Time < oldest || slices.Contains(delivered, change)
	})
	if len(c.missed[node]) == 0 {
		delete(c.missed, node)
	}
	return slices.Collect(maps.Values(c.missed[node]))
}
