package schema

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/cfloat"
	"github.com/raftkv/raftkv/fsm/search/schema/expr"
	"github.com/raftkv/raftkv/resp"
)

// Limits of a definition. Snapshots are checked against them, so they may never be lowered.
const (
	MaxFields     = 1024
	MaxTextFields = 128
	MaxPrefixes   = 1024
	MaxStopWords  = 1024
	MaxDim        = 32768
	MaxM          = 512
	MaxEF         = 1 << 16
	MaxName       = 1024    // bytes in the name of an index, alias or field, in an identifier, or in a prefix
	MaxSize       = 1 << 20 // bytes of the commands that recreate a definition with its synonyms

	narrowTextFields = 32 // see Definition.MaxTextFields
)

// languages lists the languages that search can analyze.
var languages = []string{
	"arabic", "chinese", "danish", "dutch", "english", "finnish", "french", "german", "hungarian", "indonesian", "irish", "italian",
	"malay", "norwegian", "portuguese", "romanian", "russian", "spanish", "swedish", "tagalog", "tamil", "turkish",
}

// missingLanguages lists the other languages of Redis.
var missingLanguages = []string{"armenian", "basque", "catalan", "greek", "hindi", "lithuanian", "nepali", "serbian", "yiddish"}

// checkLanguage returns an error unless a cluster version has the language.
func checkLanguage(language string, version uint64) error {
	switch old := version < feature.Search810; {
	case slices.Contains(missingLanguages, language), language == "indonesian" && old, language == "chinese" && version < feature.SearchOptions:
		return Unsupported("LANGUAGE " + language)
	case !slices.Contains(languages, language), (language == "malay" || language == "tagalog") && old:
		return resp.Error("Invalid language")
	}
	return nil
}

// ParseCreate parses an FT.CREATE command, whose name is args[0]. It does not check the syntax of JSON paths.
func ParseCreate(args [][]byte) (*Definition, error) { return ParseCreateAt(feature.Newest, args) }

// ParseCreateAt is like ParseCreate, but accepts only what a cluster version has.
func ParseCreateAt(version uint64, args [][]byte) (*Definition, error) {
	return parseCreate(version, args, false)
}

// PeekCreate is like ParseCreateAt, but for a permission check, which runs before the command has reserved memory. From
// feature.ReservedMemory it therefore accepts any FILTER without parsing it.
func PeekCreate(version uint64, args [][]byte) (*Definition, error) {
	return parseCreate(version, args, version >= feature.ReservedMemory)
}

func parseCreate(version uint64, args [][]byte, anyFilter bool) (*Definition, error) {
	if err := checkSize(args); err != nil {
		return nil, err
	}
	w := &Words{rest: args[1:], basic: version < feature.SearchOptions, anyFilter: anyFilter}
	d := &Definition{Name: w.name("index"), Language: DefaultLanguage, Score: 1, StopWords: defaultStopWords}
	for w.Len() > 0 && (d.parseRule(w, version) || d.parseOption(w)) {
	}
	switch {
	case w.Len() == 0:
		w.Failf("No schema found")
	case !w.Accept("SCHEMA"):
		w.Failf("Unknown argument `%s`", expr.Clip(w.Text("")))
	case w.Len() == 0:
		w.Failf("Fields arguments are missing")
	}
	if len(d.Prefixes) == 0 {
		d.Prefixes = []string{""}
	}
	d.parseFields(w)
	d.MaxTextFields = d.MaxTextFields || d.textFields() > narrowTextFields && !d.NoFields
	return d.seal(w.Err())
}

// Alter returns d with the fields that an FT.ALTER command adds.
func (d *Definition) Alter(args [][]byte) (*Definition, error) {
	return d.AlterAt(feature.Newest, args)
}

// AlterAt is like Alter, but accepts only what a cluster version has.
func (d *Definition) AlterAt(version uint64, args [][]byte) (*Definition, error) {
	if err := checkSize(args); err != nil {
		return nil, err
	}
	w := &Words{rest: args[2:], basic: version < feature.SearchOptions}
	next := *d
	if next.Skips = nil; w.acceptNew("SKIPINITIALSCAN") { // as in Redis, a scan also finds the keys that were skipped before
		next.Skips = append(slices.Clip(d.Skips), Skip{Field: len(d.Fields)})
	}
	switch {
	case !w.Accept("SCHEMA"):
		w.Failf("ALTER must be followed by SCHEMA")
	case !w.Accept("ADD"):
		w.Failf("Unknown action passed to ALTER SCHEMA")
	case w.Len() == 0:
		w.Failf("No fields provided")
	}
	next.Fields = slices.Clone(d.Fields)
	if next.parseFields(w); next.textFields() > narrowTextFields && !d.MaxTextFields && !d.NoFields {
		w.Failf("Cannot add more fields. Declare index with wide fields to allow adding unlimited fields")
	}
	return next.seal(w.Err())
}

// Extends reports whether d is other, apart from added fields, synonyms and skips.
func (d *Definition) Extends(other *Definition) bool {
	base := *d
	base.Fields, base.synonyms = d.Fields[:min(len(d.Fields), len(other.Fields))], other.synonyms
	base.Skips = other.Skips
	_, err := base.seal(nil)
	return err == nil && base.Equal(other)
}

// HasFields reports whether d has all the fields that the given arguments of a schema declare.
func (d *Definition) HasFields(declarations [][]byte) bool {
	w, other := NewWords(declarations), Definition{On: d.On}
	other.parseFields(w)
	return w.Err() == nil && !slices.ContainsFunc(other.Fields, func(f Field) bool { return !slices.Contains(d.Fields, f) })
}

var errTooLarge = resp.Errorf("ERR the definition of an index is limited to %d bytes", MaxSize)

func checkSize(args [][]byte) error {
	size := 0
	for _, arg := range args {
		size += len(arg) + 1
	}
	if size > MaxSize {
		return errTooLarge
	}
	return nil
}

// name reads an argument that MaxName limits.
func (w *Words) name(what string) string { return w.limited(w.Text(what)) }

func (w *Words) limited(name string) string {
	if len(name) > MaxName {
		w.Failf("ERR names, paths and prefixes are limited to %d bytes", MaxName)
	}
	return name
}

// parseRule parses an option that selects or describes documents, and reports whether there was one.
func (d *Definition) parseRule(w *Words, version uint64) bool {
	switch {
	case w.Accept("ON"):
		name := w.Text("ON")
		i := slices.IndexFunc(keyTypeNames, func(s string) bool { return strings.EqualFold(s, name) })
		if d.On = KeyType(max(i, 0)); i < 0 {
			w.Failf("Invalid rule type: %s", expr.Clip(name))
		}
	case w.Accept("PREFIX"):
		if d.Prefixes = w.List("PREFIX"); len(d.Prefixes) > MaxPrefixes {
			w.Failf("ERR an index is limited to %d prefixes", MaxPrefixes)
		}
		for _, prefix := range d.Prefixes {
			w.limited(prefix)
		}
	case w.Accept("FILTER"):
		if d.Filter = w.Text("FILTER"); !w.anyFilter {
			_, err := expr.Parse(d.Filter)
			w.Fail(err)
		}
	case w.Accept("SCORE"):
		score, n, _ := cfloat.Strtod(w.Text("SCORE"))
		if d.Score = max(score, 0); n == 0 || !(0 <= score && score <= 1) {
			w.Failf("Invalid score")
		}
	case w.Accept("SCORE_FIELD"):
		d.ScoreField = w.name("SCORE_FIELD")
	case w.acceptNew("PAYLOAD_FIELD"):
		d.PayloadField = w.name("PAYLOAD_FIELD")
	case w.Accept("LANGUAGE"):
		d.Language = lower(w.Text("LANGUAGE"))
		w.Fail(checkLanguage(d.Language, version))
	case w.Accept("LANGUAGE_FIELD"):
		d.LanguageField = w.name("LANGUAGE_FIELD")
	default:
		return false
	}
	return true
}

// parseOption is like parseRule, for the other options before SCHEMA.
func (d *Definition) parseOption(w *Words) bool {
	switch w.Refuse("TEMPORARY"); {
	case w.acceptNew("ASYNC"), w.acceptNew("NOSCOREIDX"): // obsolete, and without effect in Redis too
	case w.acceptNew("SKIPINITIALSCAN"):
		d.Skips = []Skip{{}}
	case w.Accept("NOOFFSETS"):
		d.NoOffsets, d.NoHighlight = true, true
	case w.Accept("NOHL"):
		d.NoHighlight = true
	case w.Accept("NOFIELDS"):
		d.NoFields = true
	case w.Accept("NOFREQS"):
		d.NoFrequencies = true
	case w.Accept("MAXTEXTFIELDS"):
		d.MaxTextFields = true
	case w.Accept("INDEXALL"):
		if d.IndexAll = w.Accept("ENABLE"); d.IndexAll && w.basic {
			w.Fail(Unsupported("INDEXALL ENABLE"))
		} else if !d.IndexAll && !w.Accept("DISABLE") {
			w.Failf("Invalid argument for `INDEXALL`, use ENABLE/DISABLE")
		}
	case w.Accept("STOPWORDS"):
		list := w.List("STOPWORDS")
		if len(list) > MaxStopWords {
			w.Failf("ERR an index is limited to %d stop words", MaxStopWords)
		}
		for i := range list {
			list[i] = lower(list[i])
		}
		slices.Sort(list)
		d.StopWords, d.CustomStopWords = slices.Compact(list), true
	default:
		return false
	}
	return true
}

// lowerBlocks are the Unicode ranges whose case mappings are complete: Latin, Greek, Cyrillic and Armenian. Newer
// versions of Go add mappings elsewhere, and replicas must agree.
var lowerBlocks = [][2]rune{{0, 0x58f}, {0x1e00, 0x1fff}}

// lower returns s in lowercase, and keeps invalid UTF-8.
func lower(s string) string {
	var b strings.Builder
	for s != "" {
		r, n := utf8.DecodeRuneInString(s)
		if slices.ContainsFunc(lowerBlocks, func(block [2]rune) bool { return block[0] <= r && r <= block[1] }) {
			b.WriteString(strings.ToLower(s[:n]))
		} else {
			b.WriteString(s[:n])
		}
		s = s[n:]
	}
	return b.String()
}

// textFields counts the text fields that queries can match.
func (d *Definition) textFields() (n int) {
	for i := range d.Fields {
		if f := &d.Fields[i]; f.Type == Text && !f.NoIndex {
			n++
		}
	}
	return n
}
