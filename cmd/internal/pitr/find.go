package pitr

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/pitr/history"
	"github.com/raftkv/raftkv/server/backup/agefile"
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
	in, size, err := s.Open(ctx, name)
	if err == nil {
		in.Close()
	}
	return errors.Is(err, fs.ErrNotExist) || err == nil && size == 0 // some servers show a prefix as an empty object
}

// find returns the listings that cfg selects, of which there is at least one. cfg.File may be the
// --backup-to location or its archive subdirectory.
func find(ctx context.Context, cfg *config.Restore) ([]*archive.Listing, error) {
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
		listings, err := archive.ListWithHeads(ctx, agefile.NewStore(s, cfg.Keys), cfg.Cluster)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("cannot read the archive: %w", err)
		}
		if slices.ContainsFunc(listings, func(c *archive.Listing) bool { return !c.Empty() }) {
			return listings, checkKeys(ctx, listings)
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

// findHistories is like find, and also relates the archives to each other.
func findHistories(ctx context.Context, cfg *config.Restore) (*history.Catalog, error) {
	listings, err := find(ctx, cfg)
	if err != nil {
		return nil, err
	}
	return history.Load(ctx, listings, cfg.Cluster != "")
}

// checkKeys fails if the key of a head is missing. Later steps would take such a head for a lost one.
func checkKeys(ctx context.Context, listings []*archive.Listing) error {
	for _, c := range listings {
		if _, err := archive.ReadHead(ctx, c.Store, c.Cluster); agefile.IsMissingKey(err) {
			return err
		}
	}
	return nil
}

func openStore(location string, s3 config.S3) (store.Store, error) {
	if !store.IsS3(location) {
		return store.Dir{Path: location}, nil
	}
	s, err := store.NewS3(location, store.S3Config{Endpoint: s3.S3Endpoint, Credentials: s3.S3Credentials, CredentialsEndpoint: s3.S3CredentialsEndpoint})
	if err != nil {
		return nil, config.Usagef("%v", err)
	}
	return s, nil
}

// Log returns the archive whose entries raftkv log lists. Each group has its own log.
func Log(ctx context.Context, cfg *config.Log, keys *keyring.Keyring) (*archive.Listing, error) {
	all, err := find(ctx, &config.Restore{File: cfg.Archive, Cluster: cfg.Cluster, S3: cfg.S3, Keys: keys})
	if err != nil {
		return nil, err
	}
	if all = slices.DeleteFunc(all, (*archive.Listing).Empty); len(all) > 1 {
		return nil, fmt.Errorf("%s holds %d logs: choose one with --cluster; raftkv restore --list shows their IDs", cfg.Archive, len(all))
	}
	return all[0], nil
}

// NewestBackup returns the location of the newest scheduled backup of the cluster that cfg selects, or "".
func NewestBackup(ctx context.Context, cfg *config.Restore) (string, error) {
	s, err := openStore(cfg.File, cfg.S3)
	if err != nil {
		return "", err
	}
	names, err := s.List(ctx, "raftkv-"+cfg.Cluster)
	const timeOffset = len("raftkv--") + 36 // after the cluster ID
	if names = slices.DeleteFunc(names, func(n string) bool { return path.Ext(n) != ".rdb" || len(n) < timeOffset }); err != nil || len(names) == 0 {
		return "", err
	}
	return s.Location(slices.MaxFunc(names, func(a, b string) int { return strings.Compare(a[timeOffset:], b[timeOffset:]) })), nil
}
