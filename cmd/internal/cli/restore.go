package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/offline"
	"github.com/raftkv/raftkv/cluster/sys/tempfile"
	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/importer"
	"github.com/raftkv/raftkv/cmd/internal/pitr"
	"github.com/raftkv/raftkv/cmd/internal/progress"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/backup"
	"github.com/raftkv/raftkv/server/memory/gctune"
	"github.com/raftkv/raftkv/server/users"
)

const usersWithheldReason = "the old cluster had users, but the user who made this backup was not allowed to list them"

// restorer holds the state of raftkv restore.
type restorer struct {
	cfg  *config.Restore
	env  environment
	load importer.Load
	name string // file name for messages
	in   io.Reader
	size int64
	// fromArchive is set if in comes from package pitr, which describes the origin itself.
	fromArchive bool
	oldUsers    bool            // see pitr.State
	branches    []system.Branch // see pitr.State
	trial       bool            // a dry run for a new cluster that has no directory
	scratch     *fsm.Tiering    // holds the restored values that do not fit into memory

	mu     sync.Mutex
	origin backup.Origin  // guarded by mu
	extras rdbfile.Extras // guarded by mu
	err    error          // first error from reading or applying extras; guarded by mu
}

// runRestore loads an RDB file, or a state from the archive, into a new or running cluster.
func runRestore(args []string, env environment) error {
	cfg, done, err := config.ParseRestore(args, env.stdout)
	if err != nil || done {
		return err
	}
	if cfg.Keys, err = cfg.LoadKeys(); err != nil {
		return err
	}
	ctx, stop := signalContext()
	defer stop()
	context.AfterFunc(ctx, stop) // let a second signal kill the process if a read is blocked
	if cfg.List {
		return adviseOnKey(pitr.List(ctx, cfg, env.stdout, env.stderr))
	}
	if cfg.NodeID != "" && !cfg.DryRun {
		defer keepOwner(cfg.DataDir, env)()
	}
	return adviseOnKey(newRestorer(cfg, env).run(ctx))
}

func newRestorer(cfg *config.Restore, env environment) *restorer {
	r := &restorer{cfg: cfg, env: env}
	r.load = importer.Load{
		Out: env.stdout, Replace: cfg.Replace, Flush: cfg.Flush, DryRun: cfg.DryRun, DB: client.AllDatabases, Prefix: cfg.Prefix, NoKeys: cfg.NoKeys, OnAux: r.aux,
		Force:        cfg.Force,
		KeepExisting: cfg.KeepExisting, Keys: cfg.Keys,
	}
	if cfg.DB != nil {
		r.load.DB = *cfg.DB
	}
	return r
}

func (r *restorer) run(ctx context.Context) error {
	if r.cfg.NodeID != "" { // before a replay, which may take long
		if err := offline.CheckRestore(r.cfg.DataDir, r.cfg.NodeID, usersFile); err != nil {
			return err
		}
		if !r.cfg.DryRun {
			r.load.ScratchDir = offline.NearestExisting(r.cfg.DataDir)
		}
	}
	r.scratch = newScratch(r.load.ScratchDir, r.env)
	in, err := r.open(ctx)
	if err != nil {
		return err
	}
	defer in.Close()
	switch r.in = in; {
	case r.cfg.NodeID == "" && !r.trial:
		return r.intoCluster(ctx)
	case r.cfg.DryRun:
		return r.tryNewCluster(ctx)
	}
	return r.intoDirectory(ctx)
}

// tryNewCluster is the dry run of intoDirectory.
func (r *restorer) tryNewCluster(ctx context.Context) error {
	m, err := fsm.Bootstrap("trial", system.Member{ID: "trial"})
	if err != nil {
		return err
	}
	if !r.trial { // raftkv verify must not need memory for a second copy
		m.SetScratch(r.scratch)
		r.load.Scratch = m
	}
	if err = r.loadInto(ctx, m); err == nil && !r.trial {
		err = offline.CheckRestoredState(r.cfg.DataDir, tempfile.Dir(""), m)
	}
	if err == nil {
		r.printOrigin()
	}
	return err
}

func (r *restorer) open(ctx context.Context) (io.ReadCloser, error) {
	if r.name = r.cfg.File; pitr.IsArchive(ctx, r.cfg) {
		state, err := pitr.Open(ctx, r.cfg, pitr.Options{Out: r.env.stdout, Warnings: r.env.stderr, Scratch: r.scratch})
		if err != nil {
			return nil, err
		}
		r.fromArchive, r.origin.LocalLogin, r.oldUsers, r.branches = true, state.LocalLogin, state.OldUsers, state.Branches
		return state, nil
	}
	if r.name == "-" {
		if r.name = "standard input"; progress.IsTerminal(os.Stdin) {
			return nil, config.Usagef("refusing to read a backup from a terminal: specify a file or redirect the input")
		}
		return os.Stdin, nil
	}
	location, name, err := storeFor(r.cfg.File, r.cfg.S3)
	if err != nil {
		return nil, err
	}
	in, size, err := location.Open(ctx, name)
	r.size = size
	return in, err
}

func (r *restorer) aux(name, value string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.origin.AddField(name, value)
	r.err = cmp.Or(r.err, r.extras.ParseAux(name, value))
}

func (r *restorer) printf(format string, args ...any) {
	fmt.Fprintf(r.env.stdout, format+"\n", args...)
}

func (r *restorer) printOrigin() {
	if r.origin.Group != "" {
		fmt.Fprintf(r.env.stderr, "Warning: these are only the keys of group %.32q, which is one of several in its cluster.\n", r.origin.Group)
	}
	if r.origin.Cluster != "" && !r.fromArchive {
		r.printf("The backup is from cluster %s, as of index %d, %s.", r.origin.Cluster, r.origin.Index, r.origin.Time.Format(time.RFC3339))
	}
}

// intoCluster restores into a running cluster, or performs a dry run.
func (r *restorer) intoCluster(ctx context.Context) error {
	if r.cfg.Node != "" {
		node, err := nodeAddress(config.Remote{Node: r.cfg.Node, ClientTLS: r.cfg.ClientTLS, ConfigFile: r.cfg.ConfigFile}, r.env)
		if err != nil {
			return err
		}
		r.load.To, r.load.Spare = importer.NewCluster(node), gctune.Spare(os.DirFS("/"))
	}
	err := r.load.RDB(ctx, r.name, r.in, r.size)
	if err != nil && !errors.Is(err, importer.ErrIncomplete) {
		return err
	}
	r.printOrigin()
	if n, m := len(r.extras.Users), len(r.extras.Settings); n+m > 0 {
		r.printf("Its users (%d) and settings (%d) are restored only into a new cluster; a running cluster keeps its own.", n, m)
	}
	return err
}

func (r *restorer) intoDirectory(ctx context.Context) error {
	dir, err := offline.OpenRestore(r.cfg.DataDir, r.cfg.NodeID, usersFile, offline.StoreFormat{Log: logstore.Kind(r.cfg.LogStore), Keys: r.cfg.Keys})
	if err != nil {
		return err
	}
	defer dir.Close()
	m, err := fsm.Bootstrap(dir.ClusterID(), dir.Member())
	if err != nil {
		return err
	}
	m.SetScratch(r.scratch)
	var loaded string // printed only once the keys are stored
	r.load.OnLoaded = func(line string) { loaded = line }
	if err = r.loadInto(ctx, m); err == nil {
		err = r.writeUsers(m)
	}
	if ctx.Err() != nil {
		err = errors.New("interrupted")
	}
	if err == nil {
		m.SetTimeline(r.timeline(dir.ClusterID()))
		err = dir.Apply(m)
	}
	if err != nil {
		return fmt.Errorf("%w; nothing was restored", err)
	}
	r.printf("%s", loaded)
	r.printOrigin()
	r.printf("%s is now the only node of the new cluster %s. Users from the file: %d, settings: %d.", r.cfg.NodeID, dir.ClusterID(), len(r.extras.Users), len(r.extras.Settings))
	r.printf("Start it with --node-id %s --data-dir %s. Then join the other nodes, each with an empty data directory.", r.cfg.NodeID, r.cfg.DataDir)
	fmt.Fprint(r.env.stdout, adviseTiering(m.Bytes(), r.env.memory.limit))
	if r.cfg.Keys != nil {
		r.printf("Its data is encrypted with key %s, so it also needs --encryption-key-file.", r.cfg.Keys.Primary())
	}
	if r.cfg.NoKeys {
		r.printf("It has no keys yet. Add the other groups, and then restore again with --node HOST:PORT --replace.")
	}
	if !r.hasDefaultUser() {
		r.printf("It has no password unless you start it with --requirepass or --aclfile.")
	}
	return nil
}

// timeline returns the timeline of the new cluster. One group's keys do not continue any cluster's history.
func (r *restorer) timeline(cluster string) system.Timeline {
	b := system.Branch{Cluster: cluster, Time: time.Now().UnixMilli(), Cause: system.CauseRestore, Node: r.cfg.NodeID}
	if r.origin.Group != "" || r.origin.Cluster == "" {
		return system.Timeline{}.Branch(b)
	}
	// The file's time is untrusted, and must not move the branch into the future.
	b.Parent, b.Index, b.Kept = r.origin.Cluster, r.origin.Index, min(max(r.origin.Time.UnixMilli(), 0), b.Time-1)
	return system.Timeline{Branches: r.branches}.Branch(b)
}

// feed calls read, which runs r.load, with the empty state machine m as the destination.
func (r *restorer) feed(m *fsm.Machine, read func() error) error {
	apply := importer.NewLocal(m)
	inherit := sync.OnceFunc(func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.err = cmp.Or(r.err, m.Inherit(r.extras, time.Now().UnixMicro()))
	})
	defer inherit()       // a trial does not call it
	r.load.Replace = true // m is empty, so skip the existence checks
	r.load.To = importer.Local(func(args [][]byte) []byte {
		if sub := string(args[1]); sub != "LIST" && sub != "OPEN" { // all auxiliary fields have been read by the first call after OPEN
			inherit()
		}
		return apply(args)
	})
	return read()
}

// loadInto loads the file into the empty state machine m.
func (r *restorer) loadInto(ctx context.Context, m *fsm.Machine) error {
	err := r.feed(m, func() error { return r.load.RDB(ctx, r.name, r.in, r.size) })
	if errors.Is(err, importer.ErrIncomplete) {
		if !r.cfg.AllowLoss {
			return fmt.Errorf("%w (--allow-loss restores the rest)", err)
		}
		fmt.Fprintf(r.env.stderr, "Warning: %v.\n", err)
		err = nil
	}
	if err != nil {
		return err
	}
	if r.err != nil {
		return fmt.Errorf("%s: %w (a newer raftkv may have written it)", r.name, r.err)
	}
	if r.trial {
		return nil
	}
	return cmp.Or(r.checkAccess(), r.checkMaxMemory(m))
}

func (r *restorer) hasDefaultUser() bool {
	return slices.ContainsFunc(r.extras.Users, func(u system.User) bool { return u.Name == users.Default })
}

// checkAccess requires confirmation if the new cluster admits clients that the old one did not.
func (r *restorer) checkAccess() error {
	var reason, effect, advice string
	switch effect = "would not require authentication"; {
	case r.extras.UsersWithheld:
		reason, advice = usersWithheldReason, "The new cluster has no users: set a password"
	case r.origin.LocalLogin && !r.hasDefaultUser():
		reason = "the old cluster's logins came from --requirepass, --aclfile or its configuration file, which backups do not contain"
		advice = "Start every new node with the same settings"
	case r.oldUsers:
		reason, effect = "users were changed or deleted after the restored moment", "would accept their old passwords and permissions"
		advice = "Review ACL LIST before you admit clients"
	default:
		return nil
	}
	if !r.cfg.Accepts("weaker-access") {
		return fmt.Errorf("%s, so the new cluster %s (confirm with --accept weaker-access)", reason, effect)
	}
	fmt.Fprintf(r.env.stderr, "Warning: %s. %s.\n", reason, advice)
	return nil
}

// checkMaxMemory refuses data that the new node would evict at once, as when one node gets the keys of several
// groups. A full cache may be slightly above its limit.
func (r *restorer) checkMaxMemory(m *fsm.Machine) error {
	size, limit := m.Bytes(), m.Setting(system.MaxMemory)
	if limit == 0 || size-limit <= limit/10 {
		return nil
	}
	text := fmt.Sprintf("the keys use %s, but the restored maxmemory is %s", progress.Size(size), progress.Size(limit))
	if system.Policies[m.Setting(system.MaxMemoryPolicy)] != system.NoEviction && !r.cfg.Force && !r.cfg.AllowLoss {
		return fmt.Errorf("%s, so the node would evict keys: restore with --no-keys, raise maxmemory or add groups, and then restore with --node; or use --force", text)
	}
	fmt.Fprintf(r.env.stderr, "Warning: %s. The node will evict keys or refuse writes.\n", text)
	return nil
}

// writeUsers writes the users file, so that the node enforces authentication while it loads its
// data.
func (r *restorer) writeUsers(m *fsm.Machine) error {
	var have *system.Users
	if m.OnUsers(func(u *system.Users) { have = u }); have == nil {
		return nil
	}
	return users.Write(filepath.Join(r.cfg.DataDir, usersFile), r.cfg.Keys, have)
}
