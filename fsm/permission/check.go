package permission

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/glob"
	"github.com/raftkv/raftkv/resp/spec"
)

// maxStackKeys is the number of keys that Check handles without allocating.
const maxStackKeys = 16

// Check decides whether the user may run a command. A single selector must allow the whole call.
// Among several denials, Check picks the same one as acl.c:ACLCheckAllUserCommandPerm.
func (r *Permissions) Check(decl *spec.Command, args [][]byte) Denial {
	if r == nil {
		return Denial{}
	}
	if decl.Inner != nil {
		return r.checkPrefixed(decl, args)
	}
	var buf [maxStackKeys]spec.KeyPos
	keys, keysKnown := buf[:0], true
	if decl.HasKeys() {
		keys, keysKnown = spec.Keys(keys, decl, args)
	}
	worst := Denial{Reason: DeniedCommand}
	for i := range r.Selectors {
		d := r.Selectors[i].check(decl, args, keys, keysKnown)
		if d.Reason == Allowed {
			return d
		}
		if d.Reason > worst.Reason || d.Reason == worst.Reason && d.Arg > worst.Arg {
			worst = d
		}
	}
	return worst
}

// checkPrefixed is Check for a command wrapped in prefixes such as RAFT.ONCE. Each prefix must be
// an allowed command, and the inner command is checked on its own.
func (r *Permissions) checkPrefixed(decl *spec.Command, args [][]byte) Denial {
	skip := 0
	for ; decl.Inner != nil; decl = decl.Inner {
		prefix, words := decl.Prefix, args[skip:]
		skip += prefix.Words
		if prefix.Flags&spec.NoAuth == 0 && !slices.ContainsFunc(r.Selectors, func(s Selector) bool { return s.Commands.allow(prefix, words) }) {
			return Denial{Reason: DeniedCommand, Arg: skip}
		}
	}
	d := r.Check(decl, args[skip:])
	if d.Reason != Allowed && d.Reason != DeniedCommand {
		d.Arg += skip
	}
	return d
}

// check mirrors acl.c:ACLSelectorCheckCmd (7.0). keysKnown is false if the keys could not be
// determined. The parameters are not bundled in a struct, because keys would then escape to the
// heap.
func (s *Selector) check(decl *spec.Command, args [][]byte, keys []spec.KeyPos, keysKnown bool) Denial {
	if decl.Flags&spec.NoAuth == 0 && !s.Commands.allow(decl, args) {
		return Denial{Reason: DeniedCommand}
	}
	if !s.AllKeys {
		for _, k := range keys {
			if !s.allowsKey(args[k.Pos], requiredAccess(k.Flags)) {
				return Denial{Reason: DeniedKey, Arg: k.Pos}
			}
		}
		if !keysKnown { // unknown keys require access to all keys
			return Denial{Reason: DeniedKey, Arg: len(args) - 1}
		}
	}
	if !s.AllChannels {
		if at, ok := s.channelDenied(decl, args); ok {
			return Denial{Reason: DeniedChannel, Arg: at}
		}
	}
	if decl.CallPattern != nil && !s.ReadsAll() {
		if at := decl.CallPattern(args); at > 0 {
			return Denial{Reason: DeniedPattern, Arg: at}
		}
	}
	return Denial{}
}

// ReadsAll mirrors acl.c:ACLSelectorHasUnrestrictedKeyAccess (7.0) for reads.
func (s *Selector) ReadsAll() bool {
	return s.AllKeys || slices.ContainsFunc(s.Keys, func(p KeyPattern) bool { return p.Text == "*" && p.May&Reading != 0 })
}

// CanRead reports whether any selector allows reading key.
func (r *Permissions) CanRead(key []byte) bool {
	return r == nil || slices.ContainsFunc(r.Selectors, func(s Selector) bool { return s.AllKeys || s.allowsKey(key, Reading) })
}

// requiredAccess returns the access that a key's flags require. A command that only checks
// whether the key exists needs none.
func requiredAccess(f spec.KeyFlags) (need Access) {
	if f&spec.Access != 0 {
		need |= Reading
	}
	if f&(spec.Insert|spec.Delete|spec.Update) != 0 {
		need |= Writing
	}
	return need
}

func (s *Selector) allowsKey(key []byte, need Access) bool {
	for i := range s.Keys {
		if p := &s.Keys[i]; p.May&need == need && glob.Match(p.Text, key) {
			return true
		}
	}
	return false
}

// channels returns the range of arguments that are channels, and whether they are patterns. A
// pattern is allowed only if it appears verbatim in the user's rules.
func channels(decl *spec.Command, args [][]byte) (first, last int, patterns bool) {
	switch decl.Name {
	case "PUBLISH", "SPUBLISH":
		return 1, 1, false
	case "SUBSCRIBE", "SSUBSCRIBE":
		return 1, len(args) - 1, false
	case "PSUBSCRIBE":
		return 1, len(args) - 1, true
	}
	return 1, 0, false
}

func (s *Selector) channelDenied(decl *spec.Command, args [][]byte) (at int, denied bool) {
	if decl.Container != "" {
		return 0, false
	}
	first, last, patterns := channels(decl, args)
	for at := first; at <= last; at++ {
		if !s.AllowsChannel(args[at], patterns) {
			return at, true
		}
	}
	return 0, false
}

// AllowsChannel reports whether commands may use a channel, or a pattern of channels.
func (s *Selector) AllowsChannel(name []byte, pattern bool) bool {
	return s.AllChannels || slices.ContainsFunc(s.Channels, func(p string) bool {
		return pattern && p == string(name) || !pattern && glob.Match(p, name)
	})
}
