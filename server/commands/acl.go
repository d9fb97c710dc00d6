package commands

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/clusterwide"
	"github.com/raftkv/raftkv/server/observe/events"
	"github.com/raftkv/raftkv/server/session"
	"github.com/raftkv/raftkv/server/users"
)

func aclCommands() []command { return []command{declACL()} }

func declACL() command {
	sub := func(name, syntax, summary string, run handler) command {
		return command{
			Command: spec.Command{
				Name: name, Syntax: syntax, Group: spec.Server, Flags: adminClientFlags, Since: "6.0.0", Cost: "O(1)", Summary: summary,
			},
			run: run, Ordering: session.Ordering{Early: true, ReadsUsers: true},
		}
	}
	nonAdmin := func(c command) command {
		c.Flags, c.ReadsUsers = clientFlags, false
		return c
	}
	logged := func(c command) command { // needs the latest users from the Raft log
		c.run, c.Early, c.Cost = clusterWide(c.run), false, "O(N), where N is the number of rules or users"
		return c
	}
	setuser := logged(sub("SETUSER", "username [rule [rule ...]]", "Creates or changes a user on all nodes.", cmdACLSetuser))
	setuser.predict = predictSetuser
	setuser.revokes = func(args [][]byte, user string) bool { return string(args[2]) == user }
	deluser := logged(sub("DELUSER", "username [username ...]", "Deletes users on all nodes and closes their connections.", cmdACLDeluser))
	deluser.revokes = func(args [][]byte, user string) bool { return slices.Contains(toStrings(args[2:]), user) }
	load := logged(sub("LOAD", "", "Replaces the users on all nodes with those in this node's ACL file.", cmdACLLoad))
	load.revokes = func([][]byte, string) bool { return true }
	dryrun := sub("DRYRUN", "username command [arg [arg ...]]", "Checks whether a user may run a command, without running it.", cmdACLDryrun)
	dryrun.Since = "7.0.0"
	return command{
		Command: spec.Command{
			Name: "ACL", Group: spec.Server, Since: "6.0.0", Cost: "Depends on subcommand.",
			Summary: "A container for access control commands.",
		},
		sub: []command{
			nonAdmin(sub("CAT", "[categoryname]", "Lists the ACL categories, or the commands in a category.", cmdACLCat)),
			deluser,
			dryrun,
			nonAdmin(sub("GENPASS", "[bits]", "Returns a random password of 256 bits, or of the given number of bits.", cmdACLGenpass)),
			sub("GETUSER", "username", "Returns the rules of a user.", cmdACLGetuser),
			helpCommand("ACL", spec.Server, spec.Loading|spec.Stale, "6.0.0"),
			sub("LIST", "", "Lists the users and their rules in ACL SETUSER syntax.", cmdACLList),
			load,
			scoped(sub("LOG", "[count | RESET]", "Lists or clears the recent ACL denials; in cluster mode, this node's.", cmdACLLog)),
			logged(sub("SAVE", "", "Writes the users to this node's ACL file.", cmdACLSave)),
			setuser,
			sub("USERS", "", "Returns the names of the users.", cmdACLUsers),
			nonAdmin(sub("WHOAMI", "", "Returns the name of this connection's user.", cmdACLWhoami)),
		},
	}
}

func cmdACLCat(s caller, args [][]byte, w *resp.Writer) error {
	if len(args) > 3 {
		return resp.SubcommandSyntax(args[0], args[1])
	}
	known := s.offer().Categories
	names := known.Names()
	if len(args) == 3 {
		category, ok := spec.CategoryByName(strings.ToLower(string(args[2])))
		if !ok || category&known == 0 {
			return resp.Error("ERR Unknown category '" + string(args[2][:min(len(args[2]), 128)]) + "'")
		}
		names = slices.DeleteFunc(s.shared.Users.Commands.In(category), func(name string) bool {
			_, visible := s.visibleCommand([]byte(name))
			return !visible
		})
	}
	writeStrings(w, names)
	return nil
}

func writeStrings(w *resp.Writer, list []string) {
	w.Array(len(list))
	for _, text := range list {
		w.BulkString(text)
	}
}

func cmdACLDeluser(s caller, args [][]byte, w *resp.Writer) error {
	names := make([]string, 0, len(args)-2)
	for _, a := range args[2:] {
		if string(a) == users.Default {
			return resp.Error("ERR The 'default' user cannot be removed")
		}
		if s.shared.Users.Table().Get(string(a)).Defined() && s.shared.Users.SourceOf(string(a)) == users.Directive {
			return resp.Error("ERR The user '" + string(a) + "' is defined in this node's configuration: remove it there first, or disable it with ACL SETUSER")
		}
		names = append(names, string(a))
	}
	deleted := 0
	err := s.changeUsers(func(t *users.Table) (changes []system.UserChange, _ error) {
		for _, name := range names {
			if a := t.Get(name); a.Defined() {
				changes = append(changes, system.UserChange{Name: name, Rules: users.Tombstone})
			} else if a != nil {
				changes = append(changes, system.UserChange{Name: name})
			}
		}
		deleted = countNames(changes)
		return changes, nil
	})
	if err != nil {
		return err
	}
	w.Int(int64(deleted))
	return nil
}

// countNames returns the number of distinct user names in changes.
func countNames(changes []system.UserChange) int {
	seen := make(map[string]bool)
	for _, c := range changes {
		seen[c.Name] = true
	}
	return len(seen)
}

func cmdACLDryrun(s caller, args [][]byte, w *resp.Writer) error {
	a := s.shared.Users.Table().Get(string(args[2]))
	if a == nil {
		return resp.Error("ERR User '" + string(args[2]) + "' not found")
	}
	line := args[3:]
	decl, ok := s.shared.Catalog.Lookup(line)
	switch {
	case !ok:
		return resp.Error("ERR Command '" + string(line[0]) + "' not found")
	case !decl.Accepts(len(line)):
		return resp.WrongArity(decl.FullName())
	}
	switch d := a.Check(decl, line); d.Reason {
	case acl.Allowed, acl.DeniedPattern: // Redis checks pattern options only at execution time
		w.OK()
	case acl.DeniedCommand:
		w.BulkString("User " + a.Name + " has no permissions to run the '" + decl.FullName() + "' command")
	default:
		w.BulkString("User " + a.Name + " has no permissions to access the '" + string(line[d.Arg]) + "' " + d.Reason.String())
	}
	return nil
}

func cmdACLGenpass(_ caller, args [][]byte, w *resp.Writer) error {
	const maxBits = 4096
	bits := int64(256)
	if len(args) > 3 {
		return resp.SubcommandSyntax(args[0], args[1])
	}
	if len(args) == 3 {
		var ok bool
		if bits, ok = decimal.ParseInt(args[2]); !ok {
			return resp.ErrNotInteger
		}
	}
	if bits <= 0 || bits > maxBits {
		return resp.Error("ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to " + strconv.Itoa(maxBits))
	}
	digits := (bits + 3) / 4
	random := make([]byte, (digits+1)/2)
	_, _ = rand.Read(random) // never fails
	w.BulkString(hex.EncodeToString(random)[:digits])
	return nil
}

func cmdACLGetuser(s caller, args [][]byte, w *resp.Writer) error {
	a := s.shared.Users.Table().Get(string(args[2]))
	if a == nil {
		w.Null()
		return nil
	}
	w.Map(6)
	w.BulkString("flags")
	flags := a.Flags()
	w.Set(len(flags))
	for _, f := range flags {
		w.BulkString(f)
	}
	w.BulkString("passwords")
	w.Array(len(a.Passwords()))
	for _, p := range a.Passwords() {
		w.BulkString(p.String())
	}
	selectors := a.Selectors()
	writeSelector(w, selectors[0])
	w.BulkString("selectors")
	w.Array(len(selectors) - 1)
	for _, d := range selectors[1:] {
		w.Map(3)
		writeSelector(w, d)
	}
	return nil
}

func writeSelector(w *resp.Writer, d acl.SelectorText) {
	for _, text := range []string{"commands", d.Commands, "keys", d.Keys, "channels", d.Channels} {
		w.BulkString(text)
	}
}

func cmdACLList(s caller, _ [][]byte, w *resp.Writer) error {
	t := s.shared.Users.Table()
	names := t.Names()
	w.Array(len(names))
	for _, name := range names {
		w.BulkString(t.Get(name).String())
	}
	return nil
}

func cmdACLLog(s caller, args [][]byte, w *resp.Writer) error {
	count := int64(10)
	switch {
	case len(args) > 3:
		return resp.SubcommandSyntax(args[0], args[1])
	case len(args) == 3 && spec.Upper(args[2]) == "RESET":
		return s.reset(clusterwide.ACLDenials, args, w)
	case len(args) == 3:
		var ok bool
		if count, ok = decimal.ParseInt(args[2]); !ok {
			return resp.ErrNotInteger
		}
	}
	entries, err := s.view().Denials(int(min(count, math.MaxInt32)))
	if err != nil {
		return err
	}
	now := s.shared.Now()
	w.Array(len(entries))
	for i := range entries {
		e := &entries[i]
		w.Map(10)
		w.BulkString("count")
		w.Int(e.Count)
		for _, text := range []string{"reason", e.ReasonText(), "context", e.Context, "object", e.Object, "username", e.User} {
			w.BulkString(text)
		}
		w.BulkString("age-seconds")
		w.Double(float64(max(0, now.Sub(e.At).Milliseconds())) / 1000)
		w.BulkString("client-info")
		w.BulkString(e.Client)
		w.BulkString("entry-id")
		w.Int(e.ID)
		w.BulkString("timestamp-created")
		w.Int(e.Created.UnixMilli())
		w.BulkString("timestamp-last-updated")
		w.Int(e.At.UnixMilli())
	}
	return nil
}

func cmdACLSetuser(s caller, args [][]byte, w *resp.Writer) error {
	return replyOKOnSuccess(w, s.setUser(string(args[2]), toStrings(args[3:])))
}

func toStrings(args [][]byte) []string {
	list := make([]string, len(args))
	for i, a := range args {
		list[i] = string(a)
	}
	return list
}

// setUser creates or modifies a user on all nodes.
func (s caller) setUser(name string, rules []string) error {
	if err := acl.CheckName(name); err != nil {
		return resp.Error("ERR " + err.Error())
	}
	return s.changeUsers(func(t *users.Table) ([]system.UserChange, error) {
		user := s.shared.Users.Commands.NewUserWith(name, s.shared.RuleOptions())
		if a := t.Get(name); a != nil {
			user = a.User
		}
		_, stored, err := applyRules(s, user, rules)
		if err != nil {
			return nil, resp.Error("ERR " + err.Error())
		}
		return t.Put(name, stored), nil
	})
}

// applyRules applies ACL SETUSER rules to user. It returns the resulting user and the rules to
// store in the log.
func applyRules(s caller, user *acl.User, rules []string) (next *acl.User, stored []string, err error) {
	version, options := s.ruleVersion(), s.shared.RuleOptions()
	user = user.At(version) // a configured user may have newer rules, which must not prevent a change
	if next, err = user.ModifyWith(rules, options); err == nil {
		err = next.CheckFor(version)
	}
	if err != nil {
		return nil, nil, err
	}
	if version < feature.VerbatimRules {
		options.Legacy = true
		if next, err = user.ModifyWith(rules, options); err != nil {
			return nil, nil, err
		}
		return next, next.Rules(), nil
	}
	return next, next.Stored(), nil
}

// ruleVersion returns the cluster version for which rules are stored. An uninitialized node will bootstrap at the
// newest version.
func (s caller) ruleVersion() uint64 { return cmp.Or(s.shared.Machine.Version(), feature.Newest) }

// predictSetuser returns the effect that a queued ACL SETUSER will have on the calling user's own
// account.
func predictSetuser(s caller, account *users.Account, args [][]byte) (f session.Effects) {
	if string(args[2]) != account.Name {
		return f
	}
	if user, _, err := applyRules(s, account.User, toStrings(args[3:])); err == nil {
		f.Account = account.With(user)
	}
	return f
}

func cmdACLUsers(s caller, _ [][]byte, w *resp.Writer) error {
	writeStrings(w, s.shared.Users.Table().Names())
	return nil
}

func cmdACLWhoami(s caller, _ [][]byte, w *resp.Writer) error {
	w.BulkString(s.Account().Name)
	return nil
}

// changeUsers replicates the changes that edit derives from the current user table, if any. It
// returns once this node has applied them.
func (s caller) changeUsers(edit func(t *users.Table) ([]system.UserChange, error)) error {
	if err := s.awaitUsers(); err != nil { // a client must see its own earlier changes
		return err
	}
	if s.shared.Auth.HasProvisional() { // the logins so far should outlive their passwords
		_ = s.shared.Auth.Confirm(s.Context()) // otherwise they end, which is safe
	}
	err := s.ChangeUsers(func() error { return s.retryConflicts(func() error { return s.commitUserChanges(edit) }) })
	if err == nil {
		s.srv.Nodes.View(s.Context(), true).SyncUsers() // the users are shared, whichever port the client uses
	}
	return err
}

func (s caller) commitUserChanges(edit func(t *users.Table) ([]system.UserChange, error)) error {
	t := s.shared.Users.Table()
	changes, err := edit(t)
	if err != nil || len(changes) == 0 {
		return err
	}
	if need := userGrowth(t, changes); need > 0 && need > s.shared.Evictor.Room() {
		return resp.ErrOOM
	}
	var stamps []system.Stamp
	for _, c := range changes {
		stamps = append(stamps, t.Record(c.Name).Stamp(t.Logged(c.Name)))
	}
	claim := s.claim("") // now, because the change may delete the caller
	claim.Kind, claim.After = events.ACL, s.shared.Machine.Applied().Index
	if err := s.replicate(system.UsersSet(t.Revision(), changes...), stamps...); err != nil {
		return err
	}
	if slices.ContainsFunc(changes, func(c system.UserChange) bool { return s.shared.Users.Table().Record(c.Name).Rules != c.Rules }) {
		if _, err := s.shared.Replicator.FollowerBarrier(s.Context()); err != nil {
			return api.ErrUnknownOutcome // committed, but not applied here yet
		}
	}
	for _, c := range changes {
		claim.Subject = c.Name
		s.shared.Events.Attribute(claim)
	}
	return nil
}

// userGrowth estimates the memory that changes add on every node. Two kinds of change count as free, because an
// operator may need them on a full node: disabling any user, and creating or editing a user with short rules while
// there are few users.
func userGrowth(t *users.Table, changes []system.UserChange) (bytes int64) {
	const shortUser, fewUsers, parsedFactor = 1 << 10, 1000, 16
	for _, c := range changes {
		size := len(c.Name) + len(c.Rules)
		grows := len(c.Rules)-len(t.Record(c.Name).Rules) > len("off")-len("on") && c.Rules != users.Tombstone
		if grows && (size > shortUser || t.NumLogged() > fewUsers) {
			bytes += parsedFactor * int64(size)
		}
	}
	return bytes
}
