//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/harness/chaos/workload"
)

const (
	// backupTimeout bounds a backup, whose node may be paused.
	backupTimeout = 10 * time.Second
	// maxPendingBackups caps the files waiting to be restored.
	maxPendingBackups = 16
	// minBackupAttempts is the number of attempts after which a run without a successful backup
	// fails.
	minBackupAttempts = 10
)

// backupCount tallies a run's backups.
type backupCount struct{ tried, written, reads int }

// backup is a completed backup file.
type backup struct {
	workload.Backup
	from *fleet.Node
	file string
}

// startBackups creates and restores backups until stop is called. stop waits for the last restore.
func (r *run) startBackups() (stop func()) {
	if r.opts.Backups == 0 {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	written := make(chan backup, maxPendingBackups)
	var running sync.WaitGroup
	if r.sharded() {
		running.Go(func() { workload.WriteChain(ctx, r.rec, r.places[0]) })
	}
	running.Go(func() {
		defer close(written)
		rnd := rand.New(rand.NewPCG(r.opts.Seed, 0xbac))
		for i := 0; ; i++ {
			select {
			case <-ctx.Done():
				return
			case <-time.After(r.opts.Backups):
			}
			if b, ok := r.backUp(r.fleet.Nodes[rnd.IntN(len(r.fleet.Nodes))], i); ok {
				written <- b
			}
		}
	})
	running.Go(func() {
		reader := workload.NewBackupReader(r.rec)
		for b := range written {
			if err := r.restore(b, reader); err != nil {
				r.violate("the backup %s of %s: %v", b.file, b.Node, err)
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// backUp attempts one backup. Failure is acceptable during a fault.
func (r *run) backUp(n *fleet.Node, number int) (b backup, ok bool) {
	b = backup{from: n, file: r.file(fmt.Sprintf("backup%d.rdb", number))}
	b.Node, b.Call = n.Name, r.rec.History.Now()
	err := n.Backup(b.file, backupTimeout)
	b.Return = r.rec.History.Now()
	if err != nil {
		r.logf("%s: %v", n.Name, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.backups.tried++; err == nil {
		r.backups.written++
	}
	return b, err == nil
}

// restore starts a node from a backup and records its contents in the history.
func (r *run) restore(b backup, reader *workload.BackupReader) error {
	n, err := b.from.Restored(b.file, r.settle, r.restoreFlags()...)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), r.settle)
	defer cancel()
	ask := func(args ...any) (any, error) { return n.Do(ctx, args...) }
	var cutErr error
	if r.sharded() {
		_, err := ask("CONFIG", "SET", "cross-slot", "allow") // for the reader's MGET
		cutErr = errors.Join(err, workload.CheckChain(ask))
	}
	reads, err := reader.Read(b.Backup, ask)
	r.mu.Lock()
	r.backups.reads += reads
	r.mu.Unlock()
	if err := errors.Join(err, cutErr, n.Stop(), n.Wipe()); err != nil {
		return err
	}
	return os.RemoveAll(b.file)
}

// restoreFlags returns the flags for raftkv restore. One node cannot hold a full cache without evicting.
func (r *run) restoreFlags() []string {
	if r.evicts() {
		return []string{"--force"}
	}
	return nil
}

// evicts reports whether the home group is a full cache.
func (r *run) evicts() bool {
	return r.opts.lifecycle || r.opts.profile != nil && r.opts.profile.Eviction
}

// checkBackups checks that backups succeeded and returns a line for the summary.
func (r *run) checkBackups() string {
	if r.opts.Backups == 0 {
		return ""
	}
	c := r.backups
	if c.tried >= minBackupAttempts && c.written == 0 {
		r.violate("all %d backups failed", c.tried)
	}
	return fmt.Sprintf("backups: %d of %d were written and restored; %d of their values were checked as reads\n", c.written, c.tried, c.reads)
}
