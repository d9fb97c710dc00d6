package schema

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/wire"
	"github.com/raftkv/raftkv/resp"
)

// Limits of a catalog. Snapshots are checked against them, so they may never be lowered.
const (
	MaxIndexes     = 1024
	MaxAliases     = 64       // of one index
	MaxCatalogSize = 16 << 20 // the sum of Definition.Size
)

// A Catalog is an immutable set of definitions, their aliases, and dictionaries. A nil *Catalog is empty.
type Catalog struct {
	definitions []*Definition // sorted by name
	aliases     [][]string    // of each definition, sorted
	drops       []Drop        // sorted by name; no definition has one of these names
	progressOf  *Catalog      // see SameIndexes

	dictionaries []*Dictionary // sorted by name
}

// List returns the definitions, sorted by name. The caller must not modify the slice.
func (c *Catalog) List() []*Definition {
	if c == nil {
		return nil
	}
	return c.definitions
}

func (c *Catalog) search(name string) (int, bool) {
	return slices.BinarySearchFunc(c.List(), name, func(d *Definition, name string) int { return strings.Compare(d.Name, name) })
}

// Get returns the definition with the given name, or nil.
func (c *Catalog) Get(name string) *Definition {
	if i, ok := c.search(name); ok {
		return c.definitions[i]
	}
	return nil
}

// Resolve is like Get, but also accepts an alias. An index hides an alias of the same name.
func (c *Catalog) Resolve(name string) *Definition {
	if d := c.Get(name); d != nil {
		return d
	}
	return c.Aliased(name)
}

// Aliased returns the definition that has the given alias, or nil.
func (c *Catalog) Aliased(alias string) *Definition {
	for i, d := range c.List() {
		if _, ok := slices.BinarySearch(c.aliases[i], alias); ok {
			return d
		}
	}
	return nil
}

// Aliases returns the sorted aliases of an index. The caller must not modify the slice.
func (c *Catalog) Aliases(name string) []string {
	if i, ok := c.search(name); ok {
		return c.aliases[i]
	}
	return nil
}

func (c *Catalog) clone() *Catalog {
	if c == nil {
		return new(Catalog)
	}
	return &Catalog{slices.Clone(c.definitions), slices.Clone(c.aliases), slices.Clone(c.drops), nil, slices.Clone(c.dictionaries)}
}

// orNil returns nil if c is empty.
func (c *Catalog) orNil() *Catalog {
	if len(c.definitions)+len(c.drops)+len(c.dictionaries) == 0 {
		return nil
	}
	return c
}

// With returns c with d, which replaces any definition of the same name and keeps its aliases.
func (c *Catalog) With(d *Definition) (*Catalog, error) {
	if _, taken := c.Dropping(d.Name); taken {
		return nil, ErrStillDropping
	}
	next := c.clone()
	if i, ok := c.search(d.Name); ok {
		next.definitions[i] = d
	} else {
		next.definitions, next.aliases = slices.Insert(next.definitions, i, d), slices.Insert(next.aliases, i, nil)
	}
	size := 0
	for _, d := range next.definitions {
		size += d.size
	}
	for _, d := range next.drops {
		size += d.size
	}
	switch {
	case len(next.definitions)+len(next.drops) > MaxIndexes:
		return nil, resp.Errorf("ERR a cluster is limited to %d indexes", MaxIndexes)
	case size > MaxCatalogSize:
		return nil, resp.Errorf("ERR the definitions of all indexes are limited to %d bytes", MaxCatalogSize)
	}
	return next, nil
}

// SizeBeyond estimates the memory that c does not share with old.
func (c *Catalog) SizeBeyond(old *Catalog) int {
	const perIndex = 32
	size, rest := perIndex*(len(c.List())+len(c.Drops())), old.List()
	for _, d := range c.List() {
		for len(rest) > 0 && rest[0] != d && rest[0].Name < d.Name {
			rest = rest[1:]
		}
		if len(rest) == 0 || rest[0] != d {
			size += d.unshared
		}
	}
	for i, d := range c.Dictionaries() {
		if size += perIndex; (i >= len(old.Dictionaries()) || old.dictionaries[i] != d) && old.Dictionary(d.Name) != d {
			size += d.unshared
		}
	}
	return size
}

// Estimates of the memory for each byte of a stored definition, and for a term or alias without its text.
const perStoredByte, termBytes = 16, 48

// Memory estimates the memory of the definitions, aliases and dictionaries. It is the same on all replicas.
func (c *Catalog) Memory() (bytes int64) {
	for i, d := range c.List() {
		bytes += int64(perStoredByte * d.size)
		for _, alias := range c.aliases[i] {
			bytes += int64(termBytes + len(alias))
		}
	}
	for _, d := range c.Dictionaries() {
		bytes += int64(d.size + termBytes*d.Len())
	}
	return bytes
}

// Without returns c without the named index and its aliases, or without the unfinished drop of that name.
func (c *Catalog) Without(name string) *Catalog {
	i, defined := c.search(name)
	j, dropping := c.searchDrop(name)
	if !defined && !dropping {
		return c
	}
	next := c.clone()
	if dropping {
		next.drops = slices.Delete(next.drops, j, j+1)
	} else {
		next.definitions, next.aliases = slices.Delete(next.definitions, i, i+1), slices.Delete(next.aliases, i, i+1)
	}
	return next.orNil()
}

// WithAlias returns c with a new alias of the named index.
func (c *Catalog) WithAlias(alias, name string) (*Catalog, error) {
	i, ok := c.search(name)
	switch {
	case !ok:
		return nil, resp.Error("Unknown index name (or name is an alias itself)")
	case c.Aliased(alias) != nil:
		return nil, resp.Error("Alias already exists")
	case len(alias) > MaxName || len(c.aliases[i]) == MaxAliases:
		return nil, resp.Errorf("ERR an index is limited to %d aliases of %d bytes", MaxAliases, MaxName)
	}
	next := c.clone()
	at, _ := slices.BinarySearch(c.aliases[i], alias)
	next.aliases[i] = slices.Insert(slices.Clone(c.aliases[i]), at, alias)
	return next, nil
}

// WithoutAlias returns c without the given alias.
func (c *Catalog) WithoutAlias(alias string) *Catalog {
	d := c.Aliased(alias)
	if d == nil {
		return c
	}
	next := c.clone()
	i, _ := c.search(d.Name)
	next.aliases[i] = slices.DeleteFunc(slices.Clone(c.aliases[i]), func(a string) bool { return a == alias })
	return next
}

// Commands returns the commands that recreate d, which must be in c, with its synonyms and aliases.
func (c *Catalog) Commands(d *Definition) [][]string {
	return append(d.Commands(), aliasCommands(d.Name, c.Aliases(d.Name))...)
}

func aliasCommands(name string, aliases []string) (commands [][]string) {
	for _, alias := range aliases {
		commands = append(commands, []string{"FT.ALIASADD", alias, name})
	}
	return commands
}

// Encode returns the stored form of d, which must be in c, with its aliases.
func (c *Catalog) Encode(d *Definition) []byte {
	return encode(append(d.storedCommands(), aliasCommands(d.Name, c.Aliases(d.Name))...))
}

// Stored yields the name and stored form of each index, and then of each unfinished drop.
func (c *Catalog) Stored() iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		for _, d := range c.List() {
			if !yield(d.Name, c.Encode(d)) {
				return
			}
		}
		for _, d := range c.Drops() {
			if !yield(d.Name, d.encode()) {
				return
			}
		}
	}
}

// Common is like Stored, without the progress of drops, which differs between groups.
func (c *Catalog) Common() iter.Seq2[string, []byte] {
	for _, d := range c.Drops() {
		c = c.WithScanned(d.Name, 0)
	}
	return c.Stored()
}

// Load returns c with a stored form, which replaces any index or dictionary of the same name. An index takes over its
// aliases from other indexes.
func (c *Catalog) Load(data []byte) (*Catalog, error) {
	if isDictionary(data) {
		next, err := c.loadDictionary(data)
		if err != nil {
			return nil, fmt.Errorf("invalid dictionary: %w", err)
		}
		return next, nil
	}
	d, aliases, err := decode(data)
	if err == nil {
		c, err = c.Without(d.Name).With(d.Definition)
	}
	for i := 0; i < len(aliases) && err == nil && d.ID == 0; i++ {
		c, err = c.WithoutAlias(aliases[i]).WithAlias(aliases[i], d.Name)
	}
	if err != nil {
		return nil, fmt.Errorf("invalid index definition: %w", err)
	}
	if d.ID != 0 {
		d.Aliases = aliases
		c = c.withDrop(d)
	}
	return c, nil
}

// FromCommands returns the catalog of the one index that an FT.CREATE and the commands after it define.
func FromCommands(commands [][]string) (*Catalog, error) {
	c, err := (*Catalog)(nil).Load(encode(commands))
	return c, errors.Unwrap(err)
}

// decode parses a stored form. The ID is 0 unless it is that of a drop.
func decode(data []byte) (d Drop, aliases []string, err error) {
	for c := wire.NewCursor(data); err == nil && (d.Definition == nil || c.Len() > 0); {
		switch args := decodeCommand(&c); {
		case c.Err() != nil:
			err = c.Err()
		case d.Definition == nil:
			d.Definition, err = ParseCreate(args)
		case string(args[0]) == "FT.ALTER" && len(args) > 4:
			w := NewWords(args[4:])
			d.parseFields(w)
			err = w.Err()
		case string(args[0]) == "FT.ALIASADD":
			aliases = append(aliases, string(args[1]))
		case string(args[0]) == synUpdate:
			err = d.decodeSynonyms(args)
		case string(args[0]) == dropMarker:
			err = d.decodeMarker(args)
		case string(args[0]) == skipMarker:
			err = d.decodeSkip(args)
		default:
			err = errors.New("unknown command")
		}
	}
	if err == nil {
		d.MaxTextFields = d.MaxTextFields || d.textFields() > narrowTextFields && !d.NoFields
		d.Definition, err = d.seal(nil)
	}
	return d, aliases, err
}

func (c *Catalog) has(d *Definition) bool {
	same := c.Get(d.Name)
	return same != nil && same.Equal(d)
}

// CommandsTo returns commands that turn c into next. They recreate an index that has changed.
func (c *Catalog) CommandsTo(next *Catalog) (commands [][]string) {
	for i, d := range c.List() {
		if !next.has(d) {
			commands = append(commands, []string{"FT.DROPINDEX", d.Name})
			continue
		}
		for _, alias := range c.aliases[i] {
			if !slices.Contains(next.Aliases(d.Name), alias) {
				commands = append(commands, []string{"FT.ALIASDEL", alias})
			}
		}
	}
	for i, d := range next.List() {
		if !c.has(d) {
			commands = append(commands, next.Commands(d)...)
			continue
		}
		for _, alias := range next.aliases[i] {
			if !slices.Contains(c.Aliases(d.Name), alias) {
				commands = append(commands, []string{"FT.ALIASADD", alias, d.Name})
			}
		}
	}
	return append(commands, c.dictionaryCommandsTo(next)...)
}
