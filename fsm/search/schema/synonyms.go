package schema

import (
	"cmp"
	"iter"
	"math/bits"
	"strings"

	"github.com/tidwall/btree"

	"github.com/raftkv/raftkv/fsm/feature"
)

const synUpdate, skipScan = "FT.SYNUPDATE", "SKIPINITIALSCAN"

// A Synonym lists the groups that a term belongs to. Terms that share a group match each other.
type Synonym struct {
	Term   string // in lowercase
	Groups []string
}

// membership states that a term belongs to a group of synonyms.
type membership struct{ term, group string }

func termFirst(a, b *membership) bool {
	return cmp.Or(strings.Compare(a.term, b.term), strings.Compare(a.group, b.group)) < 0
}

func groupFirst(a, b *membership) bool {
	return cmp.Or(strings.Compare(a.group, b.group), strings.Compare(a.term, b.term)) < 0
}

// synonyms holds the memberships of one definition in copy-on-write trees, so an update costs only its own terms. It is
// immutable once it is in a Definition. A nil *synonyms is empty.
type synonyms struct {
	byTerm, byGroup membershipTree
	// dotted repeats the memberships whose terms contain dottedI, with the terms as queries spell them. It is
	// ordered by term.
	dotted membershipTree
	terms  int // number of distinct terms
	size   int // size of the stored FT.SYNUPDATE commands
}

// membershipTree is a *btree.BTreeG. The interface spares every importer from compiling the tree's methods again.
type membershipTree interface {
	Len() int
	Set(*membership) (*membership, bool)
	Get(*membership) (*membership, bool)
	GetAt(int) (*membership, bool)
	Ascend(from *membership, yield func(*membership) bool)
}

// fork returns a copy of s that may be changed.
func (s *synonyms) fork() *synonyms {
	if s == nil {
		tree := func(less func(a, b *membership) bool) membershipTree {
			return btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})
		}
		return &synonyms{byTerm: tree(termFirst), byGroup: tree(groupFirst), dotted: tree(termFirst)}
	}
	copyOf := func(t membershipTree) membershipTree {
		tree := *t.(*btree.BTreeG[*membership]) // Copy writes to its receiver, and other goroutines read s
		return tree.Copy()
	}
	return &synonyms{copyOf(s.byTerm), copyOf(s.byGroup), copyOf(s.dotted), s.terms, s.size}
}

// add adds terms to a group of the named index.
func (s *synonyms) add(index, group string, terms []string) {
	s.size -= s.headerSize(index, group)
	for _, term := range terms {
		m := &membership{term, group}
		if _, known := s.byTerm.Get(m); known {
			continue
		}
		if first := firstFrom(s.byTerm, membership{term: term}); first == nil || first.term != term {
			s.terms++
		}
		s.byTerm.Set(m)
		s.byGroup.Set(m)
		if strings.Contains(term, dottedI) {
			s.dotted.Set(&membership{undotted(term), group})
		}
		s.size += wordSize(term)
	}
	s.size += s.headerSize(index, group)
}

// firstFrom returns the first membership that is not before m, or nil.
func firstFrom(t membershipTree, m membership) (first *membership) {
	t.Ascend(&m, func(found *membership) bool {
		first = found
		return false
	})
	return first
}

// headerSize returns the size of a group's stored command without its terms.
func (s *synonyms) headerSize(index, group string) (size int) {
	first := firstFrom(s.byGroup, membership{group: group})
	if first == nil || first.group != group {
		return 0
	}
	start, end := s.countBefore(group), s.countBefore(group+"\x00")
	header := commandHeader(index, first)
	for _, word := range header {
		size += wordSize(word)
	}
	return size + uvarintSize(len(header)+end-start)
}

// countBefore returns the number of memberships in the groups that sort before the given one.
func (s *synonyms) countBefore(group string) int {
	low, high := 0, s.byGroup.Len()
	for low < high {
		middle := (low + high) / 2
		if m, _ := s.byGroup.GetAt(middle); m.group < group {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return low
}

func wordSize(word string) int { return uvarintSize(len(word)) + len(word) }

func uvarintSize(n int) int { return (bits.Len(uint(n|1)) + 6) / 7 }

// commandHeader returns the words before the first term of a group.
func commandHeader(index string, first *membership) words {
	header := words{synUpdate, index, first.group}
	// A first term that spells SKIPINITIALSCAN would be parsed as the option. Write it twice, so that the second copy
	// is parsed as a term.
	header.addIf(strings.EqualFold(first.term, skipScan), first.term)
	return header
}

// commands returns an FT.SYNUPDATE for each group.
func (s *synonyms) commands(index string) (commands [][]string) {
	if s == nil {
		return nil
	}
	s.byGroup.Ascend(new(membership), func(m *membership) bool {
		if n := len(commands); n == 0 || commands[n-1][2] != m.group {
			commands = append(commands, commandHeader(index, m))
		}
		commands[len(commands)-1] = append(commands[len(commands)-1], m.term)
		return true
	})
	return commands
}

// NumSynonyms returns the number of terms that belong to a group.
func (d *Definition) NumSynonyms() int {
	if d.synonyms == nil {
		return 0
	}
	return d.synonyms.terms
}

// Synonyms returns the terms that belong to a group. Terms and groups are sorted.
func (d *Definition) Synonyms() []Synonym {
	if d.synonyms == nil {
		return nil
	}
	list := make([]Synonym, 0, d.synonyms.terms)
	d.synonyms.byTerm.Ascend(new(membership), func(m *membership) bool {
		if len(list) == 0 || list[len(list)-1].Term != m.term {
			list = append(list, Synonym{Term: m.term})
		}
		last := &list[len(list)-1]
		last.Groups = append(last.Groups, m.group)
		return true
	})
	return list
}

// GroupsOf returns the groups of synonyms that a term in lowercase belongs to.
func (d *Definition) GroupsOf(term string) (groups []string) {
	if d.synonyms == nil {
		return nil
	}
	for _, tree := range []membershipTree{d.synonyms.byTerm, d.synonyms.dotted} {
		tree.Ascend(&membership{term: term}, func(m *membership) bool {
			if m.term == term {
				groups = append(groups, m.group)
			}
			return m.term == term
		})
	}
	return groups
}

// TermsOf yields the terms of a group of synonyms, in order.
func (d *Definition) TermsOf(group string) iter.Seq[string] {
	return func(yield func(string) bool) {
		if d.synonyms != nil {
			d.synonyms.byGroup.Ascend(&membership{group: group}, func(m *membership) bool { return m.group == group && yield(m.term) })
		}
	}
}

// UpdateSynonyms returns d with the terms that an FT.SYNUPDATE command adds to a group.
func (d *Definition) UpdateSynonyms(args [][]byte) (*Definition, error) {
	return d.UpdateSynonymsAt(feature.Newest, args)
}

// UpdateSynonymsAt is like UpdateSynonyms, but estimates the memory of the change by the rules of the given
// cluster version.
func (d *Definition) UpdateSynonymsAt(version uint64, args [][]byte) (*Definition, error) {
	group, terms, err := parseSynonyms(args)
	if err != nil {
		return nil, err
	}
	next := *d
	if !NewWords(args[3:]).Accept(skipScan) { // as in Alter
		next.Skips = nil
	}
	next.synonyms = d.synonyms.fork()
	next.synonyms.add(d.Name, group, terms)
	dropped := len(encode(d.skipCommands())) - len(encode(next.skipCommands()))
	if err := next.setSize(d.schemaSize - dropped); err != nil {
		return nil, err
	}
	if dropped == 0 && next.size == d.size { // nothing is new
		next.revision = d.revision
	}
	if version >= feature.Search810 {
		const pathBytes = 8 << 10 // the size of the tree nodes that are copied for each added term
		next.unshared = min((1+len(terms))*(pathBytes+MaxName), next.unshared)
	}
	return &next, nil
}

func parseSynonyms(args [][]byte) (group string, terms []string, err error) {
	if err := checkSize(args); err != nil {
		return "", nil, err
	}
	w := NewWords(args[2:])
	group = w.name("group")
	// Synonyms are expanded in queries, so an update applies to all documents without the scan that this skips.
	w.Accept(skipScan)
	for w.Len() > 0 {
		terms = append(terms, lower(w.name("term")))
	}
	return group, terms, w.Err()
}

// decodeSynonyms adds a stored FT.SYNUPDATE to a definition that is being loaded.
func (d *Definition) decodeSynonyms(args [][]byte) error {
	group, terms, err := parseSynonyms(args)
	if err != nil {
		return err
	}
	if d.synonyms == nil {
		d.synonyms = d.synonyms.fork()
	}
	d.synonyms.add(d.Name, group, terms)
	return nil
}
