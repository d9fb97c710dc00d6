package fsm

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/system"
)

// Extras are the parts of the state that Redis has no place for. A backup has them in auxiliary
// fields, which Redis skips.
//
// Sessions and idempotency keys are left out. They say what was done, and a restored cluster does
// not know what was done after its backup: it is safer if it refuses a session than if it runs a
// command again. Members and join tokens belong to the old cluster.
type Extras struct {
	Users []system.User
	// UsersWithheld says that there are users, but that the caller was not allowed to see them.
	UsersWithheld bool
	Settings      []system.Value
	Scripts       [][]byte // those of SCRIPT LOAD
	Fence         uint64   // no fencing number was higher
	NeedsToken    bool     // a node needs a join token
}

// The names of the fields. Each user, setting and script has a field of its own.
const (
	auxUser          = "raftkv-user" // the name in quotes, a blank, the rules
	auxUsersWithheld = "raftkv-users-withheld"
	auxSetting       = "raftkv-setting" // the name, a blank, the number
	auxScript        = "lua"            // as Redis had it before 7.0, so importers know it
	auxFence         = "raftkv-fence"
	auxNeedsToken    = "raftkv-needs-join-token"
)

// Extras returns the snapshot's. The users' rules have the hashes of their passwords, so ask for
// them only for a caller who may run ACL LIST.
func (s *Snapshot) Extras(withUsers bool) Extras {
	state := s.state.System
	e := Extras{Settings: state.Changed(), Fence: max(s.state.Once.Fence(), s.state.Index)}
	_, e.NeedsToken = state.Tokens()
	if users := state.Users(); users != nil && withUsers {
		e.Users = users.List
	} else if users != nil {
		e.UsersWithheld = len(users.List) > 0
	}
	for _, one := range s.state.Scripts.List {
		if one.Loaded {
			e.Scripts = append(e.Scripts, one.Text)
		}
	}
	return e
}

// Aux returns the auxiliary fields.
func (e Extras) Aux() []AuxField {
	fields := []AuxField{{auxFence, strconv.FormatUint(e.Fence, 10)}}
	if e.NeedsToken {
		fields = append(fields, AuxField{auxNeedsToken, "yes"})
	}
	if e.UsersWithheld {
		fields = append(fields, AuxField{auxUsersWithheld, "yes"})
	}
	for _, u := range e.Users {
		fields = append(fields, AuxField{auxUser, strconv.Quote(u.Name) + " " + u.Rules})
	}
	for _, v := range e.Settings {
		fields = append(fields, AuxField{auxSetting, v.Name + " " + strconv.FormatInt(v.N, 10)})
	}
	for _, text := range e.Scripts {
		fields = append(fields, AuxField{auxScript, string(text)})
	}
	return fields
}

// Take adds what an auxiliary field says. It skips scripts, and the fields of others. No error shows a value.
func (e *Extras) Take(name, value string) error {
	var err error
	switch name {
	case auxFence:
		e.Fence, err = strconv.ParseUint(value, 10, 63)
	case auxNeedsToken:
		e.NeedsToken = true
	case auxUsersWithheld:
		e.UsersWithheld = true
	case auxUser:
		var quoted string
		if quoted, err = strconv.QuotedPrefix(value); err == nil {
			user, _ := strconv.Unquote(quoted) // QuotedPrefix has checked it
			e.Users = append(e.Users, system.User{Name: user, Rules: strings.TrimPrefix(value[len(quoted):], " "), Born: 1})
		}
	case auxSetting:
		setting, number, _ := strings.Cut(value, " ")
		v := system.Value{Name: setting}
		if v.N, err = strconv.ParseInt(number, 10, 64); err == nil {
			e.Settings = append(e.Settings, v)
		}
	}
	if err != nil {
		return fmt.Errorf("the auxiliary field %s cannot be read", name)
	}
	return nil
}

// onto returns a state with the users, the settings and the need for a token.
func (e Extras) onto(state *system.State) (_ *system.State, err error) {
	if len(e.Users) > 0 {
		state, err = state.WithUsers(&system.Users{Revision: 1, List: e.Users})
	}
	if err == nil { // a switch of DEBUG is no setting that anybody would expect back
		state, err = state.WithSettings(slices.DeleteFunc(slices.Clone(e.Settings), func(v system.Value) bool { return v.Name == system.ActiveExpire }))
	}
	if err == nil && e.NeedsToken {
		state, err = state.WithTokens(nil, true)
	}
	return state, err
}
