package cluster

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/coldstore"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/fsm/system"
)

// firstLoad is the snapshot store that hashicorp/raft gets. While Raft starts, it hands the applier a thin snapshot as
// it is on disk, so that no cold value is read.
type firstLoad struct {
	*coldstore.Snapshots
	launcher *launcher
	ended    atomic.Bool
}

// Open implements raft.SnapshotStore.
func (f *firstLoad) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if f.ended.Load() {
		return f.Snapshots.Open(id)
	}
	meta, stored, thin, err := f.OpenStored(id)
	if thin {
		stored = &thinSnapshot{stored, f, meta}
	}
	return meta, stored, err
}

// end is called once Raft has started.
func (f *firstLoad) end() {
	f.OnDamage = func(err error) { f.launcher.tasks.Fail(f.launcher.coldDamage(err)) }
	f.ended.Store(true)
}

// coldDamage makes the next start verify the cold files, and returns the error that the node should exit with.
func (l *launcher) coldDamage(cause error) error {
	return errors.Join(fmt.Errorf("%w; start this node again to repair it", cause), l.dir.SuspectColdFiles())
}

// ColdDamage is called when a cold value cannot be read. It makes the next start verify the files and rebuild the node
// if necessary. The process must then exit with the result.
func (n *Node) ColdDamage(cause error) error { return n.launcher.coldDamage(cause) }

// LacksKeys reports whether the node has started without its keys, and has not been rebuilt since.
func (n *Node) LacksKeys() bool { return n.divergence.LacksKeys() }

// thinSnapshot is the newest snapshot at startup, if that refers to cold files.
type thinSnapshot struct {
	io.ReadCloser
	store *firstLoad
	meta  *raft.SnapshotMeta
}

// restore loads the snapshot. If its cold files are damaged, the node starts without keys and as diverged: it still
// stores entries and votes, but serves nothing until it is rebuilt.
func (t *thinSnapshot) restore() error {
	l := t.store.launcher
	damage := t.verify()
	if damage == nil {
		damage = t.load()
	}
	if !errors.Is(damage, coldstore.ErrDamaged) {
		return damage
	}
	if !l.hasOtherVoter() {
		return fmt.Errorf("%w; this node has no other voter to be rebuilt from, so put the file back, promote a learner or restore a backup; otherwise, %s",
			damage, coldstore.SalvageAdvice(l.dir.Path()))
	}
	if err := t.ReadCloser.(logstore.Rewinder).Rewind(); err != nil {
		return err
	}
	whole, expanded, err := t.store.Snapshots.Open(t.meta.ID) // its size does not depend on the files
	if err != nil {
		return err
	}
	expanded.Close()
	l.applier.divergence.LoseKeys(whole, damage)
	return l.machine.RestoreWithoutKeys(t)
}

// hasOtherVoter reports whether another member can lead. The address book may be newer than the snapshot.
func (l *launcher) hasOtherVoter() bool {
	members, _ := l.applier.book.Members(0)
	if len(members) == 0 {
		return len(l.applier.book.Others(l.state.ID)) > 0
	}
	return slices.ContainsFunc(members, func(m system.Member) bool { return m.ID != l.state.ID && !m.Learner })
}

// verify reads all cold values if the previous process could not read one.
func (t *thinSnapshot) verify() error {
	l := t.store.launcher
	if !l.dir.ColdFilesSuspected() {
		return nil
	}
	l.log.Info("verifying the cold files, because the previous run could not read a value")
	err := t.readExpanded(func(r io.Reader) error {
		_, err := io.Copy(io.Discard, r)
		return err
	})
	if err != nil {
		return err
	}
	return l.dir.ClearColdSuspicion()
}

func (t *thinSnapshot) load() error {
	m := t.store.launcher.machine
	if m.TieringStats().Enabled {
		return m.RestoreThin(t, t.store.LinkDir(t.meta.ID))
	}
	return t.readExpanded(m.Restore)
}

func (t *thinSnapshot) readExpanded(read func(io.Reader) error) error {
	_, expanded, err := t.store.Snapshots.Open(t.meta.ID)
	if err != nil {
		return err
	}
	defer expanded.Close()
	return read(expanded)
}
