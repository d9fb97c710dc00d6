package indexes

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/search/schema"
)

// A Server describes the search module of a Redis. The zero Server has none.
type Server struct {
	Release Release
	JSON    bool // it has the JSON module too, without which it refuses an index on JSON
}

// Release is a release of the search module. What suits it also suits the later ones.
type Release uint8

// The releases that added something that a definition can use.
const (
	None      Release = iota
	Search26          // in Redis Stack 6.2.6 and 7.0
	Search28          // in Redis Stack 7.2
	Search210         // in Redis Stack 7.4
	Search80
	Search82
)

// Searches reports whether s has the search module.
func (s Server) Searches() bool { return s.Release != None }

// A gap is a part of a definition that a server lacks.
type gap struct {
	what  string
	fatal bool // the server cannot hold the index at all
}

var callsCase = regexp.MustCompile(`(?i)\bcase\s*\(`)

// commonLanguage replaces a language of Redis 8.10 by one that every Release has.
func commonLanguage(language string) string {
	switch language {
	case "malay":
		return "indonesian" // which has the same stemmer
	case "tagalog":
		return schema.DefaultLanguage
	}
	return language
}

// gaps returns the parts of d that s lacks.
func (s Server) gaps(d *schema.Definition) (list []gap) {
	add := func(lacks bool, g gap) {
		if lacks && !slices.Contains(list, g) {
			list = append(list, g)
		}
	}
	const maxGroups = 4096
	add(d.On == schema.JSON && !s.JSON, gap{"the JSON module", true})
	add(s.Release < Search82 && callsCase.MatchString(d.Filter), gap{"the function case", true})
	add(slices.ContainsFunc(d.Synonyms(), func(s schema.Synonym) bool { return len(s.Groups) > maxGroups }), gap{"so many synonym groups", true})
	add(d.NoFields && d.MaxTextFields, gap{"MAXTEXTFIELDS with NOFIELDS", false})
	add(commonLanguage(d.Language) != d.Language, gap{"LANGUAGE " + d.Language + ", which becomes " + commonLanguage(d.Language), false})
	for _, f := range d.Fields {
		v := f.Vector.Type
		add(s.Release < Search28 && f.Type == schema.GeoShape, gap{"GEOSHAPE", true})
		add(s.Release < Search210 && (v == schema.Float16 || v == schema.BFloat16), gap{v.String(), true})
		add(s.Release < Search80 && (v == schema.Int8 || v == schema.Uint8), gap{v.String(), true})
		add(s.Release < Search210 && f.IndexEmpty, gap{"INDEXEMPTY", false})
		add(s.Release < Search210 && f.IndexMissing, gap{"INDEXMISSING", false})
		add(s.Release < Search82 && f.Vector.Algorithm == schema.Vamana, gap{"SVS-VAMANA, which becomes HNSW", false})
	}
	return list
}

// fileGaps is like gaps for an index of c, and adds what only a file cannot express.
func (s Server) fileGaps(c *schema.Catalog, d *schema.Definition) []gap {
	list := s.gaps(d)
	if slices.ContainsFunc(slices.Concat(c.Commands(d)...), func(word string) bool { return strings.Contains(word, "\x00") }) {
		list = append(list, gap{"names with a NUL byte", true})
	}
	hasEpsilon := func(f schema.Field) bool { return f.Vector.Algorithm.HasGraph() && f.Vector.Epsilon != defaultEpsilon }
	if s.Release < Search82 && slices.ContainsFunc(d.Fields, hasEpsilon) {
		list = append(list, gap{"EPSILON in its files", false})
	}
	return list
}

func isFatal(gaps []gap) bool { return slices.ContainsFunc(gaps, func(g gap) bool { return g.fatal }) }

// Losses describes each index of c that s, which must have the search module, does not load as it is defined.
func (s Server) Losses(c *schema.Catalog) (lines []string) {
	for _, d := range c.List() {
		gaps, outcome := s.fileGaps(c, d), "with a change"
		if isFatal(gaps) {
			gaps, outcome = slices.DeleteFunc(gaps, func(g gap) bool { return !g.fatal }), "not at all"
		}
		var names []string
		for _, g := range gaps {
			names = append(names, g.what)
		}
		if len(names) > 0 {
			lines = append(lines, fmt.Sprintf("Redis loads the search index %.200q %s, because the target lacks %s", d.Name, outcome, strings.Join(names, "; ")))
		}
	}
	return lines
}

// Translate returns the command that gives a replica on s the effect of a command that has changed a catalog. If s would
// refuse that command, ok is false, and the replica needs a file instead.
func (s Server) Translate(args [][]byte) (command [][]byte, ok bool) {
	create := args
	switch strings.ToUpper(string(args[0])) {
	case "FT.ALIASADD": // during an import, it also moves an alias
		return append([][]byte{[]byte("FT.ALIASUPDATE")}, args[1:]...), true
	case "FT.ALTER":
		fields := args[2+slices.IndexFunc(args[2:], isWord("ADD"))+1:]
		create = append(schema.Args([]string{"FT.CREATE", "i", "SCHEMA"}), fields...)
	case "FT.CREATE":
	default:
		return args, true
	}
	d, err := schema.ParseCreate(create)
	return args, err == nil && len(s.gaps(d)) == 0 && (s.Release >= Search80 || !slices.ContainsFunc(args, isWord("INDEXALL")))
}

func isWord(word string) func([]byte) bool {
	return func(arg []byte) bool { return strings.EqualFold(string(arg), word) }
}
