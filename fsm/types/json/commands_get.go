package json

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/document"
	"github.com/raftkv/raftkv/fsm/document/jsonpath"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/spec"
)

var declGet = command.Command{
	Command: spec.Command{
		Name: "JSON.GET", Syntax: "key [INDENT indent] [NEWLINE newline] [SPACE space] [FORMAT STRING | EXPAND1 | EXPAND] [path [path ...]]",
		Group: spec.JSON, Keys: readsKey, Since: "1.0.0", Cost: costOfValue,
		Summary: "Returns the values at one or more paths as JSON text.",
	},
	Read: reader(cmdGet), CountVisits: visits(1, true), Unbounded: mayRepeat,
}

type getOptions struct {
	space  document.Format
	format replyFormat
	paths  [][]byte
}

var defaultPaths = [][]byte{legacyRoot}

// parseGet accepts FORMAT in RESP2 too, unlike Redis, because a stored reply must suit both protocols.
func (c *call) parseGet() (o getOptions, err error) {
	for rest := c.args[2:]; len(rest) > 0; rest = rest[1:] {
		var text *[]byte
		switch arg := rest[0]; {
		case command.Is(arg, "INDENT"):
			text = &o.space.Indent
		case command.Is(arg, "NEWLINE"):
			text = &o.space.Newline
		case command.Is(arg, "SPACE"):
			text = &o.space.Space
		case command.Is(arg, "NOESCAPE"): // has no effect in Redis either
			continue
		case !command.Is(arg, "FORMAT"):
			o.paths = append(o.paths, arg)
			continue
		}
		if rest = rest[1:]; len(rest) == 0 {
			return o, c.wrongArity()
		}
		if text != nil {
			*text = rest[0]
		} else if o.format, err = parseReplyFormat(rest[0]); err != nil || o.format == asStrings {
			return o, errReplyFormat
		}
	}
	if o.format == "" {
		o.format = asString
	}
	if len(o.paths) == 0 {
		o.paths = defaultPaths
	}
	return o, nil
}

func cmdGet(c *call) error {
	o, err := c.parseGet()
	if err != nil {
		return err
	}
	root, exists, err := c.find(c.args[1])
	if !exists {
		c.w.Null()
		return err
	}
	if o.format != asString {
		return c.writeExpanded(root, &o)
	}
	p := c.printer(o.space)
	p.UseBuffer(c.w.Scratch())
	if len(o.paths) == 1 {
		err = c.printPath(&p, root, o.paths[0])
	} else {
		err = c.printPaths(&p, root, o.paths)
	}
	if err != nil {
		return err
	}
	return c.writeText(&p)
}

func (c *call) printPath(p *document.Printer, root document.Value, text []byte) error {
	path, err := c.compileQuery(text)
	if err != nil {
		return err
	}
	return c.printMatches(p, root, path, path.Legacy())
}

// printMatches prints the first match, or an array of all matches. The values of a projection are always an array.
func (c *call) printMatches(p *document.Printer, root document.Value, path *jsonpath.Path, onlyFirst bool) error {
	if values, computed := path.Project(root, &c.meter); computed {
		p.Open('[')
		for _, v := range values {
			p.Value(v)
		}
		p.Close(']')
		return nil
	}
	if onlyFirst {
		match, ok := path.First(root, &c.meter)
		if !ok {
			return errNoPath
		}
		p.Value(match)
		return nil
	}
	p.Open('[')
	path.Each(root, &c.meter, func(match document.Value) bool {
		p.Value(match)
		_, ok := p.Text()
		return ok
	})
	p.Close(']')
	return nil
}

// printPaths prints an object with a member for each path. As in Redis, it omits invalid paths.
func (c *call) printPaths(p *document.Printer, root document.Value, paths [][]byte) error {
	legacy := !slices.ContainsFunc(paths, func(text []byte) bool { return !c.isLegacy(text) })
	c.meter.Spend(2 * command.SortSteps(len(paths)))
	repeats := repeated(paths)
	p.Open('{')
	for i, text := range paths {
		path, err := c.compileQuery(text)
		if isLimit(err) {
			return err
		}
		if err != nil || repeats[i] != i {
			continue
		}
		p.Name(text)
		if err := c.printMatches(p, root, path, legacy); err != nil {
			return err
		}
	}
	p.Close('}')
	return nil
}

// repeated returns, for each word, the index of its first occurrence.
func repeated(words [][]byte) (first []int) {
	order, first := make([]int, len(words)), make([]int, len(words))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(i, j int) int { return cmp.Or(bytes.Compare(words[i], words[j]), cmp.Compare(i, j)) })
	for k, i := range order {
		if first[i] = i; k > 0 && bytes.Equal(words[i], words[order[k-1]]) {
			first[i] = first[order[k-1]]
		}
	}
	return first
}

// writeExpanded replies with an array of matches for each path. In RedisJSON 8.8, an invalid path has none.
func (c *call) writeExpanded(root document.Value, o *getOptions) error {
	c.w.Array(len(o.paths))
	for _, text := range o.paths {
		var matches []document.Value
		if path, err := c.compileQuery(text); err == nil {
			matches = c.results(root, path)
		} else if isLimit(err) || follows810(c.view) {
			return err
		}
		c.w.Array(len(matches))
		for _, match := range matches {
			if err := c.writeAs(o.format, o.space, match); err != nil {
				return err
			}
		}
	}
	return nil
}

var declMGet = command.Command{
	Command: spec.Command{
		Name: "JSON.MGET", Syntax: "key [key ...] path", Reach: spec.ManySlots,
		Group: spec.JSON, Keys: command.AllButLast(spec.RO | spec.Access), Since: "1.0.0", Cost: costOfValue,
		Summary: "Returns the values at a path in each of several documents.",
	},
	ParseMemory: lastPath,
	Read:        reader(cmdMGet), Unbounded: mayRepeat,
	CountVisits: func(_ *command.Command, v *keyspace.View, args command.Args) (n int) {
		for i := 1; i < len(args)-1 && n < command.LongRead; i++ {
			n += pathVisits(v, args[i], args[len(args)-1], true)
		}
		return n
	},

	OneValueAtATime: true,
}

// cmdMGet replies with null instead of any of Redis's errors.
func cmdMGet(c *call) error {
	keys := c.args[1 : len(c.args)-1]
	path, err := c.compileQuery(c.args[len(c.args)-1])
	if isLimit(err) {
		return err
	}
	c.w.Array(len(keys))
	for _, key := range keys {
		p := c.printer(document.Format{})
		root, exists, _ := c.find(key)
		if !exists || path == nil || c.printMatches(&p, root, path, path.Legacy()) != nil {
			c.w.Null()
		} else if err := c.writeText(&p); err != nil {
			return err
		}
		p.Release()
	}
	return nil
}

var declResp = command.Command{
	Command: spec.Command{
		Name: "JSON.RESP", Syntax: "key [path]", Arity: -2,
		Group: spec.JSON, Keys: readsKey, Since: "1.0.0", Cost: costOfValue,
		Summary: "Returns the values at a path as nested arrays.",
	},
	Read: reader(cmdResp), CountVisits: visits(1, true), Unbounded: mayRepeat,
}

func cmdResp(c *call) error {
	root, exists, err := c.find(c.args[1])
	if !exists {
		c.w.Null()
		return err
	}
	c.allow(2 * root.Size()) // every scalar becomes a reply
	path, err := c.compileQuery(c.pathAt(2))
	if err != nil {
		return err
	}
	values, computed := path.Project(root, &c.meter)
	switch {
	case computed:
	case !path.Legacy():
		values = c.matches(root, path)
	default:
		if match, ok := path.First(root, &c.meter); ok {
			return c.writeTree(match, true)
		}
		return errNoPath
	}
	c.w.Array(len(values))
	for i := 0; i < len(values) && err == nil; i++ {
		err = c.writeTree(values[i], true)
	}
	return err
}
