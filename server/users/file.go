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

// A node that has just started does not know yet what the log says, but it must not let in
// anybody who had no access before. So it keeps the users that were in force last in a file
// beside the log. If the file is lost, only this protection is missing.

// nobodyYet is in force if the file cannot be read, until the node has caught up with the
// log: older users, from a snapshot for example, may no longer be valid.
var nobodyYet = &system.Users{Revision: math.MaxUint64, List: []system.User{{Name: Default, Rules: "off"}}}

// usersJSON is the file. Names and rules need not be text.
type usersJSON struct {
	Revision uint64
	List     []userJSON
}

type userJSON struct {
	Name, Rules []byte
	Born        uint64
}

// read reads the file, nil where there is none.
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
	for _, one := range in.List {
		u.List = append(u.List, system.User{Name: string(one.Name), Rules: string(one.Rules), Born: one.Born})
	}
	return u, nil
}

// Keep writes what is in force into the file, if that has changed. Call it from one
// goroutine at a time, and not before Settle.
func (u *Users) Keep(t *Table) {
	if u.file == "" || t.raw.Equal(u.kept) {
		return
	}
	if err := Write(u.file, t.raw); err != nil {
		u.logger.Warn("cannot save the users to a file beside the log; the log still has them", "error", err)
		return
	}
	u.kept = t.raw
}

// Write replaces the file, all or nothing.
func Write(path string, u *system.Users) error {
	out := usersJSON{Revision: u.At()}
	if u != nil {
		for _, one := range u.List {
			out.List = append(out.List, userJSON{[]byte(one.Name), []byte(one.Rules), one.Born})
		}
	}
	text, err := json.Marshal(out)
	if err != nil {
		return err
	}
	return atomicfile.Write(path, text)
}
