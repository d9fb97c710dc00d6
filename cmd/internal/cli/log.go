package cli

import (
	"github.com/raftkv/raftkv/cluster/describe"
	"github.com/raftkv/raftkv/cluster/offline"
	"github.com/raftkv/raftkv/cmd/internal/config"
)

// runLog lists the log entries of a stopped node.
func runLog(args []string, env environment) error {
	cfg, done, err := config.ParseLog(args, env.stdout)
	if err != nil || done {
		return err
	}
	o := offline.ListOptions{From: cfg.From, To: cfg.To}
	switch {
	case cfg.Secrets:
		o.Detail = describe.Secrets
	case cfg.Values:
		o.Detail = describe.Values
	}
	return offline.List(env.stdout, cfg.DataDir, o)
}
