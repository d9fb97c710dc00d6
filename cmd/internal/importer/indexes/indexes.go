// Package indexes reads the definitions of search indexes from an RDB file or from a server's FT.INFO, as the commands
// that recreate them. It knows nothing of the destination.
package indexes

import (
	"strconv"

	"github.com/raftkv/raftkv/fsm/search/schema"
)

// An Index is a source's definition, which may use options that RaftKV lacks.
type Index struct {
	Name     string
	Commands [][]string // an FT.CREATE, then the commands that complete it
}

// Normalize returns the fewest commands that have the effect of x's, or the error with which RaftKV refuses them.
func (x *Index) Normalize() ([][]string, error) {
	c, err := schema.FromCommands(x.Commands)
	if err != nil {
		return nil, err
	}
	return c.Commands(c.List()[0]), nil
}

// A builder assembles an Index.
type builder struct {
	name    string
	options []string
	fields  [][]string
	rest    [][]string
}

func (b *builder) option(words ...string) { b.options = append(b.options, words...) }

func (b *builder) list(keyword string, list []string) {
	b.option(append([]string{keyword, strconv.Itoa(len(list))}, list...)...)
}

func (b *builder) synonym(term, group string) {
	b.rest = append(b.rest, []string{"FT.SYNUPDATE", b.name, group, "SKIPINITIALSCAN", term})
}

func (b *builder) index() Index {
	commands := [][]string{append(append([]string{"FT.CREATE", b.name}, b.options...), "SCHEMA")}
	for i, field := range b.fields {
		if i > 0 { // the field may be named like an option of the previous one
			commands = append(commands, []string{"FT.ALTER", b.name, "SCHEMA", "ADD"})
		}
		commands[len(commands)-1] = append(commands[len(commands)-1], field...)
	}
	return Index{b.name, append(commands, b.rest...)}
}

func formatFloat(f float64) string { return strconv.FormatFloat(f, 'g', -1, 64) }
