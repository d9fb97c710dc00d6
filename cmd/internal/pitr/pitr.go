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
	if len(catalogs) > 1 {
		var ids []string
		for _, c := range catalogs {
			ids = append(ids, c.Cluster)
		}
		return nil, fmt.Errorf("%s holds the archives of %d clusters (%s): choose one with --cluster; --list describes them", cfg.File, len(ids), strings.Join(ids, ", "))
	}
	if target.Time != 0 {
		fmt.Fprintf(out, "Restoring the state just before %s.\n", archive.FormatTime(target.Time))
	}
	line := progress.New(warnings)
	r, err := catalogs[0].Replay(ctx, target, func(p archive.Point) { line.Set("Replaying the archive: " + p.String()) })
	if line.Clear(); ctx.Err() != nil {
		err = errors.New("interrupted")
	}
	if err != nil {
		return nil, fmt.Errorf("%w; nothing was restored", err)
	}
	describe(out, warnings, r, target)
	return rdbOf(r.Machine)
}

func describe(out, warnings io.Writer, r *archive.Result, target archive.Target) {
	for _, err := range r.Skipped {
		fmt.Fprintf(warnings, "Warning: %s. Other files made up for it.\n", client.Printable(err.Error()))
	}
	fmt.Fprintf(out, "Replayed the archive of cluster %s from index %d to %s.\n", r.Machine.ClusterID(), r.Base.Index, r.At)
	if m := r.Excluded; m != nil {
		fmt.Fprintf(out, "Stopped just before %s at index %d.\n", client.Printable(m.Text), m.Index)
	}
	if m := r.Included; m != nil {
		fmt.Fprintf(out, "This state is after %s at %s. To undo that, use --until %d.\n", client.Printable(m.Text), m.Point, m.Index)
	}
	if r.AtEnd && target.Time != 0 {
		fmt.Fprintf(warnings, "Warning: the archive has nothing after %s. Either the cluster was idle until the requested time, or later changes were not archived.\n", archive.FormatTime(r.At.Time))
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
