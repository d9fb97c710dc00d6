package verify

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm/importstep"
)

// codeDB is the database of the pseudo-keys that stand for a server's functions and search indexes.
const codeDB = -1

var functions, searchIndexes = key{codeDB, "function libraries"}, key{codeDB, "search indexes"}

// listing holds a server's libraries with their code, or the names of its search indexes.
type listing struct {
	items map[string]string
	err   error // why the server does not list them
	// unknown is set if the server lacks the command. It then has no items, unless the command was renamed.
	unknown bool
}

// readCode returns a listing for each pseudo-key. bounds is as for bounded.
func (s *server) readCode(names []string, bounds *[2]Position) ([]listing, error) {
	if _, err := s.use(0); err != nil { // search indexes belong to database 0
		return nil, err
	}
	commands := [][][]byte{client.Args("INFO", "server")}
	for _, name := range names {
		if name == functions.name {
			commands = append(commands, client.Args("FUNCTION", "LIST", "WITHCODE"))
		} else {
			commands = append(commands, client.Args("FT._LIST"))
		}
	}
	replies, err := s.bounded(commands, bounds)
	if err != nil {
		return nil, err
	}
	major, _, _ := strings.Cut(infoField(replies[0].Text(), "redis_version"), ".")
	listings := make([]listing, len(names))
	for i, r := range replies[1:] {
		l, isFunctions := &listings[i], names[i] == functions.name
		if r.err != nil && !(isFunctions && len(major) == 1 && major < "7") { // older servers have no functions
			l.err, l.unknown = s.refuses(string(commands[i+1][0]), r.err), !isFunctions && client.Code(r.err) == "ERR"
		}
		l.items = make(map[string]string)
		for _, e := range r.Elems {
			code, _ := e.Lookup("library_code")
			if isFunctions {
				e, _ = e.Lookup("library_name")
			}
			l.items[e.Text()] = code.Text()
		}
	}
	return listings, nil
}

// compareCode is like compareKeys for a batch of pseudo-keys.
func (c *Checker) compareCode(b *batch, repair Repair) error {
	for i, name := range b.names {
		if b.contested[i] {
			continue
		}
		if err := c.compareListing(key{codeDB, name}, b.listings[i], repair); err != nil {
			return err
		}
	}
	return nil
}

func (c *Checker) compareListing(k key, theirs listing, repair Repair) error {
	listings, err := c.groups[0].readCode([]string{k.name}, nil)
	if err != nil {
		return err
	}
	ours := listings[0]
	switch {
	case theirs.unknown && len(ours.items) == 0:
		c.results.equal(k)
		return nil
	case theirs.err != nil:
		c.results.unreadable(k, theirs.err)
		return nil
	case ours.err != nil && !ours.unknown:
		c.results.unreadable(k, ours.err)
		return nil
	}
	found, commands := diffListings(k, theirs, ours)
	remaining := found
	if len(commands) > 0 {
		if err := repair.run(commands); err != nil {
			return err
		}
		if listings, err = c.groups[0].readCode([]string{k.name}, nil); err != nil {
			return err
		}
		remaining, _ = diffListings(k, theirs, listings[0])
	}
	for _, what := range found {
		if !slices.Contains(remaining, what) {
			c.results.repaired(k.String() + " " + what)
		}
	}
	if len(remaining) > 0 {
		c.results.differs(k, strings.Join(remaining, ", and "))
	} else {
		c.results.equal(k)
	}
	return nil
}

// diffListings describes the differences, and returns the commands that repair them. A missing index cannot be
// repaired, because FT.INFO does not show its whole definition.
func diffListings(k key, theirs, ours listing) (found []string, commands []importstep.Command) {
	add := func(words ...string) { commands = append(commands, importstep.Command{Args: client.Args(words...)}) }
	for _, name := range slices.Sorted(maps.Keys(ours.items)) {
		code, exists := theirs.items[name]
		switch {
		case !exists:
			found = append(found, fmt.Sprintf("include %.200q, which is not in the source", name))
		case code != ours.items[name]:
			found = append(found, fmt.Sprintf("have other code for %.200q", name))
		default:
			continue
		}
		if k == functions {
			add("FUNCTION", "DELETE", name)
		} else {
			add("FT.DROPINDEX", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(theirs.items)) {
		code, exists := ours.items[name]
		if !exists {
			found = append(found, fmt.Sprintf("lack %.200q", name))
		}
		if k == functions && (!exists || code != theirs.items[name]) {
			add("FUNCTION", "LOAD", theirs.items[name])
		}
	}
	return found, commands
}
