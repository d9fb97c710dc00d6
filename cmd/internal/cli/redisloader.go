package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/offline"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/importer"
	"github.com/raftkv/raftkv/cmd/internal/progress"
	"github.com/raftkv/raftkv/cmd/internal/redisfiles"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server"
	"github.com/raftkv/raftkv/server/backup/agefile"
	"github.com/raftkv/raftkv/server/memory/gctune"
	"github.com/raftkv/raftkv/server/settings"
)

// redisLoader decides, before a node opens its data directory, whether the node's data or Redis's files
// count, and loads the files if they do. See redisfiles/DESIGN.md.
type redisLoader struct {
	cfg        *config.Config
	settings   *settings.Settings
	log        *slog.Logger
	keys       *keyring.Keyring
	limit      gctune.Limit
	newScratch func(dataDir string) *fsm.Tiering
	files      *redisfiles.Set
	former     rdbfile.Extras // of the data directory that is being replaced, if any
}

// run changes nothing if it fails.
func (l *redisLoader) run(ctx context.Context) error {
	id, err := l.identity()
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	layout := l.cfg.Redis.Files
	layout.Dir = absPath(layout.Dir)
	if l.files, err = redisfiles.Open(layout, l.cfg.DataDir, id.Cluster); err != nil {
		return fmt.Errorf("cannot read Redis's files: %w", err)
	}
	data, token := l.files.Data(), l.files.Token()
	isNew, alone := id.NodeID == "" || id.State == datadir.Uninitialized, len(l.cfg.Join) == 0 && l.cfg.Group == ""
	if !isNew {
		if err := l.finishReplace(); err != nil { // complete a replacement that a crash has interrupted
			return err
		}
	}
	switch {
	case isNew && alone && data.Path == "":
		return nil
	case isNew && alone && id.NodeID != "" && len(l.files.Changed()) == 0 && isBlank(data, l.keys):
		// This node saved the file before its first write, so there is nothing to load.
		return nil
	case isNew && alone && data.Stale && l.cfg.KeepData != "redis:"+token:
		return fmt.Errorf("%s may lack the latest writes, because the node that wrote it did not stop cleanly or had peers, and %s holds no data: "+
			"bring back that node's data directory, or load the file as it is with --keep-data redis:%s", data.Path, l.cfg.DataDir, token)
	case isNew && alone:
		if err := l.load(ctx, data); err != nil {
			return err
		}
		return l.finishReplace()
	case len(l.files.Changed()) == 0:
		return nil
	case l.cfg.KeepData == "node:"+token:
		_, err := l.files.Decide(id.Cluster, redisfiles.Data{}, "")
		return err
	case l.cfg.KeepData == "redis:"+token && alone && data.Path != "":
		if err := l.replace(ctx, data); err != nil {
			return err
		}
		return l.finishReplace()
	}
	return l.conflict(data, alone)
}

func (l *redisLoader) identity() (datadir.Identity, error) {
	return datadir.ReadIdentity(filepath.Join(l.cfg.DataDir, datadir.IdentityFile))
}

// conflict names both choices.
func (l *redisLoader) conflict(data redisfiles.Data, alone bool) error {
	token, behind, condition := l.files.Token(), "", ""
	if l.files.Behind() {
		behind = "; the node had not left these files current, so each side may have writes that the other lacks"
	}
	if !alone {
		condition = "without --join or --group, and "
	}
	return fmt.Errorf("another server has written %s, and this node does not have that data%s. Choose one; the other is kept under a new name. "+
		"To load %s into a new cluster of one node with this node's users and settings, start once %swith --keep-data redis:%s. To continue with the data in %s, start once with --keep-data node:%[5]s",
		strings.Join(l.files.Changed(), ", "), behind, cmp.Or(data.Path, l.files.Dir), condition, token, l.cfg.DataDir)
}

// removeIfUnused removes a data directory that has only its lock file.
func removeIfUnused(dir string) {
	if entries, err := os.ReadDir(dir); err == nil && len(entries) == 1 && entries[0].Name() == datadir.LockFile {
		_ = os.Remove(filepath.Join(dir, datadir.LockFile)) // a leftover still counts as empty
	}
	_ = os.Remove(dir) // fails unless it is empty
}

// load initializes the data directory from data.
func (l *redisLoader) load(ctx context.Context, data redisfiles.Data) error {
	l.log.Info("loading Redis's data", "from", data.Path)
	if l.files.AppendOnly && l.files.AOF() == "" {
		l.log.Warn("appendonly is yes, but there is no append-only file: loading the RDB file, which Redis would ignore")
	}
	// Warn before the load, because the load may run out of memory.
	for _, d := range settings.InScope(settings.Inert) {
		if warning := d.MemoryWarning(l.cfg.Ignored[d.Name]); warning != "" {
			l.log.Warn(warning)
		}
	}
	_, statErr := os.Lstat(l.cfg.DataDir)
	start := time.Now()
	keys, err := l.restore(ctx, data)
	if err != nil {
		if statErr != nil {
			removeIfUnused(l.cfg.DataDir)
		}
		return fmt.Errorf("cannot take over Redis's data, and nothing was changed: %w", err)
	}
	debug.FreeOSMemory() // the node loads its own copy
	l.log.Info("loaded Redis's data and verified it", "from", data.Path, "keys", keys, "took", time.Since(start).Round(time.Millisecond))
	return nil
}

func (l *redisLoader) restore(ctx context.Context, data redisfiles.Data) (keys int, err error) {
	dir, err := offline.OpenRestore(l.cfg.DataDir, l.cfg.NodeID, usersFile, offline.StoreFormat{Log: logstore.Kind(l.cfg.LogStore), Keys: l.keys})
	if err != nil {
		return 0, err
	}
	defer dir.Close()
	m, err := fsm.Bootstrap(dir.ClusterID(), dir.Member())
	if err != nil {
		return 0, err
	}
	r := newRestorer(&config.Restore{DataDir: l.cfg.DataDir, Keys: l.keys}, environment{stdout: logWriter{l.log}})
	m.SetScratch(l.newScratch(l.cfg.DataDir))
	r.load.ScratchDir = l.cfg.DataDir
	if former := l.replacedDir(); former != "" {
		// Check the keys first, because readFormer would mistake a wrong encryption key for damage.
		if err := datadir.CheckKeys(former, l.keys); err != nil {
			return 0, err
		}
		l.former = l.readFormer(former)
	}
	writer, err := l.read(ctx, r, m, data)
	if ctx.Err() != nil {
		return 0, errors.New("interrupted")
	}
	if err != nil {
		return 0, err
	}
	if err := cmp.Or(l.checkMaxMemory(m), l.checkMemoryLimit(m), r.writeUsers(m)); err != nil {
		return 0, err
	}
	undo, err := l.files.Decide(dir.ClusterID(), data, writer)
	if err != nil {
		return 0, err
	}
	if err := dir.Apply(m); err != nil {
		if id, _ := l.identity(); id.Cluster != dir.ClusterID() { // a rename may take effect despite an error
			undo()
		}
		return 0, err
	}
	for _, db := range m.Stats().Databases {
		keys += db.Keys
	}
	return keys, nil
}

// read loads data into m, and returns the server that wrote it, as in redisfiles.Set.Server.
func (l *redisLoader) read(ctx context.Context, r *restorer, m *fsm.Machine, data redisfiles.Data) (writer string, err error) {
	trial := server.New(server.Options{}, nil, fsm.New())
	if err := trial.Configure(startupOf(l.cfg)); err != nil {
		return "", err
	}
	// The settings decide the encodings. As after a restart, the cluster's values override the configured ones.
	r.extras.Settings = slices.DeleteFunc(slices.Clone(trial.InitialSettings()), func(v system.Value) bool { _, ok := l.formerSetting(v.Name); return ok })
	// Redis's commands may mix slots.
	r.extras.Settings = slices.DeleteFunc(append(r.extras.Settings, l.former.Settings...), func(v system.Value) bool { return v.Name == system.CrossSlot })
	// Turn on cold-values for the load. Without it, a transaction would load a whole stream into memory.
	if l.cfg.DataTiering == "yes" {
		r.extras.Settings = slices.DeleteFunc(r.extras.Settings, func(v system.Value) bool { return v.Name == system.ColdValues })
		r.extras.Settings = append(r.extras.Settings, system.Value{Name: system.ColdValues, N: 1})
	}
	hasLogin := l.cfg.RequirePass != "" || len(l.cfg.Redis.Users) > 0
	r.load.OnAux = func(name, value string) {
		writer = writerAfter(writer, name, value)
		// As in Redis, the configuration decides. A node's file only keeps an open server from exposing its data.
		if name != rdbfile.AuxSetting && (name != rdbfile.AuxUser || !hasLogin) {
			r.aux(name, value)
		}
	}
	err = r.feed(m, func() error {
		if data.AOF {
			r.load.Flush, r.load.RejectTruncated = true, l.cfg.Ignored["aof-load-truncated"] == "no"
			return r.load.AOF(ctx, data.Path)
		}
		f, err := os.Open(data.Path)
		if err != nil {
			return err
		}
		defer f.Close()
		return r.load.RDB(ctx, data.Path, io.LimitReader(f, data.Size), data.Size)
	})
	if err == nil && l.replacedDir() != "" {
		err = l.inherit(r, m)
	}
	switch {
	case errors.Is(err, importer.ErrIncomplete):
		return "", fmt.Errorf("%s: %w; remove that data with Redis, or load the rest with raftkv import", data.Path, err)
	case err != nil:
		return "", adviseOnKey(err)
	case r.origin.Group != "":
		return "", fmt.Errorf("%s holds only the keys of group %.32q: load it with raftkv restore", data.Path, r.origin.Group)
	case (r.extras.UsersWithheld || r.origin.LocalLogin) && !r.hasDefaultUser() && !hasLogin:
		l.log.Warn("the node that wrote the file had users or a password, which the file does not hold; as in Redis, only the configuration grants access")
	}
	if writer == "" && r.origin.Cluster == "" && data.AOF && filepath.Dir(data.Path) == l.files.Dir {
		writer = "redis 6.2" // later releases write a manifest
	}
	if writer == "" && data.AOF { // an AOF without a preamble does not name its writer
		writer = writerOf(l.files.Dump())
	}
	if writer != "" && m.Catalog() != nil {
		writer += redisfiles.WithSearch
	}
	return writer, r.err
}

// writerAfter updates the writer of an RDB file with one of its auxiliary fields.
func writerAfter(writer, name, value string) string {
	if product, ok := strings.CutSuffix(name, "-ver"); ok && (product == "valkey" || product == "redis" && writer == "") {
		return product + " " + value[:min(len(value), 32)]
	}
	return writer
}

// writerOf returns the server that wrote an RDB file, or "" if the file does not say or cannot be read.
func writerOf(path string) (writer string) {
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	records, err := rdbfile.NewReader(f)
	if err != nil {
		return ""
	}
	records.SkipValues = true
	for r, err := records.Next(); err == nil && r.What == rdbfile.RecordAux; r, err = records.Next() {
		writer = writerAfter(writer, string(r.Key), string(r.Value))
	}
	return writer
}

// isBlank reports whether data, which a node wrote, has nothing but auxiliary fields.
func isBlank(data redisfiles.Data, keys *keyring.Keyring) bool {
	f, err := os.Open(data.Path)
	if err != nil {
		return false
	}
	defer f.Close()
	var in io.Reader = f
	if !data.AOF {
		in = io.LimitReader(f, data.Size)
	}
	plain, err := agefile.NewReader(in, keys)
	if err != nil {
		return false
	}
	records, err := rdbfile.NewReader(plain)
	if err != nil {
		return false
	}
	records.SkipValues = true
	r, err := records.Next()
	for err == nil && r.What == rdbfile.RecordAux {
		r, err = records.Next()
	}
	return errors.Is(err, io.EOF)
}

// checkMaxMemory refuses data that the node would evict at once, because keys may take more memory
// here than in Redis. A full cache may be slightly above its limit.
func (l *redisLoader) checkMaxMemory(m *fsm.Machine) error {
	size, limit, policy := m.Bytes(), l.settings.MaxMemory.Load(), l.settings.Policy
	if n, ok := l.formerSetting(system.MaxMemory); ok {
		limit = n
	}
	if n, ok := l.formerSetting(system.MaxMemoryPolicy); ok {
		policy = system.Policies[n]
	}
	if limit == 0 || size <= limit {
		return nil
	}
	text := fmt.Sprintf("the keys use %s, but maxmemory is %s", progress.Size(size), progress.Size(limit))
	if policy != system.NoEviction && size-limit > limit/10 {
		return fmt.Errorf("%s, so the node would evict keys: raise maxmemory, at least for the first start", text)
	}
	l.log.Warn(text + ": the node will evict keys or refuse writes that add data, as maxmemory-policy says")
	return nil
}

// checkMemoryLimit refuses data for which the node would be killed. The kernel does not enforce GOMEMLIMIT, which is the
// limit if all of that is usable.
func (l *redisLoader) checkMemoryLimit(m *fsm.Machine) error {
	if l.cfg.DataTiering == "yes" || l.limit.Usable == l.limit.Total || m.Bytes() <= l.limit.Total {
		return nil
	}
	return fmt.Errorf("the keys use %s, but the memory limit is %s: raise it, or start with --data-tiering yes", progress.Size(m.Bytes()), progress.Size(l.limit.Total))
}

// logWriter logs the lines that the importer prints.
type logWriter struct{ log *slog.Logger }

// lossPattern matches the lines about data that is dropped or corrected.
var lossPattern = regexp.MustCompile(`^Warning|^Skipped in|ends with an incomplete`)

func (w logWriter) Write(b []byte) (int, error) {
	for line := range strings.Lines(string(b)) {
		level := slog.LevelInfo
		if lossPattern.MatchString(line) {
			level = slog.LevelWarn
		}
		if line = strings.TrimSpace(line); line != "" {
			w.log.Log(context.Background(), level, "reading Redis's data", "report", line)
		}
	}
	return len(b), nil
}
