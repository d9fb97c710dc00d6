package cli

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/uring"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/service"
	"github.com/raftkv/raftkv/cmd/internal/userdata"
	"github.com/raftkv/raftkv/server/observe/metrics"
	"github.com/raftkv/raftkv/server/settings"
)

var descLogDropped = metrics.NewCounter("log_dropped_lines_total", "Log lines dropped because the log's output was blocked, too slow or failing.")

// openLog returns the process's logger, and the queue through which it writes to out, so that logging never blocks. The
// logger also becomes the default of the packages log and log/slog, which libraries use.
func openLog(cfg *config.Config, values *settings.Settings, out io.Writer) (*slog.Logger, *service.LogQueue) {
	out, muteStderr := service.GuardStderr(out)
	queue := &service.LogQueue{Output: uring.IsolatedWriter{Writer: out}, OnStall: muteStderr}
	log := newLogger(cfg, values, queue)
	queue.OnDropped = func(lines int64) { log.Warn("dropped log lines while the log could not be written", "lines", lines) }
	slog.SetDefault(log)
	return log, queue
}

// fatal logs an error and exits, without closing any file.
func (p *process) fatal(msg string, err error) {
	p.log.Error(msg, "error", err)
	p.logQueue.Flush()
	os.Exit(exitError)
}

// A nodeError is an error that has made a node exit. It is printed through a LogQueue, so that a blocked standard error
// cannot keep the process alive. A tool's error is printed directly.
type nodeError struct {
	error
	hideUserData bool // standard error is usually the log
}

func (e nodeError) Error() string {
	text := e.error.Error()
	if hidden := userdata.Hide(text); e.hideUserData && hidden != text {
		return hidden + " (--hide-user-data-from-log no shows what is hidden)"
	}
	return text
}

func (e nodeError) Unwrap() error { return e.error }

// newLogger returns the node's logger, which adds the node ID to every record. It applies
// hide-user-data-from-log to all attributes. A message holds no user data, unless a client has asked to log it.
func newLogger(cfg *config.Config, values *settings.Settings, out io.Writer) *slog.Logger {
	o := &slog.HandlerOptions{Level: &values.LogLevel, ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a = stringify(a); a.Key != slog.MessageKey && values.HideUserData.Load() {
			a.Value = userdata.HideValue(a.Value)
		} else if data, ok := a.Value.Any().([]byte); ok {
			a.Value = slog.StringValue(string(data))
		}
		return a
	}}
	var h slog.Handler = slog.NewTextHandler(out, o)
	if cfg.LogFormat == "json" {
		h = slog.NewJSONHandler(out, o)
	}
	return slog.New(&uniqueKeyHandler{Handler: h, taken: []string{slog.TimeKey, slog.LevelKey, slog.MessageKey}}).With(nodeKey, cfg.NodeID)
}

// stringify converts durations and composite values to strings, so that JSON and text logs show the
// same values. It also names Redis's VERBOSE level.
func stringify(a slog.Attr) slog.Attr {
	switch v := a.Value.Any().(type) {
	case slog.Level:
		if v == settings.LevelVerbose {
			a.Value = slog.StringValue("VERBOSE")
		}
	case time.Duration:
		a.Value = slog.StringValue(v.String())
	case error: // both handlers print its message
	case []byte: // user data
	default:
		if a.Value.Kind() == slog.KindAny && v != nil {
			a.Value = slog.StringValue(fmt.Sprintf("%+v", v))
		}
	}
	return a
}

// nodeKey identifies the node that logs a record. A second "node" attribute refers to a peer and is
// renamed to memberKey.
const nodeKey, memberKey = "node", "member"

// uniqueKeyHandler renames duplicate attribute keys, because JSON parsers keep only one value per
// key.
type uniqueKeyHandler struct {
	slog.Handler
	taken []string // keys already present in every record
}

// Handle implements slog.Handler.
func (d *uniqueKeyHandler) Handle(ctx context.Context, r slog.Record) error {
	attrs := slices.AppendSeq(make([]slog.Attr, 0, r.NumAttrs()), r.Attrs)
	own := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	attrs, _ = dedupKeys(attrs, d.taken)
	own.AddAttrs(attrs...)
	return d.Handler.Handle(ctx, own)
}

// WithAttrs implements slog.Handler.
func (d *uniqueKeyHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	attrs, taken := dedupKeys(attrs, d.taken)
	return &uniqueKeyHandler{d.Handler.WithAttrs(attrs), taken}
}

// WithGroup implements slog.Handler. A group starts a new key namespace.
func (d *uniqueKeyHandler) WithGroup(name string) slog.Handler {
	return &uniqueKeyHandler{d.Handler.WithGroup(name), nil}
}

// dedupKeys renames the attributes whose keys are taken, and returns them with the extended list of
// taken keys.
func dedupKeys(attrs []slog.Attr, taken []string) ([]slog.Attr, []string) {
	renamed := slices.Clone(attrs)
	taken = slices.Clone(taken)
	for i := range renamed {
		key := &renamed[i].Key
		if *key == nodeKey && slices.Contains(taken, nodeKey) {
			*key = memberKey
		}
		for slices.Contains(taken, *key) {
			*key += "-too"
		}
		taken = append(taken, *key)
	}
	return renamed, taken
}
