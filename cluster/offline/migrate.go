package offline

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/logstore"
)

// migrateBatchBytes is the amount of entry data copied per write.
const migrateBatchBytes = 1 << 20

// Migration is the result of Migrate.
type Migration struct {
	From, To logstore.Kind
	Entries  int
}

// Migrate converts a stopped node's log to another format. It writes the new log next to the old,
// switches by atomically replacing identity.json, and then removes the old log. After a crash the
// directory has a complete log in one of the formats, and calling Migrate again finishes the job.
// Unless keys is nil, the new log is encrypted.
func Migrate(dir string, to logstore.Kind, keys *keyring.Keyring) (*Migration, error) {
	return migrate(dir, to, keys, nil)
}

// migrate is Migrate with a crash hook; see runSteps.
func migrate(dir string, to logstore.Kind, keys *keyring.Keyring, crash func(step string) error) (*Migration, error) {
	if err := logstore.CheckKind(to); err != nil {
		return nil, err
	}
	release, err := datadir.LockExclusive(dir)
	if err != nil {
		return nil, err
	}
	defer release()
	r, err := check(dir, &Plan{Keys: keys})
	switch {
	case err != nil:
		return nil, err
	case len(r.Findings) > 0:
		return nil, fmt.Errorf("data dir check failed: %s", r.Findings[0])
	case !r.id.StoresCreated:
		return nil, fmt.Errorf("%s has no log yet: start the node with --log-store %s", dir, to)
	}
	if keys != nil {
		if err := r.id.CheckEncryption(dir, to); err != nil {
			return nil, err
		}
	}
	m := &Migration{From: r.id.LogKind(), To: to, Entries: r.Log.Entries}
	if err := runSteps("migrate", m.steps(r), crash); err != nil {
		return nil, fmt.Errorf("%w (run migrate again)", err)
	}
	return m, nil
}

func (m *Migration) steps(r *Report) []step {
	stores := filepath.Join(r.DataDir, r.id.StoresIn)
	if m.From == m.To {
		// A log in another format is left over from an interrupted migration.
		var steps []step
		for _, other := range logstore.Kinds {
			if other != m.To {
				steps = append(steps, step{"remove", func() error { return other.Remove(stores) }})
			}
		}
		return steps
	}
	id := r.id
	id.LogStore = m.To
	return []step{
		{"clean", func() error { return m.To.Remove(stores) }},
		{"copy", func() error {
			if err := m.copy(stores, r); err != nil { // a partial copy would keep the disk full
				return errors.Join(fmt.Errorf("%w; the log keeps the format %q", err, m.From), m.To.Remove(stores))
			}
			return nil
		}},
		{"identity", func() error { return datadir.WriteIdentity(filepath.Join(r.DataDir, datadir.IdentityFile), id) }},
		{"remove", func() error { return m.From.Remove(stores) }},
	}
}

// copy creates the new log and copies the entries that Raft needs.
func (m *Migration) copy(stores string, r *Report) error {
	from, err := m.From.Read(stores, r.ClusterID, r.withKeys())
	if err != nil {
		return err
	}
	to, err := m.To.Create(stores, r.ClusterID, r.withKeys())
	if err != nil {
		return errors.Join(err, from.Close())
	}
	err = copyEntries(from, to, newestSnapshot(r))
	if last, lastErr := to.LastIndex(); err == nil && (lastErr != nil || last != r.Log.Last.Index) {
		err = errors.Join(fmt.Errorf("incomplete copy: the new log ends at entry %d, expected %d", last, r.Log.Last.Index), lastErr)
	}
	return errors.Join(err, to.Close(), from.Close())
}

// newestSnapshot returns the last entry of the newest snapshot, or zero if there is none.
func newestSnapshot(r *Report) logstore.EntryID {
	if len(r.Snapshots) == 0 {
		return logstore.EntryID{}
	}
	return logstore.EntryID{Index: r.Snapshots[0].Index, Term: r.Snapshots[0].Term}
}

// copyEntries copies the entries after the newest snapshot, plus any older entries that are
// contiguous with them.
func copyEntries(from, to logstore.Store, newest logstore.EntryID) error {
	var batch []*raft.Log
	size := 0
	flush := func() error {
		if len(batch) == 0 {
			return nil
		}
		err := to.StoreLogs(batch)
		batch, size = nil, 0
		return err
	}
	err := logstore.EachAfterSnapshot(from, newest, func(l *raft.Log) error {
		if n := len(batch); n > 0 && batch[n-1].Index+1 != l.Index {
			batch = nil // the log restarts after a gap
		}
		entry := *l
		batch = append(batch, &entry)
		if size += len(l.Data) + len(l.Extensions); size < migrateBatchBytes {
			return nil
		}
		return flush()
	})
	return errors.Join(err, flush())
}
