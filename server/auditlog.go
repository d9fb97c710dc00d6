package server

import (
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// enableScriptOrigins turns audit-scripts on, unless the cluster has a value, so that members without an audit log name
// the clients of their scripts too. It waits until there is a cluster whose version has the setting.
func (s *Server) enableScriptOrigins() {
	supported := make(chan struct{}, 1)
	s.shared.Machine.OnSettings(func(state *system.State) {
		if state.Version() >= feature.Origins {
			select {
			case supported <- struct{}{}:
			default:
			}
		}
	})
	select {
	case <-supported:
		s.proposeInitialSetting(system.Value{Name: system.AuditScripts, N: 1})
	case <-s.shared.Stopping.Done():
	}
}
