package users

import (
	"encoding/json"
	"errors"
	"io/fs"
	"math"
	"os"

	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
	"github.com/raftkv/raftkv/fsm/system"
)

// After a restart, a node must not admit clients that it rejected before, even while it is still
// replaying the log. It therefore caches the last effective users in a file. The log remains the
// source of truth.

// denyAll is a user list that rejects every login. If the users file is unreadable, it applies
// until the node has caught up with the log, because older users, such as those in a snapshot, may
// have been revoked.
var denyAll = &system.Users{Revision: math.MaxUint64, List: []system.User{{Name: Default, Rules: "off"}}}

// usersJSON is the file format. Names and rules are arbitrary bytes.
type usersJSON struct {
	Revision uint64
	List     []userJSON
}

type userJSON struct {
	Name, Rules []byte
	Born        uint64
}

// read loads the file. It returns nil if the file does not exist.
func read(path string) (*system.Users, error) {
	if path == "" {
		return nil, nil
	}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var in usersJSON
	if err := json.Unmarshal(text, &in); err != nil {
		return nil, err
	}
	u := &system.Users{Revision: in.Revision}
	for _, user := range in.List {
		u.List = append(u.List, system.User{Name: string(user.Name), Rules: string(user.Rules), Born: user.Born})
	}
	return u, nil
}

// Persist writes t to the file if it has changed. Calls must be serialized and must follow
// MarkCaughtUp.
func (u *Users) Persist(t *Table) {
	if u.file == "" || t.raw.Equal(u.persisted) {
		return
	}
	if err := Write(u.file, t.raw); err != nil {
		u.logger.Warn("cannot write the users file; users are still stored in the Raft log", "error", err)
		return
	}
	u.persisted = t.raw
}

// Write atomically replaces the users file.
func Write(path string, u *system.Users) error {
	out := usersJSON{Revision: u.Rev()}
	if u != nil {
		for _, user := range u.List {
			out.List = append(out.List, userJSON{[]byte(user.Name), []byte(user.Rules), user.Born})
		}
	}
	text, err := json.Marshal(out)
	if err != nil {
		return err
	}
	return atomicfile.Write(path, text)
}
