package cli

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/server/settings"
)

// newLogger makes the node's logger. Every line names the node. The level can be changed
// while the node runs.
func newLogger(cfg *config.Config, out io.Writer) (*slog.Logger, *slog.LevelVar) {
	level := new(slog.LevelVar)
	if l, ok := settings.ParseLogLevel(cfg.LogLevel); ok { // checked by config
		level.Set(l)
	}
	o := &slog.HandlerOptions{Level: level, ReplaceAttr: plain}
	var h slog.Handler = slog.NewTextHandler(out, o)
	if cfg.LogFormat == "json" {
		h = slog.NewJSONHandler(out, o)
	}
	return slog.New(&distinct{Handler: h, taken: []string{slog.TimeKey, slog.LevelKey, slog.MessageKey}}).With(nodeKey, cfg.NodeID), level
}

// plain converts values to text that JSON would show as objects or without a unit. So
// JSON and text logs have the same values. It also names Redis's level between debug and
// info.
func plain(_ []string, a slog.Attr) slog.Attr {
	switch v := a.Value.Any().(type) {
	case slog.Level:
		if v == settings.LevelVerbose {
			a.Value = slog.StringValue("VERBOSE")
		}
	case time.Duration:
		a.Value = slog.StringValue(v.String())
	case error: // both formats show its text
	default:
		if a.Value.Kind() == slog.KindAny && v != nil {
			a.Value = slog.StringValue(fmt.Sprintf("%+v", v))
		}
	}
	return a
}

// nodeKey is the node that writes a line. memberKey is the node that the line is about,
// if that is another one.
const nodeKey, memberKey = "node", "member"

// distinct is a handler that makes sure that each key occurs only once in a line. If a
// key occurred twice, programs that read JSON would keep only one of the values.
type distinct struct {
	slog.Handler
	taken []string // keys that every line has
}

// Handle implements slog.Handler.
func (d *distinct) Handle(ctx context.Context, r slog.Record) error {
	attrs := make([]slog.Attr, 0, r.NumAttrs())
	r.Attrs(func(a slog.Attr) bool {
		attrs = append(attrs, a)
		return true
	})
	own := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	attrs, _ = rename(attrs, d.taken)
	own.AddAttrs(attrs...)
	return d.Handler.Handle(ctx, own)
}

// WithAttrs implements slog.Handler.
func (d *distinct) WithAttrs(attrs []slog.Attr) slog.Handler {
	attrs, taken := rename(attrs, d.taken)
	return &distinct{d.Handler.WithAttrs(attrs), taken}
}

// WithGroup implements slog.Handler. Keys in a group cannot clash with others.
func (d *distinct) WithGroup(name string) slog.Handler {
	return &distinct{d.Handler.WithGroup(name), nil}
}

// rename renames fields whose keys are already used. It also returns all used keys.
func rename(attrs []slog.Attr, taken []string) ([]slog.Attr, []string) {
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
