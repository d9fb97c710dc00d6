package cli

import (
	"fmt"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/pitr"
	"github.com/raftkv/raftkv/server/backup/agefile"
)

// runVerify checks every file of an archive, and runs trial restores.
func runVerify(args []string, env environment) error {
	cfg, done, err := config.ParseVerify(args, env.stdout)
	if err != nil || done {
		return err
	}
	keys, err := cfg.LoadKeys()
	if err != nil {
		return err
	}
	ctx, stop := signalContext()
	defer stop()
	env.memory.settle()
	trial := &config.Restore{File: cfg.File, Cluster: cfg.Cluster, S3: cfg.S3, Keys: keys, DryRun: true}
	trials, problems := []*config.Restore{trial}, 0
	if pitr.IsArchive(ctx, trial) {
		selected := *trial
		if selected.Cluster, problems, err = pitr.Verify(ctx, trial, time.Duration(cfg.MaxAge), env.stdout); err != nil {
			return adviseOnKey(err)
		}
		newest, err := pitr.NewestBackup(ctx, &selected)
		if err != nil {
			return err
		}
		if newest != "" {
			trials = append(trials, &config.Restore{File: newest, S3: cfg.S3, Keys: keys, DryRun: true})
		}
	}
	for _, trial := range trials {
		fmt.Fprintf(env.stdout, "\nTrial restore of %s\n", client.Printable(trial.File))
		r := newRestorer(trial, env)
		r.trial = true
		if err := r.run(ctx); agefile.IsMissingKey(err) { // it says nothing about the file
			return adviseOnKey(err)
		} else if err != nil {
			fmt.Fprintf(env.stdout, "Failed: %s\n", client.Printable(err.Error()))
			problems++
		}
	}
	if problems > 0 {
		return fmt.Errorf("%s failed verification; problems found: %d", cfg.File, problems)
	}
	fmt.Fprintln(env.stdout, "\nVerified.")
	return nil
}
