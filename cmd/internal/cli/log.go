package cli

import (
	"cmp"

	"github.com/raftkv/raftkv/cluster/describe"
	"github.com/raftkv/raftkv/cluster/offline"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/pitr"
)

// runLog lists the log entries of a stopped node or an archive.
func runLog(args []string, env environment) error {
	cfg, done, err := config.ParseLog(args, env.stdout)
	if err != nil || done {
		return err
	}
	keys, err := cfg.LoadKeys()
	if err != nil {
		return err
	}
	o := offline.ListOptions{From: cfg.From, To: cfg.To, Keys: keys}
	switch {
	case cfg.Secrets:
		o.Detail = describe.Secrets
	case cfg.Values:
		o.Detail = describe.Values
	}
	if cfg.Archive == "" {
		return offline.List(env.stdout, cfg.DataDir, o)
	}
	ctx, stop := signalContext()
	defer stop()
	c, err := pitr.Log(ctx, cfg, keys)
	if err != nil {
		return adviseOnKey(err)
	}
	return offline.ListEntries(env.stdout, o.Detail, func(add func(index, term uint64, data []byte) error) (incomplete error) {
		for e, err := range c.Entries(ctx, cfg.From, cfg.To) {
			if err != nil && ctx.Err() == nil {
				incomplete = cmp.Or(incomplete, err)
			} else if err := ctx.Err(); err != nil {
				return err
			} else if err := add(e.Index, e.Term, e.Data); err != nil {
				return err
			}
		}
		return adviseOnKey(incomplete)
	})
}
