// Package indexes converts search indexes and spelling dictionaries to and from the forms of Redis's search module. It reads
// them from an RDB file or from FT.INFO as the commands that recreate them, and writes them to files for a Server. It knows
// nothing of documents, or of where the commands and files go.
package indexes

import (
	"fmt"
	"strconv"

	"github.com/raftkv/raftkv/fsm/search/schema"
)

// An Index is a source's definition, which may use options that RaftKV lacks, or one of its spelling dictionaries.
type Index struct {
	Name       string
	Commands   [][]string // an FT.CREATE, then the commands that complete it; for a dictionary, only FT.DICTADD
	Dictionary bool
}

// String names x in a message.
func (x Index) String() string {
	if x.Dictionary {
		return fmt.Sprintf("the spelling dictionary %.200q", x.Name)
	}
	return fmt.Sprintf("the search index %.200q", x.Name)
}

// Normalize returns the fewest commands that have the effect of x's, or the error with which RaftKV refuses them.
func (x *Index) Normalize() ([][]string, error) {
	if x.Dictionary {
		return x.Commands, x.checkDictionary()
	}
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
	return Index{Name: b.name, Commands: append(commands, b.rest...)}
}

func formatFloat(f float64) string { return strconv.FormatFloat(f, 'g', -1, 64) }
