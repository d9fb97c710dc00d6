package cli

import (
	"context"
	"fmt"
	"os"
	"regexp"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/importer"
	"github.com/raftkv/raftkv/cmd/internal/importer/precheck"
	"github.com/raftkv/raftkv/cmd/internal/redisfiles"
	"github.com/raftkv/raftkv/server/memory/gctune"
)

var hostPortPattern = regexp.MustCompile(`^[^/@]+:[0-9]{1,5}$`)

func runImport(args []string, env environment) error {
	cfg, done, err := config.ParseImport(args, env.stdout)
	if err != nil || done {
		return err
	}
	node, err := nodeAddress(cfg.Remote, env)
	if err != nil {
		return err
	}
	ctx, cancel := signalContext()
	defer cancel()
	to := importer.NewCluster(node)
	switch {
	case cfg.Abort:
		return importer.Abort(ctx, to, env.stdout)
	case cfg.Live():
		return importLive(ctx, cfg, to, env)
	}
	keys, err := cfg.LoadKeys()
	if err != nil {
		return err
	}
	load := &importer.Load{
		To: to, Out: env.stdout, Replace: cfg.Replace, Flush: cfg.Flush, DryRun: cfg.DryRun, DB: client.AllDatabases, Prefix: cfg.Prefix, Force: cfg.Force,
		KeepExisting: cfg.KeepExisting, Keys: keys, Spare: gctune.Spare(os.DirFS("/")),
	}
	if cfg.DryRun && cfg.Node == "" && cfg.ConfigFile == "" {
		load.To = nil
	}
	if cfg.DB != nil {
		load.DB = *cfg.DB
	}
	if cfg.Source == "-" {
		return adviseOnKey(load.RDB(ctx, "standard input", os.Stdin, 0))
	}
	if _, err := os.Stat(cfg.Source); err != nil && hostPortPattern.MatchString(cfg.Source) {
		return config.Usagef("there is no file %s: to import from a running server, write redis://%[1]s", cfg.Source)
	}
	if err := redisfiles.CheckEncryptedAOF(cfg.Source); err != nil {
		return err
	}
	return adviseOnKey(load.Path(ctx, cfg.Source))
}

func importLive(ctx context.Context, cfg *config.Import, to *importer.Cluster, env environment) error {
	source, err := client.Parse(cfg.Source)
	if err != nil {
		return config.Usagef("invalid source: %v", err)
	}
	if source.DB > 0 {
		return config.Usagef("the source URL selects a database, but a live import copies all databases; --db works only with RDB files")
	}
	if source, err = withCredentials(source, cfg.SourceTLS(), "SOURCE_REDISCLI_AUTH", env); err != nil {
		return err
	}
	if cfg.RollBack {
		return importer.RollBack(ctx, source, env.stdout)
	}
	if cfg.Check {
		var known precheck.Destination
		if cfg.Node != "" || cfg.ConfigFile != "" {
			if known.Groups, err = to.Groups(ctx); err == nil {
				known.Databases, err = to.Databases(ctx)
			}
			if err != nil { // the check needs no cluster
				fmt.Fprintf(env.stdout, "Checking without the destination: %s.\n", client.Printable(err.Error()))
			}
		}
		blocking, err := precheck.Run(ctx, source, known, env.stdout)
		if err == nil && blocking > 0 {
			err = fmt.Errorf("migration blockers found: %d", blocking)
		}
		return err
	}
	live := &importer.Live{
		Source: source, To: to, Out: env.stdout, Flush: cfg.Flush, Scan: cfg.Scan,
		CutOver: cfg.CutOver, AllowLoss: cfg.AllowLoss, WritersStopped: cfg.WritersStopped,
	}
	return live.Run(ctx)
}
