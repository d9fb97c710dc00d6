package users

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"math"
	"os"
	"slices"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
	"github.com/raftkv/raftkv/fsm/system"
)

// After a restart, a node must not admit clients that it rejected before, even while it is still
// replaying the log. It therefore caches the last effective users in a file. The log remains the
// source of truth. A node without the file has never known its cluster's users; but see MarkEstablished.
//
// A large file is not rewritten for each change. The changes are appended to a second file, one line each, until
// that is as large as the first. An encrypted file is always rewritten.
const (
	changesSuffix = ".changes"
	minLargeFile  = 16 << 10
)

// denyAll is a user list that rejects every login. If the users file is unreadable, it applies
// until the node has caught up with the log, because older users, such as those in a snapshot, may
// have been revoked.
var denyAll = system.NewUsers(math.MaxUint64, []system.User{{Name: Default, Rules: "off"}})

// usersJSON is the format of the file, and of a line of changes. Names and rules are arbitrary bytes.
type usersJSON struct {
	Revision uint64
	List     []userJSON
	From     uint64 `json:",omitempty"` // the revision that a line of changes applies to
	// OwnDefault is set if only the node's configuration restricts the default user.
	OwnDefault bool `json:",omitempty"`
}

type userJSON struct {
	Name, Rules []byte
	Born        uint64
}

func (j usersJSON) encode(list []system.User) []byte {
	for _, user := range list {
		j.List = append(j.List, userJSON{[]byte(user.Name), []byte(user.Rules), user.Born})
	}
	text, _ := json.Marshal(j) // cannot fail for these types
	return append(text, '\n')
}

func (j usersJSON) users() (list []system.User) {
	for _, user := range j.List {
		list = append(list, system.User{Name: string(user.Name), Rules: string(user.Rules), Born: user.Born})
	}
	return list
}

// Stored is the content of a users file.
type Stored struct {
	Users *system.Users // nil if the file does not exist
	// OwnDefault is set if only the node's configuration restricted the default user.
	OwnDefault bool
}

// Read loads a users file. keys may be nil unless the file is encrypted.
func Read(path string, keys *keyring.Keyring) (Stored, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return Stored{}, nil
	}
	if err == nil {
		text, err = keys.Open(text)
	}
	var base usersJSON
	if err == nil {
		err = json.Unmarshal(text, &base)
	}
	if err != nil {
		return Stored{}, err
	}
	s := Stored{system.NewUsers(base.Revision, base.users()), base.OwnDefault}
	if text, err = os.ReadFile(path + changesSuffix); errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	for line := range bytes.Lines(text[:bytes.LastIndexByte(text, '\n')+1]) { // a crash can leave an incomplete last line
		var c usersJSON
		if err := json.Unmarshal(line, &c); err != nil {
			return Stored{}, err
		}
		if c.From == s.Users.Rev() { // a crash or an older binary can leave the changes to an earlier file
			s.Users = s.Users.With(c.Revision, c.users()...)
		}
	}
	return s, err
}

// Write atomically replaces the users file. It encrypts the file unless keys is nil.
func Write(path string, keys *keyring.Keyring, u *system.Users) error {
	return (&file{path: path, keys: keys}).rewrite(Stored{Users: u})
}

// Persist writes the effective users to the file if they have changed, and are the cluster's. Calls must be
// serialized. If final is set, it leaves no separate changes, which older binaries would not read.
func (u *Users) Persist(final bool) {
	u.mu.Lock()
	t, p := u.Table(), u.position
	u.mu.Unlock()
	if u.file.path == "" || !p.known || p.membership == api.IsStandalone || t.standing != Serving && t.Revision() == 0 {
		return
	}
	s := Stored{Users: t.raw, OwnDefault: !t.Logged(Default) && !(t.Default().Open() && t.Default().All())}
	if s.Users == nil {
		s.Users = new(system.Users)
	}
	if err := u.file.store(s, final); err != nil {
		u.logger.Warn("cannot write the users file; users are still stored in the Raft log", "error", err)
	}
}

// NeedsRekey reports whether the file has yet to be encrypted with the primary key, so that Persist should
// be called again even if nothing changes. Calls must be serialized with Persist.
func (u *Users) NeedsRekey() bool { return u.file.stale }

// file writes a users file.
type file struct {
	path     string           // empty disables it
	keys     *keyring.Keyring // nil for plaintext
	content  Stored
	size     int  // of the main file; 0 unless this process has written it
	appended int  // size of the changes
	stale    bool // the files on disk need an older key, or none
}

func newFile(path string, keys *keyring.Keyring, content Stored) file {
	f := file{path: path, keys: keys, content: content}
	if changes, err := os.Stat(path + changesSuffix); err == nil { // left by a crash
		f.appended = int(changes.Size())
	}
	return f
}

// rekey rewrites the file unless all of it is encrypted with the primary key. After an error, the next
// store tries again.
func (f *file) rekey() error {
	if f.keys == nil || f.content.Users == nil {
		return nil
	}
	text, _ := os.ReadFile(f.path) // an unreadable file names no key
	if id, _ := keyring.KeyOf(bytes.NewReader(text)); id == f.keys.Primary() && f.appended == 0 {
		return nil
	}
	f.stale = true
	return f.rewrite(f.content)
}

func (f *file) store(s Stored, final bool) error {
	old := f.content
	switch {
	case old.Users == nil || f.stale || old.OwnDefault != s.OwnDefault || final && f.appended > 0:
	case old.Users.Equal(s.Users):
		f.content = s // shares its pages with the next revision
		return nil
	case !final && f.keys == nil && f.size >= minLargeFile && f.appended < f.size && s.Users.Rev() > old.Users.Rev():
		line := usersJSON{From: old.Users.Rev(), Revision: s.Users.Rev()}.encode(slices.Collect(old.Users.Diff(s.Users)))
		if appendTo(f.path+changesSuffix, line) == nil {
			f.content, f.appended = s, f.appended+len(line)
			return nil
		}
	}
	return f.rewrite(s)
}

func (f *file) rewrite(s Stored) error {
	f.size = 0
	text := usersJSON{Revision: s.Users.Rev(), OwnDefault: s.OwnDefault}.encode(s.Users.List())
	text, err := f.keys.Seal(text)
	if err == nil {
		err = atomicfile.Write(f.path, text)
	}
	if err != nil {
		return err
	}
	if f.keys == nil && len(text) >= minLargeFile {
		err = atomicfile.Write(f.path+changesSuffix, nil)
	} else if err = os.Remove(f.path + changesSuffix); errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err == nil {
		f.content, f.size, f.appended, f.stale = s, len(text), 0, false
	}
	return err
}

func appendTo(path string, line []byte) error {
	out, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = out.Write(line)
	return errors.Join(err, out.Sync(), out.Close())
}
