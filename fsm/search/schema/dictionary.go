package schema

import (
	"iter"
	"slices"
	"strings"

	"github.com/tidwall/btree"

	"github.com/raftkv/raftkv/fsm/wire"
	"github.com/raftkv/raftkv/resp"
)

// Limits of the dictionaries. Snapshots are checked against them, so they may never be lowered.
const (
	MaxDictionaries     = 1024
	MaxDictionarySize   = 2_000_000 // the bytes of the terms, plus two for each; fits into one patch to another group
	MaxDictionariesSize = 8_000_000 // the same for all dictionaries

	termOverhead = 2
)

const dictAdd, dictDel = "FT.DICTADD", "FT.DICTDEL"

// A Dictionary is an immutable, named set of terms for FT.SPELLCHECK. It belongs to no index. A nil *Dictionary is empty.
type Dictionary struct {
	Name string

	terms    termSet
	size     int // as MaxDictionarySize counts it
	unshared int // estimates the memory that it does not share with its previous version
}

// termSet is a *btree.Set[string]. The interface spares every importer from compiling the tree's methods again.
type termSet interface {
	Len() int
	Contains(term string) bool
	Scan(yield func(term string) bool)
	Insert(term string)
	Delete(term string)
}

// Len returns the number of terms.
func (d *Dictionary) Len() int {
	if d == nil {
		return 0
	}
	return d.terms.Len()
}

// Has reports whether d has a term, in exactly this case.
func (d *Dictionary) Has(term string) bool { return d != nil && d.terms.Contains(term) }

// Terms yields the terms in the order of their bytes.
func (d *Dictionary) Terms() iter.Seq[string] {
	return func(yield func(string) bool) {
		if d != nil {
			d.terms.Scan(yield)
		}
	}
}

// Command returns the FT.DICTADD that recreates d.
func (d *Dictionary) Command() []string {
	return slices.AppendSeq([]string{dictAdd, d.Name}, d.Terms())
}

// Encode returns the stored form of d, which [Catalog.Load] accepts.
func (d *Dictionary) Encode() []byte { return encode([][]string{d.Command()}) }

// Dictionaries returns the dictionaries, sorted by name. None is empty. The caller must not modify the slice.
func (c *Catalog) Dictionaries() []*Dictionary {
	if c == nil {
		return nil
	}
	return c.dictionaries
}

func (c *Catalog) searchDictionary(name string) (int, bool) {
	return slices.BinarySearchFunc(c.Dictionaries(), name, func(d *Dictionary, name string) int { return strings.Compare(d.Name, name) })
}

// Dictionary returns the dictionary with the given name, or nil.
func (c *Catalog) Dictionary(name string) *Dictionary {
	if i, ok := c.searchDictionary(name); ok {
		return c.dictionaries[i]
	}
	return nil
}

// WithTerms returns c with more terms in a dictionary, which it creates if necessary. It ignores the empty term.
func (c *Catalog) WithTerms(name string, terms [][]byte) (*Catalog, error) {
	old := c.Dictionary(name)
	d := old.fork(name)
	for _, term := range terms {
		if len(term) > MaxName || len(name) > MaxName {
			return nil, resp.Errorf("ERR the name and the terms of a dictionary are limited to %d bytes", MaxName)
		}
		if term := string(term); term != "" && !d.Has(term) {
			d.terms.Insert(term)
			d.size += len(term) + termOverhead
		}
		if d.size > MaxDictionarySize {
			return nil, resp.Errorf("ERR a dictionary is limited to %d bytes", MaxDictionarySize)
		}
	}
	next, size := c.withDictionary(old, d), 0
	for _, d := range next.Dictionaries() {
		size += d.size
	}
	if len(next.Dictionaries()) > MaxDictionaries || size > MaxDictionariesSize {
		return nil, resp.Errorf("ERR a cluster is limited to %d dictionaries with %d bytes in all", MaxDictionaries, MaxDictionariesSize)
	}
	return next, nil
}

// WithoutTerms returns c without some terms of a dictionary. A dictionary goes with its last term.
func (c *Catalog) WithoutTerms(name string, terms [][]byte) *Catalog {
	old := c.Dictionary(name)
	d := old.fork(name)
	for _, term := range terms {
		if len(term) <= MaxName && d.Has(string(term)) {
			d.terms.Delete(string(term))
			d.size -= len(term) + termOverhead
		}
	}
	return c.withDictionary(old, d)
}

// WithoutDictionary returns c without the named dictionary.
func (c *Catalog) WithoutDictionary(name string) *Catalog {
	return c.withDictionary(c.Dictionary(name), newDictionary(name))
}

func newDictionary(name string) *Dictionary {
	return &Dictionary{Name: name, terms: new(btree.Set[string])}
}

// fork returns a copy of d that may be changed.
func (d *Dictionary) fork(name string) *Dictionary {
	if d == nil {
		return newDictionary(name)
	}
	next, terms := *d, *d.terms.(*btree.Set[string]) // Copy writes to its receiver, and other goroutines read d
	next.terms = terms.Copy()
	return &next
}

// withDictionary replaces old by d, which has either more terms or fewer.
func (c *Catalog) withDictionary(old, d *Dictionary) *Catalog {
	const pathBytes = 4 << 10 // the size of the tree nodes that are copied for each changed term
	changes := max(d.Len()-old.Len(), old.Len()-d.Len())
	if changes == 0 {
		return c
	}
	d.unshared = min(changes*(pathBytes+MaxName), d.size+termBytes*d.Len())
	next := c.clone()
	switch i, _ := c.searchDictionary(d.Name); {
	case old == nil:
		next.dictionaries = slices.Insert(next.dictionaries, i, d)
	case d.Len() > 0:
		next.dictionaries[i] = d
	default:
		next.dictionaries = slices.Delete(next.dictionaries, i, i+1)
	}
	return next.orNil()
}

// isDictionary reports whether a stored form is that of a dictionary.
func isDictionary(data []byte) bool {
	c := wire.NewCursor(data)
	return c.Count() > 0 && string(c.Bytes()) == dictAdd
}

func (c *Catalog) loadDictionary(data []byte) (*Catalog, error) {
	cursor := wire.NewCursor(data)
	args := decodeCommand(&cursor)
	if err := cursor.Err(); err != nil {
		return nil, err
	}
	return c.WithoutDictionary(string(args[1])).WithTerms(string(args[1]), args[2:])
}

// dictionaryCommandsTo is the part of CommandsTo for dictionaries.
func (c *Catalog) dictionaryCommandsTo(next *Catalog) [][]string {
	return append(c.termsBeyond(next, dictDel), next.termsBeyond(c, dictAdd)...)
}

// termsBeyond returns a command for each dictionary of c that has terms that it lacks in other.
func (c *Catalog) termsBeyond(other *Catalog, name string) (commands [][]string) {
	for _, d := range c.Dictionaries() {
		command, same := words{name, d.Name}, other.Dictionary(d.Name)
		if same == d {
			continue
		}
		for term := range d.Terms() {
			command.addIf(!same.Has(term), term)
		}
		if len(command) > 2 {
			commands = append(commands, command)
		}
	}
	return commands
}
