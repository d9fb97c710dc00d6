package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/offline"
	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
	"github.com/raftkv/raftkv/cmd/internal/redisfiles"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/users"
)

// replace renames the data directory and loads data into a new one. After a crash in between, the
// next start is a first start, which loads the same data and inherits from the same directory.
func (l *redisLoader) replace(ctx context.Context, data redisfiles.Data) error {
	dir := l.realDataDir()
	release, err := datadir.LockExclusive(dir)
	if err != nil {
		return err
	}
	defer release()
	if err := atomicfile.Rename(dir, dir+redisfiles.ReplacingSuffix); err != nil {
		return fmt.Errorf("%w: move the contents of the data directory elsewhere, and start again", err)
	}
	if err = os.Mkdir(dir, 0o700); err == nil {
		err = l.load(ctx, data)
	}
	if err != nil {
		removeIfUnused(dir)
		return errors.Join(err, atomicfile.Rename(dir+redisfiles.ReplacingSuffix, dir))
	}
	return nil
}

// realDataDir returns the data directory's path without symbolic links.
func (l *redisLoader) realDataDir() string {
	dir := absPath(l.cfg.DataDir)
	if resolved, err := filepath.EvalSymlinks(dir); err == nil {
		return resolved
	}
	return dir
}

// replacedDir returns the former data directory of an unfinished replace, or "".
func (l *redisLoader) replacedDir() string {
	dir := l.realDataDir() + redisfiles.ReplacingSuffix
	if _, err := os.Lstat(dir); err != nil {
		return ""
	}
	return dir
}

// finishReplace gives the former data directory, if any, its final name. The new one must be initialized.
func (l *redisLoader) finishReplace() error {
	former := l.replacedDir()
	if former == "" {
		return nil
	}
	kept := redisfiles.UnusedName(l.realDataDir() + datadir.ReplacedInfix + time.Now().UTC().Format("20060102T150405Z"))
	if err := atomicfile.Rename(former, kept); err != nil {
		return err
	}
	l.log.Warn("the node's former data is kept; remove it when you no longer need it", "dir", kept)
	return nil
}

// readFormer returns the users and settings that the new cluster inherits from the former data
// directory. Damage is no error, because it may be why the operator has chosen Redis's files.
func (l *redisLoader) readFormer(dir string) (e rdbfile.Extras) {
	defer debug.FreeOSMemory() // Redis's data is loaded next
	if m, err := offline.Replay(dir, l.keys, l.newScratch(l.cfg.DataDir)); err == nil {
		snap := m.Snapshot()
		defer snap.Release()
		e = snap.Extras(true)
	} else if cached, _ := users.Read(filepath.Join(dir, usersFile), l.keys); cached.Users.Len() > 0 {
		e.Users = cached.Users.List()
		l.log.Warn("cannot read the node's former data: settings from CONFIG SET are lost, and the users are as in "+usersFile+"; review ACL LIST", "error", err)
	} else {
		l.log.Warn("cannot read the node's former data: its password, users and settings from CONFIG SET are lost, so only the configuration restricts access", "error", err)
	}
	for i := range e.Users {
		e.Users[i].Born = 1 // the new cluster's first revision
	}
	configured := l.settings.MaxMemory.Load()
	e.Settings = slices.DeleteFunc(slices.Clone(e.Settings), func(v system.Value) bool {
		if v.Name == system.MaxMemory && v.N != 0 && v.N < configured { // the only way to make room for Redis's data
			l.log.Warn("the configured maxmemory replaces the lower value from CONFIG SET", "was", v.N, "maxmemory", configured)
			return true
		}
		return v.Name == system.Databases // the configuration decides, as for Redis
	})
	return e
}

// inherit gives m, which has loaded Redis's data, the former users and settings. The users replace
// those of the file, except for a default user that only the file has.
func (l *redisLoader) inherit(r *restorer, m *fsm.Machine) error {
	if len(l.former.Users) > 0 {
		fromFile := r.extras.Users
		if r.extras.Users = l.former.Users; !r.hasDefaultUser() {
			r.extras.Users = append(slices.DeleteFunc(fromFile, func(u system.User) bool { return u.Name != users.Default }), l.former.Users...)
		}
	}
	r.extras.Settings, r.extras.NeedsToken = l.former.Settings, r.extras.NeedsToken || l.former.NeedsToken
	r.extras.Fence = max(r.extras.Fence, l.former.Fence)
	l.log.Info("the new cluster inherits the node's users and settings", "users", len(l.former.Users), "settings", len(l.former.Settings))
	return m.Inherit(r.extras, time.Now().UnixMicro())
}

// formerSetting returns the inherited value of a setting, if there is one.
func (l *redisLoader) formerSetting(name string) (n int64, ok bool) {
	for _, v := range l.former.Settings {
		if v.Name == name {
			return v.N, true
		}
	}
	return 0, false
}
