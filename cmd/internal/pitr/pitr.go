// Package pitr is the part of raftkv restore that reads the point-in-time recovery archive. It
// rebuilds the chosen state in memory and presents it as an RDB file, so it knows nothing about
// where the data goes.
package pitr

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/progress"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/server/backup/archive"
	"github.com/raftkv/raftkv/server/backup/store"
)

// IsArchive reports whether cfg.File names a backup location rather than an RDB file.
func IsArchive(ctx context.Context, cfg *config.Restore) bool {
	if cfg.NeedsArchive() {
		return true
	}
	if !store.IsS3(cfg.File) {
		info, err := os.Stat(cfg.File)
		return cfg.File != "-" && err == nil && info.IsDir()
	}
	dir, name := path.Split(cfg.File)
	if name == "" || store.IsS3(dir) && !store.IsS3(strings.TrimSuffix(dir, "/")) { // a trailing slash, or only a bucket
		return true
	}
	s, err := openStore(dir, cfg.S3)
	if err != nil || path.Ext(name) == ".rdb" {
		return false
	}
	in, _, err := s.Open(ctx, name)
	if err == nil {
		in.Close()
	}
	return errors.Is(err, fs.ErrNotExist)
}

// Open rebuilds the state that cfg selects, describes it on out, and returns it as an RDB file. All
// of the archive's files have been verified when it returns.
func Open(ctx context.Context, cfg *config.Restore, out, warnings io.Writer) (io.ReadCloser, error) {
	var target archive.Target
	if cfg.Until != nil {
		var err error
		if target, err = ParseTarget(*cfg.Until, time.Now()); err != nil {
			return nil, config.Usagef("--until: %v", err)
		}
	}
	catalogs, err := find(ctx, cfg)
	if err != nil {
		return nil, err
	}
	if catalogs = withoutGroups(ctx, catalogs); len(catalogs) > 1 {
		var ids []string
		for _, c := range catalogs {
			ids = append(ids, c.Cluster)
		}
		return nil, fmt.Errorf("%s holds the archives of %d clusters (%s): choose one with --cluster; --list describes them", cfg.File, len(ids), strings.Join(ids, ", "))
	}
	if target.Time != 0 {
		fmt.Fprintf(out, "Restoring the state just before %s.\n", archive.FormatTime(target.Time))
	}
	in, err := restore(ctx, cfg, catalogs[0], &job{target, out, warnings})
	if err != nil && ctx.Err() != nil {
		err = errors.New("interrupted")
	}
	if err != nil {
		return nil, fmt.Errorf("%w; nothing was restored", err)
	}
	return in, nil
}

// withoutGroups omits the archives of groups other than the home group, unless there are no others.
func withoutGroups(ctx context.Context, all []*archive.Catalog) []*archive.Catalog {
	if homes := slices.DeleteFunc(slices.Clone(all), func(c *archive.Catalog) bool { return c.Group(ctx) != "" }); len(homes) > 0 {
		return homes
	}
	return all
}

// restore replays c and, if it turns out to be a home group, the other groups.
func restore(ctx context.Context, cfg *config.Restore, c *archive.Catalog, j *job) (io.ReadCloser, error) {
	r, err := j.replay(ctx, c)
	if err != nil {
		return nil, err
	}
	switch s := fsm.Shards(r.Machine); {
	case !s.Sharded():
	case s.IsHome():
		return openGroups(ctx, &sharded{job: j}, c, r)
	case cfg.Cluster == "":
		return nil, fmt.Errorf("%s holds only the archive of group %s: copy the archive files of all groups there, or restore this group alone with --cluster %s", cfg.File, s.Self, c.Cluster)
	case cfg.Flush:
		return nil, fmt.Errorf("--flush would empty all groups, but --cluster selects only group %s: use --replace", s.Self)
	}
	j.describe(r, false)
	return rdbOf(r.Machine)
}

// job holds the target of a restore, and where to report on it.
type job struct {
	target        archive.Target
	out, warnings io.Writer
}

func (j *job) replay(ctx context.Context, c *archive.Catalog) (*archive.Result, error) {
	line := progress.New(j.warnings)
	defer line.Clear()
	return c.Replay(ctx, j.target, func(p archive.Point) { line.Set("Replaying the archive: " + p.String()) })
}

// describe reports a replay. ofSeveral is set if other groups are restored too.
func (j *job) describe(r *archive.Result, ofSeveral bool) {
	out, warnings, kind, name := j.out, j.warnings, "cluster", r.Machine.ClusterID()
	if ofSeveral {
		kind, name = "group", fsm.Shards(r.Machine).Self
	}
	for _, err := range r.Skipped {
		fmt.Fprintf(warnings, "Warning: %s. Other files made up for it.\n", client.Printable(err.Error()))
	}
	fmt.Fprintf(out, "Replayed the archive of %s %s from index %d to %s.\n", kind, name, r.Base.Index, r.At)
	if m := r.Excluded; m != nil {
		fmt.Fprintf(out, "Stopped just before %s at index %d.\n", client.Printable(m.Text), m.Index)
	}
	if m := r.Included; m != nil {
		until := fmt.Sprint(m.Index)
		if ofSeveral {
			until = archive.FormatTime(m.Time)
		}
		fmt.Fprintf(out, "This state is after %s at %s. To undo that, use --until %s.\n", client.Printable(m.Text), m.Point, until)
	}
	if ofSeveral && j.target.Time == 0 {
		fmt.Fprintf(warnings, "Warning: without --until, group %s is restored as of %s, and other groups may be ahead of it.\n", name, archive.FormatTime(r.At.Time))
	}
	if r.AtEnd && j.target.Time != 0 {
		fmt.Fprintf(warnings, "Warning: the archive has nothing after %s. Either the %s was idle until the requested time, or later changes were not archived.\n", archive.FormatTime(r.At.Time), kind)
	}
}

// rdbOf streams m's state as a backup.
func rdbOf(m *fsm.Machine) (io.ReadCloser, error) {
	snap := m.Snapshot()
	file, err := snap.RDB(fsm.RDBOptions{Content: fsm.RDBAll, Aux: snap.Extras(true).Aux()})
	if err != nil {
		return nil, err
	}
	in, out := io.Pipe()
	go func() {
		_, err := file.WriteTo(out)
		out.CloseWithError(err)
	}()
	return in, nil
}

// find returns the catalogs that cfg selects, of which there is at least one. cfg.File may be the
// --backup-to location or its archive subdirectory.
func find(ctx context.Context, cfg *config.Restore) ([]*archive.Catalog, error) {
	if !store.IsS3(cfg.File) {
		if info, err := os.Stat(cfg.File); cfg.File == "-" || err == nil && !info.IsDir() {
			return nil, config.Usagef("--until, --list and --cluster need the directory given to --backup-to, not a single file")
		} else if err != nil {
			return nil, err
		}
	}
	var s store.Store
	for _, location := range []string{strings.TrimRight(cfg.File, "/") + "/" + archive.Subdirectory, cfg.File} {
		var err error
		if s, err = openStore(location, cfg.S3); err != nil {
			return nil, err
		}
		catalogs, err := archive.List(ctx, s, cfg.Cluster)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("cannot read the archive: %w", err)
		}
		if len(catalogs) > 0 {
			return catalogs, nil
		}
	}
	if cfg.Cluster != "" {
		return nil, fmt.Errorf("%s holds no archive of cluster %q; --list shows the clusters", cfg.File, cfg.Cluster)
	}
	names, _ := s.List(ctx, "") // only for a hint
	if names = slices.DeleteFunc(names, func(name string) bool { return filepath.Ext(name) != ".rdb" }); len(names) > 0 {
		return nil, fmt.Errorf("%s holds no archive, only backups: name one, such as %s", cfg.File, s.Location(slices.Max(names)))
	}
	return nil, fmt.Errorf("%s is not a backup file, and holds no archive", cfg.File)
}

func openStore(location string, s3 config.S3) (store.Store, error) {
	if !store.IsS3(location) {
		return store.Dir{Path: location}, nil
	}
	s, err := store.NewS3(location, s3.S3Endpoint)
	if err != nil {
		return nil, config.Usagef("%v", err)
	}
	return s, nil
}
