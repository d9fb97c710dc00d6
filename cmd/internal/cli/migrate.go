package cli

import (
	"fmt"

	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/offline"
	"github.com/raftkv/raftkv/cmd/internal/config"
)

// runMigrate converts a stopped node's log to another storage format.
func runMigrate(args []string, env environment) error {
	cfg, done, err := config.ParseMigrate(args, env.stdout)
	if err != nil || done {
		return err
	}
	keys, err := cfg.LoadKeys()
	if err != nil {
		return err
	}
	defer keepOwner(cfg.DataDir, env)()
	m, err := offline.Migrate(cfg.DataDir, logstore.Kind(cfg.LogStore), keys)
	if err != nil {
		return err
	}
	if m.From == m.To {
		_, err = fmt.Fprintf(env.stdout, "The log in %s is already in the format %q.\n", cfg.DataDir, m.To)
		return err
	}
	_, err = fmt.Fprintf(env.stdout, "The log in %s now has the format %q instead of %q, with %d entries. Start the node without --log-store, or with --log-store %s.\n",
		cfg.DataDir, m.To, m.From, m.Entries, m.To)
	return err
}
