package cli

import (
	"context"
	"fmt"
	"io"
	"path/filepath"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/offline"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/server/backup"
	"github.com/raftkv/raftkv/server/backup/store"
	"github.com/raftkv/raftkv/server/users"
)

// openStoppedNode loads the state in a data directory, including the log entries that may not have been committed.
func openStoppedNode(cfg *config.Backup, keys *keyring.Keyring, env environment) (backupFetcher, error) {
	release, err := datadir.LockShared(cfg.DataDir)
	if err != nil {
		return nil, err
	}
	m, err := offline.Replay(cfg.DataDir, keys, newScratch("", env))
	if err == nil && m.ClusterID() == "" {
		err = fmt.Errorf("%s has no data: the node has never caught up with a cluster", cfg.DataDir)
	}
	if err != nil {
		release()
		return nil, err
	}
	source := backup.NewSource(m, nil)
	logins, err := users.Read(filepath.Join(cfg.DataDir, usersFile), keys)
	// If the users file cannot be read, assume that it restricts the default user, so that a restore asks before it
	// weakens access.
	source.LocalLogin.Store(logins.OwnDefault || err != nil)
	return func(ctx context.Context, to backupSink) (backup.Summary, int64, error) {
		defer release()
		return copyStopped(ctx, source, cfg, to)
	}, nil
}

func copyStopped(ctx context.Context, source *backup.Source, cfg *config.Backup, to backupSink) (backup.Summary, int64, error) {
	target, _ := rdbfile.ParseTarget(cfg.For) // runBackup has checked it
	b, err := source.TakeOwn(ctx, backup.Options{For: target, DropFieldExpiry: cfg.DropFieldExpiry, Users: true, Stopped: true})
	if err != nil {
		return backup.Summary{}, 0, err
	}
	store.Expect(to.file, b.DataBytes)
	r, w := io.Pipe()
	defer r.Close()
	go func() {
		defer b.Release()
		w.CloseWithError(b.Copy(ctx, w))
	}()
	size, err := to.copyAndVerify(r, b.Keys)
	return b.Summary, size, err
}
