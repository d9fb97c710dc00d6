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
	// backupTime is how long a backup may take: its node may be paused.
	backupTime = 10 * time.Second
	// waitingBackups is how many files may wait for their restore.
	waitingBackups = 16
	// leastTries is after how many tries a run without any backup has failed.
	leastTries = 10
)

// backupCount is what became of a run's backups.
type backupCount struct{ tried, written, reads int }

// backup is a file that was written.
type backup struct {
	workload.Backup
	from *fleet.Node
	file string
}

// keepBackingUp makes and restores backups until stop is called, which waits for the last restore.
func (r *run) keepBackingUp() (stop func()) {
	if r.opts.Backups == 0 {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	written := make(chan backup, waitingBackups)
	var both sync.WaitGroup
	both.Go(func() {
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
	both.Go(func() {
		reader := workload.NewBackupReader(r.rec)
		for b := range written {
			if err := r.restore(b, reader); err != nil {
				r.violate("the backup %s of %s: %v", b.file, b.Node, err)
			}
		}
	})
	return func() {
		cancel()
		both.Wait()
	}
}

// backUp may fail, because of a fault.
func (r *run) backUp(n *fleet.Node, number int) (b backup, ok bool) {
	b = backup{from: n, file: r.file(fmt.Sprintf("backup%d.rdb", number))}
	b.Node, b.Call = n.Name, r.rec.History.Now()
	err := n.Run(backupTime, "backup", b.file, "--node", n.RESPAddr())
	b.Return = r.rec.History.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.backups.tried++; err == nil {
		r.backups.written++
	}
	return b, err == nil
}

// restore starts a node from a backup, and adds what it has to the history.
func (r *run) restore(b backup, reader *workload.BackupReader) error {
	n, err := b.from.Restored(b.file, r.settle)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), r.settle)
	defer cancel()
	reads, err := reader.Read(b.Backup, func(args ...any) (any, error) { return n.Do(ctx, args...) })
	r.mu.Lock()
	r.backups.reads += reads
	r.mu.Unlock()
	if err := errors.Join(err, n.End(), n.Wipe()); err != nil {
		return err
	}
	return os.Remove(b.file)
}

// judgeBackups returns a line for the summary.
func (r *run) judgeBackups() string {
	if r.opts.Backups == 0 {
		return ""
	}
	c := r.backups
	if c.tried >= leastTries && c.written == 0 {
		r.violate("none of %d backups was written", c.tried)
	}
	return fmt.Sprintf("backups: %d of %d were written and restored; %d of their values were checked as reads\n", c.written, c.tried, c.reads)
}
