// Package logadapter routes hclog output from hashicorp/raft and the transport to slog. It adjusts
// log levels and rate-limits repeated warnings.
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
	"golang.org/x/time/rate"
)

// Verbose is Redis's "verbose" level, between debug and info. Routine Raft events are logged at it.
const Verbose = slog.LevelInfo - 2

// adapter implements hclog.Logger on top of slog. It demotes routine Raft messages to Verbose,
// because the node logs lost members and leader changes itself. Other warnings and errors recur on
// every retry, so each is logged at most once a minute.
type adapter struct {
	log      *slog.Logger
	name     string
	args     []any
	limiters sync.Map // message -> *rate.Sometimes
}

// New returns an hclog.Logger that writes to log.
func New(log *slog.Logger) hclog.Logger { return &adapter{log: log} }

var slogLevels = map[hclog.Level]slog.Level{
	hclog.Trace: slog.LevelDebug - 4, hclog.Debug: slog.LevelDebug, hclog.Info: Verbose,
	hclog.Warn: slog.LevelWarn, hclog.Error: slog.LevelError,
}

// routine lists the hashicorp/raft warnings and errors that need no action. They accompany
// elections, joins, restarts and unreachable members.
var routine = map[string]bool{
	"Election timeout reached, restarting election":       true,
	"appendEntries rejected, sending older logs":          true,
	"clearing log suffix":                                 true,
	"duplicate requestVote from":                          true,
	"failed to appendEntries to":                          true,
	"failed to contact":                                   true,
	"failed to contact quorum of nodes, stepping down":    true,
	"failed to get log":                                   true, // compacted, so a snapshot is sent instead; corruption is fatal elsewhere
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
	if routine[msg] {
		level = hclog.Info
	}
	if !l.enabled(level) {
		return
	}
	write := func() { l.log.Log(context.Background(), slogLevels[level], msg, formatArgs(args)...) }
	if level < hclog.Warn {
		write()
		return
	}
	limiter, _ := l.limiters.LoadOrStore(msg, &rate.Sometimes{Interval: time.Minute})
	limiter.(*rate.Sometimes).Do(write)
}

// formatArgs returns a copy of args with hclog.Format values, structs and pointers rendered as
// text; the JSON handler would print a struct with only private fields as {}. It renames the key
// "node" to "member", because "node" identifies the logging node.
func formatArgs(args []any) []any {
	all := slices.Clone(args)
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
	return &adapter{log: l.log.With(formatArgs(args)...), name: l.name, args: slices.Concat(l.args, args)}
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

// SetLevel is a no-op; the slog handler controls the level.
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
