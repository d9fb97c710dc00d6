package commands

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/textfile"
	"github.com/raftkv/raftkv/server/users"
)

// ACLFile is the node's --aclfile.
type ACLFile struct {
	Path string
	// Read parses the file as at startup.
	Read func() ([]Directive, error)
	// Synced is called when the file and the cluster have the same users.
	Synced func(context.Context)

	saveMu sync.Mutex // held by ACL SAVE
}

// Directive is one line of a configuration.
type Directive struct {
	Name   string
	Args   []string
	Source string // file and line, for error messages
}

const (
	// errNoACLFile starts like Redis's error but omits its advice, which does not apply here.
	errNoACLFile resp.Error = "ERR This Redis instance is not configured to use an ACL file. " +
		"Users made with ACL SETUSER are in the Raft log: all nodes have them, and they survive restarts."
	errACLSave resp.Error = "ERR There was an error trying to save the ACLs. Please check the server logs for more information"
)

func cmdACLLoad(s caller, _ [][]byte, w *resp.Writer) error {
	if s.srv.ACLFile == nil {
		return errNoACLFile
	}
	loaded, err := s.readACLFile()
	if err != nil {
		return resp.Error("ERR " + err.Error() + ". WARNING: ACL errors detected, no change to the previously active ACL rules was performed")
	}
	elsewhere := s.srv.Nodes.View(s.Context(), true).FileUsers()
	err = s.changeUsers(func(t *users.Table) ([]system.UserChange, error) {
		changes := s.replaceUsers(t, loaded, elsewhere)
		// Unchanged users are part of the entry, so that two loads at once do not leave a mix of their files.
		if !slices.ContainsFunc(changes, func(c system.UserChange) bool { return t.Record(c.Name).Rules != c.Rules }) {
			return nil, nil
		}
		return changes, nil
	})
	if err == nil {
		s.srv.ACLFile.Synced(s.Context())
	}
	return replyOKOnSuccess(w, err)
}

// readACLFile returns the stored rules of the file's users, by name. It rejects a file with which
// the node would not start.
func (s caller) readACLFile() (map[string][]string, error) {
	lines, err := s.srv.ACLFile.Read()
	if err != nil {
		return nil, err
	}
	loaded := make(map[string][]string, len(lines))
	for _, d := range lines {
		switch err = acl.CheckName(d.Name); {
		case err != nil:
		case loaded[d.Name] != nil, s.shared.Users.SourceOf(d.Name) == users.Directive:
			err = resp.Error("Duplicate user '" + d.Name + "' found")
		default:
			var user *acl.User
			user, loaded[d.Name], err = applyRules(s, s.shared.Users.Commands.NewUserWith(d.Name, s.shared.RuleOptions()), d.Args)
			if err == nil && s.shared.Users.WithRequirePass(user) != user {
				_, loaded[d.Name], err = applyRules(s, s.shared.Users.WithRequirePass(user), nil)
			}
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", d.Source, err)
		}
	}
	return loaded, nil
}

// replaceUsers returns the changes that replace the users in t with the loaded users. elsewhere lists
// more names that nodes may define. The users of directives stay, and so does an omitted default user.
func (s caller) replaceUsers(t *users.Table, loaded map[string][]string, elsewhere []string) (changes []system.UserChange) {
	names := slices.Concat(t.Names(), elsewhere)
	for name := range loaded {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		switch source := s.shared.Users.SourceOf(name); {
		case loaded[name] != nil:
			changes = append(changes, t.Put(name, loaded[name])...)
		case name != users.Default && source != users.Directive:
			changes = append(changes, system.UserChange{Name: name, Rules: users.Tombstone})
		case source == users.ACLFile && !t.Logged(name) && !t.IsCopy(): // otherwise a restart would drop the password
			changes = append(changes, t.Put(name, t.Default().At(s.ruleVersion()).Stored())...)
		}
	}
	return changes
}

func cmdACLSave(s caller, _ [][]byte, w *resp.Writer) error {
	file := s.srv.ACLFile
	if file == nil {
		return errNoACLFile
	}
	if err := s.awaitUsers(); err != nil {
		return err
	}
	file.saveMu.Lock()
	defer file.saveMu.Unlock()
	text, err := s.formatACLFile()
	if err == nil {
		err = atomicfile.Write(file.Path, text)
	}
	if err != nil {
		s.shared.Log.Warn("cannot write the ACL file", "file", file.Path, "error", err)
		return errACLSave
	}
	file.Synced(s.Context())
	w.OK()
	return nil
}

// formatACLFile omits the users of directives, because a node that has a user twice does not start.
func (s caller) formatACLFile() (text []byte, err error) {
	t := s.shared.Users.Table()
	for _, name := range t.Names() {
		if s.shared.Users.SourceOf(name) == users.Directive {
			continue
		}
		line := t.Get(name).String()
		if err := s.checkACLLine(line); err != nil {
			return nil, fmt.Errorf("user %q: %w", name, err)
		}
		text = append(text, line+"\n"...)
	}
	return text, nil
}

// checkACLLine returns an error if reading a line of ACL LIST from a file would give another user.
// That happens with an empty name, or with a pattern that ends a selector early.
func (s caller) checkACLLine(line string) error {
	words := strings.FieldsFunc(string(textfile.Decode([]byte(line))), func(r rune) bool { return r == ' ' })
	user, err := s.shared.Users.Commands.NewUser(words[1]).Modify(words[2:])
	if err != nil || user.String() != line {
		return errors.New("an ACL file cannot express its name or patterns")
	}
	return nil
}
