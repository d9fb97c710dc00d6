package permission

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/glob"
	"github.com/raftkv/raftkv/resp/spec"
)

// AllowsPrefixes reports whether one selector allows a call, and grants the access to every key that starts with
// one of the prefixes.
func (r *Permissions) AllowsPrefixes(decl *spec.Command, args [][]byte, prefixes []string, need Access) bool {
	return r == nil || slices.ContainsFunc(r.Selectors, func(s Selector) bool {
		denied := func(prefix string) bool {
			return !slices.ContainsFunc(s.Keys, func(p KeyPattern) bool { return p.May&need == need && glob.MatchesAllWithPrefix(p.Text, prefix) })
		}
		return s.Commands.allow(decl, args) && (s.AllKeys || !slices.ContainsFunc(prefixes, denied))
	})
}

// AllowsRead reports whether one selector allows a call, and reading a key that the call does not name.
func (r *Permissions) AllowsRead(decl *spec.Command, args [][]byte, key []byte) bool {
	return r == nil || slices.ContainsFunc(r.Selectors, func(s Selector) bool {
		return s.Commands.allow(decl, args) && (s.AllKeys || s.allowsKey(key, Reading))
	})
}
