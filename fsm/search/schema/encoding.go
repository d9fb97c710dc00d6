package schema

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/wire"
	"github.com/raftkv/raftkv/resp"
)

// A definition is stored as the commands that recreate it, so the parser validates what a snapshot loads:
//
//	definition: command...
//	command:    count of arguments, then the length and bytes of each

// Commands returns an FT.CREATE for d, followed by any commands that complete it. Redis accepts them too.
func (d *Definition) Commands() [][]string {
	return append(d.schemaCommands(), d.synonyms.commands(d.Name)...)
}

// schemaCommands is Commands without the synonyms.
func (d *Definition) schemaCommands() (commands [][]string) {
	c := words{"FT.CREATE", d.Name, "ON", d.On.String()}
	c.addList("PREFIX", d.Prefixes)
	c.addIf(d.Filter != "", "FILTER", d.Filter)
	c.addIf(d.Language != DefaultLanguage, "LANGUAGE", d.Language)
	c.addIf(d.LanguageField != "", "LANGUAGE_FIELD", d.LanguageField)
	c.addIf(d.Score != 1, "SCORE", formatFloat(d.Score))
	c.addIf(d.ScoreField != "", "SCORE_FIELD", d.ScoreField)
	c.addIf(d.PayloadField != "", "PAYLOAD_FIELD", d.PayloadField)
	c.addIf(d.IndexAll, "INDEXALL", "ENABLE")
	if c = append(c, d.options()...); d.CustomStopWords {
		c.addList("STOPWORDS", d.StopWords)
	}
	c = append(c, "SCHEMA")
	for i := range d.Fields {
		if i > 0 && d.Fields[i-1].takesOption(d.Fields[i].Identifier) { // such as a field named weight after a text field
			commands, c = append(commands, c), words{"FT.ALTER", d.Name, "SCHEMA", "ADD"}
		}
		c = append(c, d.Fields[i].declaration()...)
	}
	return append(commands, c)
}

// takesOption reports whether a word that follows the declaration of f could be taken for one of its options.
func (f Field) takesOption(word string) bool {
	w := NewWords([][]byte{[]byte(word)})
	return f.parseOption(w) || f.parseStorage(w, Hash) || w.Accept("UNF")
}

// options returns the flags of d, in the order of FT.INFO.
func (d *Definition) options() (c words) {
	c.addIf(d.NoFrequencies, "NOFREQS")
	c.addIf(d.NoFields, "NOFIELDS")
	c.addIf(d.NoOffsets, "NOOFFSETS")
	c.addIf(d.NoHighlight, "NOHL")
	c.addIf(d.MaxTextFields, "MAXTEXTFIELDS")
	return c
}

func (f *Field) declaration() words {
	c := words{f.Identifier}
	c.addIf(f.Name != f.Identifier, "AS", f.Name)
	if c = append(c, f.Type.String()); f.Type == Vector {
		v := &f.Vector
		parameters := words{"TYPE", v.Type.String(), "DIM", strconv.Itoa(v.Dim), "DISTANCE_METRIC", v.Metric.String()}
		parameters.addIf(v.Algorithm == HNSW, "M", strconv.Itoa(v.M), "EF_CONSTRUCTION", strconv.Itoa(v.EFConstruction),
			"EF_RUNTIME", strconv.Itoa(v.EFRuntime), "EPSILON", formatFloat(v.Epsilon))
		parameters.addIf(v.Algorithm == Vamana, v.vamanaParameters()...)
		c.addList(v.Algorithm.String(), parameters)
	}
	c.addIf(f.Type == GeoShape, f.Coordinates.String())
	c.addIf(f.Type == Text && f.Weight != 1, "WEIGHT", formatFloat(f.Weight))
	c.addIf(f.NoStem, "NOSTEM")
	c.addIf(f.Phonetic, "PHONETIC", "dm:en")
	c.addIf(f.Separator != 0, "SEPARATOR", string([]byte{f.Separator}))
	c.addIf(f.CaseSensitive, "CASESENSITIVE")
	c.addIf(f.SuffixTrie, "WITHSUFFIXTRIE")
	c.addIf(f.IndexEmpty, "INDEXEMPTY")
	c.addIf(f.IndexMissing, "INDEXMISSING")
	c.addIf(f.Sortable, "SORTABLE")
	c.addIf(f.Unnormalized, "UNF")
	c.addIf(f.NoIndex, "NOINDEX")
	return c
}

type words []string

func (c *words) addIf(condition bool, more ...string) {
	if condition {
		*c = append(*c, more...)
	}
}

func (c *words) addList(keyword string, list []string) {
	*c = append(append(*c, keyword, strconv.Itoa(len(list))), list...)
}

func formatFloat(f float64) string { return strconv.FormatFloat(f, 'g', -1, 64) }

// Args converts one of the results of Commands.
func Args(command []string) [][]byte {
	args := make([][]byte, len(command))
	for i, word := range command {
		args[i] = []byte(word)
	}
	return args
}

// Quote returns each command as a line for redis-cli, in printable ASCII.
func Quote(commands [][]string) (lines []string) {
	for _, c := range commands {
		var line []byte
		for _, word := range c {
			quoted := resp.AppendQuoted(nil, []byte(word))
			if word != "" && len(quoted) == len(word)+2 && !strings.ContainsAny(word, " '") {
				quoted = []byte(word)
			}
			line = append(append(line, ' '), quoted...)
		}
		lines = append(lines, string(line[1:]))
	}
	return lines
}

func encode(commands [][]string) (b []byte) {
	for _, c := range commands {
		b = binary.AppendUvarint(b, uint64(len(c)))
		for _, word := range c {
			b = append(binary.AppendUvarint(b, uint64(len(word))), word...)
		}
	}
	return b
}

func decodeCommand(c *wire.Cursor) (args [][]byte) {
	for n := c.Count(); n > 0; n-- {
		args = append(args, c.Bytes())
	}
	if len(args) < 3 {
		c.Fail(errors.New("short command"))
	}
	return args
}

// seal completes a new definition, unless err is set.
func (d *Definition) seal(err error) (*Definition, error) {
	if err != nil {
		return nil, err
	}
	if err := d.setSize(len(encode(append(d.schemaCommands(), d.skipCommands()...)))); err != nil {
		return nil, err
	}
	d.indexTerms()
	return d, nil
}

// setSize records the size of a changed definition. schemaSize is the size of its stored form without the synonyms.
func (d *Definition) setSize(schemaSize int) error {
	if d.schemaSize, d.size = schemaSize, schemaSize; d.synonyms != nil {
		d.size += d.synonyms.size
	}
	if d.size > MaxSize {
		return errTooLarge
	}
	d.unshared, d.revision = perStoredByte*d.size, new(revisionCache)
	return nil
}

// Revision returns a hash of the stored form, which identifies a definition across groups, rollbacks and restores. The
// first call reads the whole definition, so code that runs for every change should use Equal.
func (d *Definition) Revision() uint64 {
	return *d.revision.Get(struct{}{}, func() *uint64 {
		sum := sha256.Sum256(encode(d.storedCommands()))
		return new(binary.BigEndian.Uint64(sum[:]))
	})
}

// Equal reports whether two definitions have the same stored form.
func (d *Definition) Equal(other *Definition) bool {
	return d.revision == other.revision || d.size == other.size && d.Revision() == other.Revision()
}

// Size returns the length of d's stored form, without its aliases.
func (d *Definition) Size() int { return d.size }
