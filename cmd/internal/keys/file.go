// Package keys implements raftkv keygen and raftkv keys. It edits key files and prints what the
// cluster reports; the nodes do the scanning.
package keys

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
	"github.com/raftkv/raftkv/cmd/internal/config"
)

// A keyFile is a key file that is being edited.
type keyFile struct {
	path string // without symbolic links
	text string // as UTF-8 with LF line endings, whatever the file has
	keys *keyring.Keyring
}

func readKeyFile(path string) (f *keyFile, err error) {
	text, keys, err := config.ReadKeyFile(path)
	if err != nil {
		return nil, err
	}
	f = &keyFile{text: strings.TrimSuffix(string(text), "\n") + "\n", keys: keys}
	f.path, err = filepath.EvalSymlinks(path)
	return f, err
}

// cut splits the text into the lines of one key, with the comments directly above it, and the rest.
func (f *keyFile) cut(id keyring.ID) (key, rest string) {
	var comments string
	for line := range strings.Lines(f.text) {
		if strings.HasPrefix(strings.TrimSpace(line), "#") {
			comments += line
			continue
		}
		if k, err := keyring.Parse([]byte(line)); err == nil && k.Primary() == id {
			key += comments + line
		} else {
			rest += comments + line
		}
		comments = ""
	}
	return key, rest + comments
}

// replace atomically stores a new text, with the file's mode and owner. The temporary file locks out
// other edits, so that no key is lost to a concurrent one.
func (f *keyFile) replace(text string) error {
	info, err := os.Stat(f.path)
	if err != nil {
		return err
	}
	temp := f.path + atomicfile.TempSuffix
	if err := create(temp, []byte(text), info); errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s exists: if no other command is editing the key file, remove it", temp)
	} else if err != nil {
		return err
	}
	now, err := readKeyFile(f.path)
	if err == nil && now.text != f.text {
		err = fmt.Errorf("%s has changed meanwhile: run the command again", f.path)
	}
	if err == nil {
		err = atomicfile.Rename(temp, f.path)
	}
	if err != nil {
		_ = os.Remove(temp) // otherwise the next edit names it
	}
	return err
}

// create durably writes a file that must not exist. It gets the mode and owner of model, or mode 0600
// if that is nil.
func create(path string, text []byte, model fs.FileInfo) error {
	out, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if _, err = out.Write(text); err == nil && model != nil {
		if owner, ok := model.Sys().(*syscall.Stat_t); ok {
			err = out.Chown(int(owner.Uid), int(owner.Gid))
		}
		err = errors.Join(err, out.Chmod(model.Mode().Perm()))
	}
	if err = errors.Join(err, out.Sync(), out.Close(), atomicfile.SyncDir(filepath.Dir(path))); err != nil {
		_ = os.Remove(path) // the error says that it is unusable
	}
	return err
}

// shareWithGroup lets the named group read a new file, if the file's directory belongs to that group.
func shareWithGroup(path, group string) error {
	dir, err := os.Stat(filepath.Dir(path))
	if err != nil {
		return err
	}
	owner, ok := dir.Sys().(*syscall.Stat_t)
	if !ok || int(owner.Uid) != os.Geteuid() || dir.Mode().Perm()&0o022 != 0 { // another user could replace the file
		return nil
	}
	if g, err := user.LookupGroupId(strconv.Itoa(int(owner.Gid))); err != nil || g.Name != group {
		return nil
	}
	if err := os.Chown(path, -1, int(owner.Gid)); err != nil {
		return err
	}
	return os.Chmod(path, 0o640)
}
