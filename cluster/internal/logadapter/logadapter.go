// Package logadapter passes the log lines of hashicorp/raft and the transport to slog, at
// suitable levels. It also keeps repeated warnings from filling the log.
package logadapter

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// Verbose is Redis's verbose, between debug and info: Raft's everyday business.
const Verbose = slog.LevelInfo - 2

// adapter passes the log lines of the library and the transport to slog. The library's
// lines about ordinary events are Verbose, whatever level it gives them: if a member is
// gone, or another one leads, the node itself logs that, once. A warning or an error is
// logged at most once a minute, because it comes back with each attempt.
type adapter struct {
	log  *slog.Logger
	name string
	args []any
	told sync.Map // by message: *OnceAMinute
}

// New returns a logger for the library that writes to log.
func New(log *slog.Logger) hclog.Logger { return &adapter{log: log} }

var slogLevels = map[hclog.Level]slog.Level{
	hclog.Trace: slog.LevelDebug - 4, hclog.Debug: slog.LevelDebug, hclog.Info: Verbose,
	hclog.Warn: slog.LevelWarn, hclog.Error: slog.LevelError,
}

// ordinary are warnings and errors of the library that need no action: they come with
// elections, joins, restarts, and members that are gone.
var ordinary = map[string]bool{
	"Election timeout reached, restarting election":       true,
	"appendEntries rejected, sending older logs":          true,
	"clearing log suffix":                                 true,
	"duplicate requestVote from":                          true,
	"failed to appendEntries to":                          true,
	"failed to contact":                                   true,
	"failed to contact quorum of nodes, stepping down":    true,
	"failed to get log":                                   true, // it was replaced by a snapshot, which is sent instead; damage ends the process
	"failed to get previous log":                          true,
	"failed to heartbeat to":                              true,
	"failed to make requestVote RPC":                      true,
	"failed to pipeline appendEntries":                    true,
	"failed to send snapshot to":                          true,
	"failed to start pipeline replication to":             true,
	"failed to take snapshot":                             true, // the caller gets the error
	"heartbeat timeout reached, starting election":        true,
	"installSnapshot rejected to":                         true,
	"new leader elected, stepping down":                   true,
	"no known peers, aborting election":                   true,
	"not part of stable configuration, aborting election": true,
	"peer has newer term, stopping replication":           true,
	"previous log term mis-match":                         true,
	"skipping application of old log":                     true,
	"heartbeat timeout reached, not part of a stable configuration or a non-voter, not triggering a leader election": true,
	"rejecting pre-vote request since node is not a voter":                                                           true,
	"rejecting pre-vote request since node is not in configuration":                                                  true,
	"rejecting pre-vote request since our last index is greater":                                                     true,
	"rejecting pre-vote request since our last term is greater":                                                      true,
	"rejecting pre-vote request since we have a leader":                                                              true,
	"rejecting vote request since node is not a voter":                                                               true,
	"rejecting vote request since node is not in configuration":                                                      true,
	"rejecting vote request since our last index is greater":                                                         true,
	"rejecting vote request since our last term is greater":                                                          true,
	"rejecting vote request since we have a leader":                                                                  true,
}

func (l *adapter) Log(level hclog.Level, msg string, args ...any) {
	if ordinary[msg] {
		level = hclog.Info
	}
	if !l.enabled(level) {
		return
	}
	if level >= hclog.Warn {
		told, _ := l.told.LoadOrStore(msg, new(OnceAMinute))
		if !told.(*OnceAMinute).Due() {
			return
		}
	}
	l.log.Log(context.Background(), slogLevels[level], msg, expanded(args)...)
}

// expanded returns args with the library's own types, including formats, turned into
// text. In JSON they would be objects, and empty if all their fields are private. The key
// node becomes member, because node already says who logs.
func expanded(args []any) []any {
	all := slices.Clone(args) // the caller's slice stays unchanged
	for i, a := range all {
		switch a := a.(type) {
		case hclog.Format:
			if len(a) > 0 {
				all[i] = fmt.Sprintf(fmt.Sprint(a[0]), a[1:]...)
			}
		case string:
			if i%2 == 0 && a == "node" {
				all[i] = "member"
			}
		case error, time.Duration, time.Time:
		default:
			if kind := reflect.ValueOf(a).Kind(); kind == reflect.Struct || kind == reflect.Pointer {
				all[i] = fmt.Sprintf("%+v", a)
			}
		}
	}
	return all
}

func (l *adapter) Trace(msg string, args ...any) { l.Log(hclog.Trace, msg, args...) }
func (l *adapter) Debug(msg string, args ...any) { l.Log(hclog.Debug, msg, args...) }
func (l *adapter) Info(msg string, args ...any)  { l.Log(hclog.Info, msg, args...) }
func (l *adapter) Warn(msg string, args ...any)  { l.Log(hclog.Warn, msg, args...) }
func (l *adapter) Error(msg string, args ...any) { l.Log(hclog.Error, msg, args...) }

func (l *adapter) enabled(level hclog.Level) bool {
	return l.log.Enabled(context.Background(), slogLevels[level])
}

func (l *adapter) IsTrace() bool { return l.enabled(hclog.Trace) }
func (l *adapter) IsDebug() bool { return l.enabled(hclog.Debug) }
func (l *adapter) IsInfo() bool  { return l.enabled(hclog.Info) }
func (l *adapter) IsWarn() bool  { return l.enabled(hclog.Warn) }
func (l *adapter) IsError() bool { return l.enabled(hclog.Error) }

func (l *adapter) ImpliedArgs() []any { return l.args }
func (l *adapter) Name() string       { return l.name }

func (l *adapter) With(args ...any) hclog.Logger {
	return &adapter{log: l.log.With(expanded(args)...), name: l.name, args: append(l.args[:len(l.args):len(l.args)], args...)}
}

func (l *adapter) Named(name string) hclog.Logger {
	if l.name != "" {
		name = l.name + "." + name
	}
	return l.ResetNamed(name)
}

func (l *adapter) ResetNamed(name string) hclog.Logger {
	return &adapter{log: l.log, name: name, args: l.args}
}

// SetLevel does nothing: the level is the slog handler's.
func (l *adapter) SetLevel(hclog.Level) {}

func (l *adapter) GetLevel() hclog.Level {
	for _, level := range []hclog.Level{hclog.Trace, hclog.Debug, hclog.Info, hclog.Warn} {
		if l.enabled(level) {
			return level
		}
	}
	return hclog.Error
}

func (l *adapter) StandardLogger(*hclog.StandardLoggerOptions) *log.Logger {
	return slog.NewLogLogger(l.log.Handler(), slog.LevelInfo)
}

func (l *adapter) StandardWriter(*hclog.StandardLoggerOptions) io.Writer {
	return slog.NewLogLogger(l.log.Handler(), slog.LevelInfo).Writer()
}
