package commands

import (
	"context"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/settings"
)

// sharedParameter returns the parameter for a cluster-wide setting, without a name.
func sharedParameter(d *settings.Setting, h settingHook) parameter {
	p := parameter{
		get: func(s caller) string {
			if d.HasNodeValue() {
				return s.shared.Settings.Get(d)
			}
			return d.Format(s.shared.Machine.SettingValue(d.Name))
		},
		parseShared: func(value string) (system.Value, error) {
			if h.encode != nil {
				n, err := h.encode(value)
				return system.Value{Name: d.Name, N: n}, err
			}
			canonical, err := d.Parse(value)
			return d.Logged(canonical), err
		},
	}
	if d.Since == feature.ClusterMemory { // earlier versions had these as node settings
		p.sharedFrom, p.check = d.Since, nodeCheck(d, h)
	}
	return p
}

// isShared reports whether a change of p goes through the log as a cluster-wide setting.
func (p *parameter) isShared(s caller) bool {
	version := s.shared.Machine.Version()
	return p.parseShared != nil && (version == 0 || version >= p.sharedFrom)
}

// requestsSharedSetting reports whether a CONFIG GET asks for a cluster-wide setting by name.
func requestsSharedSetting(args [][]byte) bool {
	return slices.ContainsFunc(args[2:], func(name []byte) bool {
		p, ok := findParameter(name)
		return ok && p.parseShared != nil
	})
}

// matchesSharedSetting is like requestsSharedSetting, but also accepts glob patterns.
func matchesSharedSetting(args [][]byte) bool {
	return slices.ContainsFunc(matchParameters(args[2:]), func(p *parameter) bool { return p.parseShared != nil })
}

// needsCatchUp reports whether a CONFIG GET must wait for the latest cluster-wide settings. Without a
// leader, patterns do not wait, so that CONFIG GET * returns immediately.
func (s caller) needsCatchUp(args [][]byte) bool {
	if requestsSharedSetting(args) {
		return true
	}
	_, self, known := s.shared.Replicator.Leader()
	return known && !self && matchesSharedSetting(args)
}

// catchUpTimeout bounds how long CONFIG GET waits for the latest values.
const catchUpTimeout = time.Second

// catchUp waits until this node has applied all acknowledged changes. On timeout or without a
// leader it gives up, and the client gets the local values.
func (s caller) catchUp() {
	s.Block(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
		defer cancel()
		if _, err := s.shared.Replicator.FollowerBarrier(ctx); err != nil {
			s.shared.Log.Debug("cannot catch up; using the local state", "error", err)
		}
	})
}

// changeSettings replicates cluster-wide settings. It returns once this node has applied them.
func (s caller) changeSettings(values []system.Value) error {
	values = slices.DeleteFunc(values, func(v system.Value) bool {
		return s.shared.Machine.CheckSupported(system.SettingsSet(v).Args) != nil && s.shared.Machine.SettingValue(v.Name) == v // skip an unchanged setting that the cluster version does not support yet
	})
	if len(values) == 0 {
		return nil
	}
	change := system.SettingsSet(values...)
	if s.shared.Machine.CheckSupported(change.Args) != nil { // a leader with an older binary could not name the remedy
		s.catchUp()
		if err := s.shared.Machine.CheckSupported(change.Args); err != nil {
			return api.Refusef("%v", err)
		}
	}
	if err := s.retryConflicts(func() error { return s.replicate(change) }); err != nil {
		return err
	}
	// If this node became leader in the meantime, it may not have applied the change yet.
	for _, v := range values {
		if s.shared.Machine.SettingValue(v.Name) == v {
			continue
		}
		if _, err := s.shared.Replicator.FollowerBarrier(s.Context()); err != nil {
			return api.ErrUnknownOutcome // committed, but not applied here yet
		}
		break
	}
	return nil
}
