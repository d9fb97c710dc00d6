package importer

import (
	"fmt"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/importer/indexes"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/schema"
)

// sendIndexes sends the definitions of search indexes in r, if it has any.
func (c *converter) sendIndexes(w *router, r *rdb.Record, replace bool) error {
	list, err := indexes.FromRecord(r)
	if err != nil {
		c.skip(0, "the definitions of search indexes: "+err.Error())
	}
	for _, x := range list {
		if err := c.sendIndex(w, x, replace); err != nil {
			return err
		}
	}
	return nil
}

// sendIndex sends a definition, or skips it if the cluster cannot hold it.
func (c *converter) sendIndex(w *router, x indexes.Index, replace bool) error {
	commands, err := x.Normalize()
	switch {
	case err != nil:
		c.skip(0, fmt.Sprintf("the search index %.200q: %.200q", x.Name, err))
		return nil
	case c.version != 0 && c.version < feature.Search:
		c.skip(0, fmt.Sprintf("the search index %.200q: %s", x.Name, feature.Unavailable(feature.Search, c.version)))
		return nil
	case replace:
		commands = append([][]string{{"FT.DROPINDEX", x.Name}}, commands...)
	}
	err = w.flushKeys()
	for i := 0; i < len(commands) && err == nil; i++ {
		err = w.home().put(importstep.Command{Args: schema.Args(commands[i])})
	}
	return err
}

// copyIndexes copies the definitions that a server describes in FT.INFO.
func (p *scanPass) copyIndexes(c *client.Conn) error {
	names, err := c.Do("FT._LIST")
	switch client.Code(err) {
	case "ERR": // the server has no search module
		return nil
	case "NOPERM": // Redis says so only if the command exists
		p.conv.skip(0, "the search indexes, because this user may not run FT._LIST")
		return nil
	}
	for i := 0; i < len(names.Elems) && err == nil; i++ {
		var x indexes.Index
		name := names.Elems[i].Text()
		info, failure := c.Do("FT.INFO", name)
		if failure == nil {
			synonyms, _ := c.Do("FT.SYNDUMP", name) // not every server has synonyms, and a lost connection fails the next command
			x, failure = indexes.FromInfo(name, info, synonyms)
		}
		if failure != nil {
			p.conv.skip(0, fmt.Sprintf("the search index %.200q: %.200q", name, failure))
			continue
		}
		p.conv.out.printf("Warning: FT.INFO does not show aliases, PHONETIC, TEMPORARY, EF_RUNTIME or EPSILON, so the index %.200q is copied without them.", name)
		if err := p.conv.sendIndex(p.w, x, true); err != nil {
			return err
		}
	}
	if err != nil {
		return sourceError(c, err)
	}
	return nil
}
