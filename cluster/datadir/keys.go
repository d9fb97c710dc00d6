package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
	"github.com/raftkv/raftkv/fsm/feature"
)

// ReplacedInfix follows a data directory's name in the name of an earlier directory that Redis's files
// have replaced.
const ReplacedInfix = ".replaced-"

// CheckKeys returns an error that wraps logstore.ErrNoKey if a node cannot start on dir with keys,
// which may be nil. It changes nothing, and leaves the reporting of damage to those who open the files.
func CheckKeys(dir string, keys *keyring.Keyring) error {
	id, err := ReadIdentity(filepath.Join(dir, IdentityFile))
	if err != nil {
		return nil
	}
	for _, sub := range append(id.liveStores(), ".") {
		entries, _ := os.ReadDir(filepath.Join(dir, sub))
		for _, e := range entries {
			path := filepath.Join(dir, sub, e.Name())
			if !id.isLive(filepath.Join(sub, e.Name())) || isTemporary(path) {
				continue
			}
			if key, err := keyOfFile(path); err == nil && key != api.UnknownKey {
				if err := logstore.CheckKey(keys, key, path); err != nil {
					return fmt.Errorf("%w; nothing was changed", err)
				}
			}
		}
	}
	return nil
}

// CheckEncryption returns an error unless encrypted files may be written to the directory at path. log
// is the format that its log has or will get; empty means the directory's own or the default.
func (id Identity) CheckEncryption(path string, log logstore.Kind) error {
	if id.StoresCreated {
		log = cmp.Or(log, id.LogKind())
	}
	switch bolt := cmp.Or(log, id.LogStore) == logstore.Bolt; {
	case id.State != Uninitialized && id.ClusterVersion < feature.Encryption:
		return fmt.Errorf("encryption needs cluster version %d, and data dir %s belongs to a cluster at a lower version; run the nodes without --encryption-key-file, finalize with raftkv upgrade, and then add the key",
			feature.Encryption, path)
	case bolt && id.StoresCreated && id.LogKind() == logstore.Bolt:
		return fmt.Errorf("data dir %s has the bolt log, which cannot be encrypted; convert it first: raftkv migrate --data-dir %[1]s --log-store segments", path)
	case bolt:
		return errors.New("the bolt log cannot be encrypted; with --encryption-key-file, use --log-store segments")
	}
	return nil
}

// KeyReport reads the header of every file in the directory that can hold data. The node may be running.
func (d *Dir) KeyReport(keys *keyring.Keyring) (r api.KeyReport, err error) {
	for _, id := range keys.IDs() {
		r.Keys = append(r.Keys, string(id))
	}
	dir, err := filepath.Abs(d.path)
	if err == nil {
		dir, err = filepath.EvalSymlinks(dir)
	}
	if err != nil {
		return r, fmt.Errorf("data dir: %w", err)
	}
	names := []string{"."}
	siblings, _ := os.ReadDir(filepath.Dir(dir)) // the parent need not be readable
	for _, e := range siblings {
		if strings.HasPrefix(e.Name(), filepath.Base(dir)+ReplacedInfix) {
			names = append(names, filepath.Join("..", e.Name()))
		}
	}
	for _, name := range names {
		if r.Files, err = d.Identity().appendKeyFiles(r.Files, dir, name); err != nil {
			return r, fmt.Errorf("data dir: %w", err)
		}
	}
	return r, nil
}

// appendKeyFiles appends the files that can hold data in the subdirectory sub of dir, recursively.
func (id Identity) appendKeyFiles(files []api.KeyFile, dir, sub string) ([]api.KeyFile, error) {
	entries, err := os.ReadDir(filepath.Join(dir, sub))
	if errors.Is(err, fs.ErrNotExist) {
		return files, nil
	}
	for _, e := range entries {
		switch name := filepath.Join(sub, e.Name()); {
		case err != nil:
			return nil, err
		case isIgnored(e.Name()):
		case e.IsDir() || id.isLiveStore(name): // a store may be a link to another volume
			files, err = id.appendKeyFiles(files, dir, name)
		case holdsData(e.Name()):
			if key, ok := currentKey(filepath.Join(dir, name)); ok {
				files = append(files, api.KeyFile{Path: name, Key: string(key), Leftover: !id.isLive(name)})
			}
		}
	}
	return files, err
}

// currentKey is keyOfFile for a file that a running node may be creating or deleting. ok is false if
// the file holds no data.
func currentKey(path string) (key keyring.ID, ok bool) {
	key, err := keyOfFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && !isTemporary(path):
		return currentKey(path + atomicfile.TempSuffix) // a file is renamed before it is deleted
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, errEmpty), err != nil && isTemporary(path):
		return "", false
	case errors.As(err, new(*fs.PathError)):
		return api.UnknownKey, true
	}
	return key, true
}

var errEmpty = errors.New("the file is empty")

// keyOfFile returns the key that a file needs, or "" if it is not encrypted.
func keyOfFile(path string) (keyring.ID, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	if logstore.HoldsEntries(filepath.Base(path)) {
		return logstore.KeyOfFile(f)
	}
	prefix := make([]byte, keyring.MagicSize)
	if n, err := f.ReadAt(prefix, 0); n == 0 && err == io.EOF {
		return "", errEmpty
	} else if err != nil && err != io.EOF {
		return "", err
	}
	if !keyring.IsEncrypted(prefix) {
		return "", nil
	}
	key, err := keyring.KeyOf(f)
	return cmp.Or(key, api.UnknownKey), err
}

// holdsData reports whether a file with this name can hold keys, values or password hashes.
func holdsData(name string) bool {
	return logstore.HoldsEntries(name) || strings.HasPrefix(name, UsersFile) || strings.HasPrefix(name, ConfigFile) || strings.Contains(name, ".rdb") || strings.Contains(name, ".graph")
}

func isTemporary(name string) bool { return strings.HasSuffix(name, atomicfile.TempSuffix) }

// liveStores returns the subdirectories with the node's snapshots and segments.
func (id Identity) liveStores() []string {
	dirs := []string{filepath.Join(id.StoresIn, SnapshotDir)}
	if !id.StoresCreated || id.LogKind() == logstore.Segmented {
		dirs = append(dirs, logstore.Segmented.Path(id.StoresIn))
	}
	return dirs
}

func (id Identity) isLiveStore(name string) bool { return slices.Contains(id.liveStores(), name) }

// isLive reports whether the node maintains the file with this name, relative to the data directory.
func (id Identity) isLive(name string) bool {
	if id.isLiveStore(filepath.Dir(name)) {
		return logstore.HoldsEntries(filepath.Base(name))
	}
	return filepath.Dir(name) == SearchDir || name == ConfigFile || name == UsersFile || name == UsersFile+".changes" || id.LogKind() == logstore.Bolt && name == logstore.Bolt.Path(id.StoresIn)
}
