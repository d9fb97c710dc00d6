package offline

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/logstore"
)

// migrateChunk is how many bytes of entries are written at once.
const migrateChunk = 1 << 20

// Migration is what Migrate did.
type Migration struct {
	From, To logstore.Kind
	Entries  int
}

// Migrate turns the log of a stopped node into one of another kind. It makes the new log
// beside the old one. One rename of identity.json switches over, and only then the old log
// is removed. So after a crash the directory has one whole log, of either kind, and Migrate
// can be called again to do the rest.
func Migrate(dir string, to logstore.Kind) (*Migration, error) { return migrate(dir, to, nil) }

// migrate is Migrate; for crash see take.
func migrate(dir string, to logstore.Kind, crash func(step string) error) (*Migration, error) {
	if err := logstore.CheckKind(to); err != nil {
		return nil, err
	}
	release, err := datadir.HoldToChange(dir)
	if err != nil {
		return nil, err
	}
	defer release()
	r, err := check(dir, &Plan{})
	switch {
	case err != nil:
		return nil, err
	case len(r.Findings) > 0:
		return nil, fmt.Errorf("this data dir is not sound: %s", r.Findings[0])
	case !r.id.Stores:
		return nil, fmt.Errorf("%s holds no log yet: start its node with --log-store %s", dir, to)
	}
	m := &Migration{From: r.id.LogKind(), To: to, Entries: r.Log.Entries}
	if err := take("migrate", m.steps(r), crash); err != nil {
		return nil, err
	}
	return m, nil
}

func (m *Migration) steps(r *Report) []step {
	stores := filepath.Join(r.DataDir, r.id.StoresIn)
	if m.From == m.To {
		// A log of another kind is what a migration that was cut off has left behind.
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
		{"copy", func() error { return m.copy(stores, r) }},
		{"identity", func() error { return datadir.WriteIdentity(filepath.Join(r.DataDir, datadir.IdentityFile), id) }},
		{"remove", func() error { return m.From.Remove(stores) }},
	}
}

// copy makes the new log, with all that Raft will need of the old one.
func (m *Migration) copy(stores string, r *Report) error {
	from, err := m.From.Read(stores, r.ClusterID)
	if err != nil {
		return err
	}
	to, err := m.To.Create(stores, r.ClusterID)
	if err != nil {
		return errors.Join(err, from.Close())
	}
	err = copyEntries(from, to, newestOf(r))
	if last, lastErr := to.LastIndex(); err == nil && (lastErr != nil || last != r.Log.Last.Index) {
		err = errors.Join(fmt.Errorf("the new log ends at entry %d, the old one at %d", last, r.Log.Last.Index), lastErr)
	}
	return errors.Join(err, to.Close(), from.Close())
}

// newestOf is the place in the log where the newest snapshot ends.
func newestOf(r *Report) logstore.EntryID {
	if len(r.Snapshots) == 0 {
		return logstore.EntryID{}
	}
	return logstore.EntryID{Index: r.Snapshots[0].Index, Term: r.Snapshots[0].Term}
}

// copyEntries copies the entries that follow the newest snapshot, and those before it that
// join them without a gap.
func copyEntries(from, to logstore.Store, newest logstore.EntryID) error {
	var wait []*raft.Log
	size := 0
	flush := func() error {
		if len(wait) == 0 {
			return nil
		}
		err := to.StoreLogs(wait)
		wait, size = nil, 0
		return err
	}
	err := logstore.EachAfterSnapshot(from, newest, func(l *raft.Log) error {
		if n := len(wait); n > 0 && wait[n-1].Index+1 != l.Index {
			wait = nil // the log begins anew after a gap
		}
		entry := *l
		wait = append(wait, &entry)
		if size += len(l.Data) + len(l.Extensions); size < migrateChunk {
			return nil
		}
		return flush()
	})
	return errors.Join(err, flush())
}
