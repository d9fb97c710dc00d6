package timeseries

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// links holds the other ends of a series' compaction rules. Any of them may be stale; see DESIGN.md.
type links struct {
	hasSource bool
	source    []byte // immutable
	rules     []rule // their destinations differ
}

// The memory of a links and of a rule, without the names.
const linksOverhead, ruleOverhead = 64, 128

func (l *links) size() int {
	if l == nil {
		return 0
	}
	size := linksOverhead + len(l.source)
	for i := range l.rules {
		size += ruleOverhead + len(l.rules[i].dest)
	}
	return size
}

func (l *links) clone() *links {
	if l == nil {
		return nil
	}
	return &links{l.hasSource, l.source, slices.Clone(l.rules)}
}

// rules returns the rules, of which some may be stale.
func (s *Series) rules() []rule {
	if s.links == nil {
		return nil
	}
	return s.links.rules
}

func (s *Series) namesSource(key []byte) bool {
	return s.links != nil && s.links.hasSource && string(s.links.source) == string(key)
}

// ruleTo returns the rule for a destination, or nil.
func (s *Series) ruleTo(dest []byte) *rule {
	rules := s.rules()
	if i := slices.IndexFunc(rules, func(r rule) bool { return string(r.dest) == string(dest) }); i >= 0 {
		return &rules[i]
	}
	return nil
}

// setSource makes s the destination of a rule, and drops its other links.
func (s *Series) setSource(key []byte) {
	s.touch()
	s.links = &links{hasSource: true, source: slices.Clone(key)}
}

// setRules replaces the links of s.
func (s *Series) setRules(rules []rule) {
	if s.touch(); len(rules) == 0 {
		s.links = nil
	} else {
		s.links = &links{rules: rules}
	}
}

// peek returns the series at a key without counting an access, or nil.
func peek(v *keyspace.View, key []byte) *Series { return seriesOf(v.Peek(key)) }

// peekLinked is peek for a key that the series at another key names.
func peekLinked(v *keyspace.View, from, key []byte) *Series {
	v.Spend(command.RankSteps + command.HashSteps(key))
	return seriesOf(v.PeekLinked(from, key))
}

func seriesOf(e keyspace.Entry, exists bool) (s *Series) {
	if exists && e.Type() == TypeID {
		s = e.Value().(*Series)
	}
	return s
}

// editLinked returns a series that peekLinked has found, for writing.
func editLinked(t *keyspace.Txn, key []byte) *Series {
	s, _, _ := keyspace.Edit[*Series](t, key)
	return s
}

// isDestination reports whether dest agrees that the series at key has a rule for it. A series with rules is no
// destination, so a write never cascades.
func isDestination(dest *Series, key []byte) bool {
	return dest != nil && dest.namesSource(key) && len(dest.rules()) == 0
}

// liveRules returns a copy of the rules of the series at key that are not stale.
func (s *Series) liveRules(v *keyspace.View, key []byte) []rule {
	return slices.DeleteFunc(slices.Clone(s.rules()), func(r rule) bool { return !isDestination(peekLinked(v, key, r.dest), key) })
}

// dropStaleRules must be followed by Txn.Changed.
func (s *Series) dropStaleRules(v *keyspace.View, key []byte) {
	if live := s.liveRules(v, key); len(live) < len(s.rules()) {
		s.setRules(live)
	}
}

// sourceOf returns the series that is compacted into the series at key, and the rule that does so. It returns nil unless
// both series name each other, or if the series at key has rules of its own.
func (s *Series) sourceOf(v *keyspace.View, key []byte) (*Series, *rule) {
	if s.links == nil || !s.links.hasSource || len(s.links.rules) > 0 {
		return nil, nil
	}
	if source := peekLinked(v, key, s.links.source); source != nil {
		v.Spend(len(source.rules()))
		if r := source.ruleTo(key); r != nil {
			return source, r
		}
	}
	return nil, nil
}

// Links implements keyspace.Linked.
func (s *Series) Links(v *keyspace.View, key []byte, yield func(other []byte) bool) {
	if source, _ := s.sourceOf(v, key); source != nil {
		yield(s.links.source)
	}
	for _, r := range s.liveRules(v, key) {
		if !yield(r.dest) {
			return
		}
	}
}

// Unlink implements keyspace.Linked.
func (s *Series) Unlink() { s.links = nil }

// CheckRename implements keyspace.Linked.
func (s *Series) CheckRename(to []byte) error {
	if s.links != nil && len(to) > maxLinkedName {
		return errLinkedName
	}
	return nil
}

// Renamed implements keyspace.Linked. A stale link is dropped, because it could count under the new name.
func (s *Series) Renamed(t *keyspace.Txn, from, to []byte) {
	if s.links == nil {
		return
	}
	s = editLinked(t, to)
	if source, _ := s.sourceOf(&t.View, from); source != nil {
		name := s.links.source
		source = editLinked(t, name)
		source.setRules(slices.DeleteFunc(slices.Clone(source.rules()), func(r rule) bool { return string(r.dest) == string(to) }))
		source.ruleTo(from).dest = slices.Clone(to)
		t.Changed(name)
		return
	}
	s.setRules(s.liveRules(&t.View, from))
	t.Changed(to)
	for _, r := range s.rules() {
		editLinked(t, r.dest).setSource(to)
		t.Changed(r.dest)
	}
}
