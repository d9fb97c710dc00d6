package cli

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/raftkv/raftkv/cluster"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/redisconf"
	"github.com/raftkv/raftkv/cmd/internal/service"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server"
	"github.com/raftkv/raftkv/server/export"
	"github.com/raftkv/raftkv/server/settings"
)

// runConfig checks a node's configuration and prints the effective settings.
func runConfig(args []string, env environment) error {
	if len(args) > 0 && config.IsYAMLName(args[0]) {
		args = append([]string{"--config"}, args...)
	}
	in, style, err := styledInvocation(args, env)
	if err != nil {
		return err
	}
	cfg, all, done, err := config.Explain(in)
	if err != nil || done {
		return err
	}
	if err := checkNode(cfg); err != nil {
		return err
	}
	if err := style.check(cfg); err != nil {
		return err
	}
	if err := new(certStores).open(cfg, slog.New(slog.DiscardHandler)); err != nil {
		return err
	}
	keys, err := cfg.LoadKeys()
	if err != nil {
		return err
	}
	for _, warning := range cfg.Warnings {
		fmt.Fprintln(env.stderr, "warning: "+client.Printable(warning))
	}
	table := tabwriter.NewWriter(env.stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "SETTING\tVALUE\tSOURCE")
	for _, e := range all {
		fmt.Fprintf(table, "%s\t%s\t%s\n", e.Name, cell(e.Value), cell(e.Source))
	}
	if err := table.Flush(); err != nil {
		return err
	}
	return printInForce(cfg, keys, env)
}

// printInForce prints the cluster-wide values that the node has last seen, if it has ever run.
func printInForce(cfg *config.Config, keys *keyring.Keyring, env environment) error {
	trial := server.New(server.Options{RequirePass: string(cfg.RequirePass), Logger: slog.New(slog.DiscardHandler)}, nil, fsm.New())
	if err := trial.Configure(startupOf(cfg)); err != nil {
		return err
	}
	list, err := trial.PreviewEdits(directoryOf(cfg, keys))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		fmt.Fprintln(env.stderr, "warning: cannot show the values in force: "+client.Printable(err.Error()))
	}
	if len(list) == 0 {
		return nil
	}
	table := tabwriter.NewWriter(env.stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\nCLUSTER SETTING\tIN FORCE\tFROM")
	for _, s := range list {
		switch {
		case s.Pending:
			s.Reason += "; edited, so the next start changes it"
		case s.Overridden:
			s.Reason += "; the configured value is older"
		}
		fmt.Fprintf(table, "%s\t%s\t%s\n", cell(s.Name), client.Printable(s.InForce), client.Printable(s.Reason))
		if len(s.DiffersOn) > 0 && !s.Pending {
			fmt.Fprintln(env.stderr, client.Printable(fmt.Sprintf("warning: %s is configured differently on %s", s.Name, strings.Join(s.DiffersOn, ", "))))
		}
	}
	return table.Flush()
}

// directoryOf describes the data directory of a node that has not started yet.
func directoryOf(cfg *config.Config, keys *keyring.Keyring) server.Directory {
	dir := absPath(cfg.DataDir)
	id, err := datadir.ReadIdentity(filepath.Join(dir, datadir.IdentityFile)) // opening the directory reports any damage
	return server.Directory{
		File: filepath.Join(dir, datadir.ConfigFile), Keys: keys,
		Initialized: err == nil && id.State != datadir.Uninitialized, Joiner: id.State == datadir.Joiner,
	}
}

// earlierStarts returns the nonces of the data directory's latest starts, or nil. The node reports any error when it
// opens the directory.
func earlierStarts(cfg *config.Config) []uint64 {
	if _, err := os.Stat(filepath.Join(cfg.DataDir, datadir.StartsFileName)); err != nil {
		return nil
	}
	dir, err := datadir.Open(cfg.DataDir, cfg.NodeID)
	if err != nil {
		return nil
	}
	defer dir.Close()
	file, starts, _ := dir.OpenStarts()
	file.Close()
	return starts.Words
}

// cell quotes text if it is empty or would not be shown faithfully.
func cell(text string) string {
	if quoted := strconv.Quote(text); text == "" || quoted[1:len(quoted)-1] != text || strings.TrimSpace(text) != text {
		return quoted
	}
	return text
}

func invocation(args []string, env environment) config.Invocation {
	return config.Invocation{Binary: os.Args[0], Args: args, Environ: env.environ, Stdin: os.Stdin, Stdout: env.stdout}
}

// startsLikeRedis reports whether a first argument that is not a subcommand is redis-server or a
// configuration file, rather than a misspelled subcommand.
func startsLikeRedis(first string) bool {
	info, err := os.Stat(first)
	return redisconf.IsServerName(first) || redisconf.IsServerName(os.Args[0]) || strings.ContainsAny(first, "./") || err == nil && !info.IsDir()
}

// asksRedisVersion reports whether the command line is redis-server --version.
func asksRedisVersion(args []string) bool {
	line := append([]string{os.Args[0]}, args...)
	return len(line) >= 2 && len(line) <= 3 && redisconf.IsServerName(line[len(line)-2]) &&
		(line[len(line)-1] == "--version" || line[len(line)-1] == "-v")
}

// newSettings returns the values with which a node starts. It validates those that package config cannot.
func newSettings(cfg *config.Config) (*settings.Settings, error) {
	s, err := cfg.NewSettings()
	if err != nil {
		return nil, err
	}
	if _, ok := fsm.ParseClasses(s.Notify); !ok {
		return nil, cfg.Invalid(system.NotifyKeyspaceEvents, fmt.Errorf("invalid value %q: the allowed letters are %s", s.Notify, fsm.ClassLetters))
	}
	target, err := export.CheckTarget(*s.ExportTarget.Load())
	if err != nil {
		return nil, cfg.Invalid("export-target", err)
	}
	s.ExportTarget.Store(&target)
	s.MaxCommand.Whole, s.MaxCommand.Chunked = cluster.MaxCommand, cluster.MaxLarge
	return s, nil
}

// checkNode validates what package config cannot.
func checkNode(cfg *config.Config) error {
	if _, err := newSettings(cfg); err != nil {
		return err
	}
	if st := startupOf(cfg); len(st.Renames)+len(st.Users)+len(st.FileUsers)+len(st.Settings) > 0 {
		// Use a throwaway server, so that an error is found before the disk is touched.
		if err := server.New(server.Options{}, nil, fsm.New()).Configure(st); err != nil {
			return config.Usagef("%v", err)
		}
	}
	return nil
}

// startupOf returns the directives that the server interprets.
func startupOf(cfg *config.Config) server.Startup {
	st := server.Startup{Reported: cfg.Redis.Reported, Ignored: cfg.Redis.Changed}
	for _, d := range cfg.Redis.Renames {
		st.Renames = append(st.Renames, server.Directive{Name: d.Args[0], Args: d.Args[1:], Source: d.Source()})
	}
	for _, d := range cfg.Redis.Users {
		list := &st.Users
		if cfg.ACLFile != "" && d.File == cfg.ACLFile {
			list = &st.FileUsers
		}
		*list = append(*list, server.Directive{Name: d.Args[0], Args: d.Args[1:], Source: d.Source()})
	}
	st.ACLFile, st.ReadACLFile = cfg.ACLFile, func() (users []server.Directive, err error) {
		lines, err := cfg.ReadACLFile()
		for _, d := range lines {
			users = append(users, server.Directive{Name: d.Args[0], Args: d.Args[1:], Source: d.Source()})
		}
		return users, err
	}
	for _, d := range cfg.Redis.Tunables {
		st.Settings = append(st.Settings, server.Directive{Name: d.Name, Args: d.Args, Source: d.Source()})
	}
	for _, d := range settings.InScope(settings.Cluster) {
		value, hasValue := cfg.Values[d.Name]
		if source, given := cfg.Sources[d.Name]; given && d.HasNodeValue() {
			st.Fallbacks = append(st.Fallbacks, server.Directive{Name: d.Name, Args: []string{value}, Source: source})
		} else if hasValue && !d.HasNodeValue() {
			st.Settings = append(st.Settings, server.Directive{Name: d.Name, Args: []string{value}, Source: "--" + d.FlagName()})
		}
	}
	return st
}

// logOutput returns the destination of the node's log.
func logOutput(cfg *config.Config, env environment, opened *service.LogFile) (io.Writer, error) {
	switch {
	case opened != nil:
		return opened, nil
	case cfg.LogFile != "":
		file, err := service.OpenLog(cfg.LogFile)
		if err != nil {
			return nil, fmt.Errorf("logfile: %w", err)
		}
		return file, nil
	case cfg.Redis.AsServer:
		return env.stdout, nil
	}
	return env.stderr, nil
}

// logUnusedDirectives names the directives that have no effect. An inert setting that differs from
// its default is logged separately, with the reason.
func (p *process) logUnusedDirectives() {
	names := slices.Clone(p.cfg.Redis.Unused)
	for _, inert := range settings.InScope(settings.Inert) {
		if value, given := p.cfg.Ignored[inert.Name]; given && value == inert.Default && !p.cfg.Redis.HasEffect(inert.Name) {
			names = append(names, inert.Name)
		}
	}
	if slices.Sort(names); len(names) > 0 {
		p.log.Info("these Redis settings have no effect", "settings", strings.Join(names, " "))
	}
}

// writePIDFile writes the PID file, if one is configured. As in Redis, a failure is not fatal.
func (p *process) writePIDFile() {
	if p.cfg.PIDFile == "" {
		return
	}
	var err error
	if p.removePID, err = service.WritePID(p.cfg.PIDFile); err != nil {
		p.log.Warn("cannot write the PID file", "error", err)
	}
}

func (p *process) removePIDFile() {
	if p.removePID != nil {
		p.removePID()
	}
}
