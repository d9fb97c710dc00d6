package importer

import (
	"fmt"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/rdb/indexes"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp"
)

// sendIndexes sends the definitions of search indexes in r, if it has any. They replace those of the same names.
// The terms of spelling dictionaries are added to the existing ones.
func (c *converter) sendIndexes(w *fanout, r *rdb.Record) error {
	for _, x := range c.indexesIn(r) {
		if err := w.putDefinition(c.defineIndex(x, true)); err != nil {
			return err
		}
	}
	return nil
}

func (c *converter) indexesIn(r *rdb.Record) []indexes.Index {
	list, err := indexes.FromRecord(r)
	if err != nil {
		c.skip(0, "the search indexes or spelling dictionaries: "+err.Error())
	}
	return list
}

// defineIndex returns the commands that define x, or skips it if the cluster cannot hold it.
func (c *converter) defineIndex(x indexes.Index, replace bool) [][]string {
	commands, err := x.Normalize()
	from := uint64(feature.Search)
	if x.Dictionary {
		from = feature.SearchOptions
	}
	switch {
	case err != nil:
		c.skip(0, fmt.Sprintf("%s: %.200q", x, err))
		return nil
	case c.version != 0 && c.version < from:
		c.skip(0, fmt.Sprintf("%s: %s", x, feature.Unavailable(from, c.version)))
		return nil
	case replace && !x.Dictionary:
		return append([][]string{{"FT.DROPINDEX", x.Name}}, commands...)
	}
	return commands
}

func (f *fanout) putDefinition(commands [][]string) error {
	err := f.flushKeys()
	for i := 0; i < len(commands) && err == nil; i++ {
		err = f.home().put(importstep.Command{Args: schema.Args(commands[i])})
	}
	return err
}

// loadIndexes is like sendIndexes, but observes the options of l.
func (l *Load) loadIndexes(r *rdb.Record) (err error) {
	if l.Prefix != "" {
		list, _ := indexes.FromRecord(r) // an unreadable definition is filtered out too
		for _, x := range list {
			l.out.printf("--prefix leaves out %s.", x)
		}
		return nil
	}
	for _, x := range l.conv.indexesIn(r) {
		commands := l.conv.defineIndex(x, !l.keepsKeys())
		if commands != nil && !x.Dictionary && l.keepsKeys() && len(l.targets) > 0 {
			commands, err = l.withoutExisting(x.Name, commands)
		}
		if err == nil {
			err = l.w.putDefinition(commands)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// withoutExisting returns those of an index's commands that change no index or alias of the running cluster.
func (l *Load) withoutExisting(name string, commands [][]string) ([][]string, error) {
	exists, aliases, err := l.findExisting(name, commands)
	switch {
	case isUnavailable(err):
		l.conv.skip(0, fmt.Sprintf("the search index %.200q: cannot check whether it exists, so it needs --replace: %v", name, err))
		return nil, nil
	case err != nil:
		return nil, err
	case exists:
		if l.out.printf("Kept the search index %.200q, which already existed.", name); l.KeepExisting {
			return nil, nil
		}
		return commands[:1], nil // this FT.CREATE changes nothing, and fails if the indexes conflict
	}
	for _, alias := range aliases {
		if l.KeepExisting {
			l.out.printf("Kept the alias %.200q, which already existed.", alias)
		} else {
			l.conv.skip(0, fmt.Sprintf("the alias %.200q: it belongs to another search index (use --replace to move it)", alias))
		}
	}
	return slices.DeleteFunc(commands, func(c []string) bool { return c[0] == "FT.ALIASADD" && slices.Contains(aliases, c[1]) }), nil
}

// findExisting reports whether the cluster has an index, and else returns those of its aliases that are taken.
func (l *Load) findExisting(name string, commands [][]string) (exists bool, aliases []string, err error) {
	err = l.targets[0].with(l.w.home().ctx, func(conn *client.Conn) error {
		names, err := conn.Do("FT._LIST")
		exists, aliases = slices.ContainsFunc(names.Elems, func(v resp.Value) bool { return v.Text() == name }), nil
		if err != nil || exists {
			return err
		}
		for _, c := range commands {
			if c[0] != "FT.ALIASADD" {
				continue
			}
			if _, err := conn.Do("FT.SYNDUMP", c[1]); err == nil { // unlike FT.INFO, it never waits for an index
				aliases = append(aliases, c[1])
			} else if !strings.HasSuffix(err.Error(), string(schema.NoSuchIndex(""))) {
				return err
			}
		}
		return nil
	})
	return exists, aliases, err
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
		if err := p.w.putDefinition(p.conv.defineIndex(x, true)); err != nil {
			return err
		}
	}
	if err != nil {
		return sourceError(c, err)
	}
	return nil
}
