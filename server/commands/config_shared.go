package commands

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/settings"
)

// sharedParameters returns the cluster-wide settings, including their aliases.
func sharedParameters() (all []parameter) {
	for _, setting := range system.Settings() {
		if setting.Hidden {
			continue
		}
		all = append(all, sharedParameter(setting.Name, setting))
		if setting.Alias != "" {
			all = append(all, sharedParameter(setting.Alias, setting))
		}
	}
	return all
}

// sharedParameter declares a cluster-wide setting under the given name.
func sharedParameter(name string, setting system.Setting) parameter {
	codec := sharedCodecs[setting.Name]
	if codec.parse == nil {
		codec = numberCodec(setting)
	}
	p := parameter{
		name: name,
		get: func(s caller) string {
			switch setting.Name { // these use a node-local value until the cluster sets one
			case system.MaxMemoryPolicy:
				return s.Evictor.Policy()
			case system.NotifyKeyspaceEvents:
				return s.Machine.NotifyClasses().String()
			}
			if field := s.Settings.Mirror(setting.Name); field != nil {
				return codec.format(field.Load())
			}
			return codec.format(s.Machine.Setting(setting.Name))
		},
		parseShared: func(value string) (system.Value, error) {
			n, err := codec.parse(value)
			return system.Value{Name: setting.Name, N: n}, err
		},
	}
	if setting.From == feature.ClusterMemory { // earlier versions had these as node settings
		p.sharedFrom = setting.From
		p.check = func(s caller, value string) (func(), error) {
			n, err := codec.parse(value)
			return func() { s.Settings.Mirror(setting.Name).Store(n) }, err
		}
	}
	return p
}

// isShared reports whether a change of p goes through the log as a cluster-wide setting.
func (p *parameter) isShared(s caller) bool {
	version := s.Machine.Version()
	return p.parseShared != nil && (version == 0 || version >= p.sharedFrom)
}

// sharedCodec converts between a setting's text and the integer stored in the log.
type sharedCodec struct {
	parse  func(value string) (int64, error)
	format func(n int64) string
}

// sharedCodecs maps each non-numeric setting to its codec.
var sharedCodecs = map[string]sharedCodec{
	system.CrossSlot:       enumCodec(system.CrossSlotModes),
	system.MaxMemoryPolicy: enumCodec(system.Policies),
	system.NotifyKeyspaceEvents: {
		parse: func(value string) (int64, error) {
			classes, ok := fsm.ParseClasses(value)
			if !ok {
				return 0, resp.Error("Invalid event class character. Use 'Ag$lshzxeKEtmdn'.")
			}
			return int64(classes), nil
		},
		format: func(n int64) string { return fsm.Class(n).String() },
	},
}

func enumCodec(names []string) sharedCodec {
	return sharedCodec{
		parse: func(value string) (int64, error) {
			word, err := settings.OneOf(value, names)
			return int64(slices.Index(names, word)), err
		},
		format: func(n int64) string { return names[n] },
	}
}

func numberCodec(setting system.Setting) sharedCodec {
	parse := settings.Number
	if setting.Bytes {
		parse = settings.Size
	}
	return sharedCodec{
		parse:  func(value string) (int64, error) { return parse(value, setting.Min, setting.Max) },
		format: func(n int64) string { return strconv.FormatInt(n, 10) },
	}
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
	_, self, known := s.Replicator.Leader()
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
		if _, err := s.Replicator.FollowerBarrier(ctx); err != nil {
			s.Log.Debug("cannot catch up; using the local state", "error", err)
		}
	})
}

// changeSettings replicates cluster-wide settings. It returns once this node has applied them.
func (s caller) changeSettings(values []system.Value) error {
	values = slices.DeleteFunc(values, func(v system.Value) bool {
		return s.Machine.CheckSupported(system.SettingsSet(v).Args) != nil && s.Machine.Setting(v.Name) == v.N // skip an unchanged setting that the cluster version does not support yet
	})
	if len(values) == 0 {
		return nil
	}
	change := system.SettingsSet(values...)
	if s.Machine.CheckSupported(change.Args) != nil { // a leader with an older binary could not name the remedy
		s.catchUp()
		if err := s.Machine.CheckSupported(change.Args); err != nil {
			return api.Refusef("%v", err)
		}
	}
	if err := s.retryConflicts(func() error { return s.replicate(change) }); err != nil {
		return err
	}
	// If this node became leader in the meantime, it may not have applied the change yet.
	for _, v := range values {
		if s.Machine.Setting(v.Name) == v.N {
			continue
		}
		if _, err := s.Replicator.FollowerBarrier(s.Context()); err != nil {
			return api.ErrUnknownOutcome // committed, but not applied here yet
		}
		break
	}
	return nil
}
