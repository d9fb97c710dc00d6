// Package schema holds the replicated part of search: index definitions, their aliases and synonyms, and the
// dictionaries of FT.SPELLCHECK.
//
// It parses FT.CREATE and FT.ALTER into a [Definition], and keeps definitions in an immutable [Catalog]. It knows
// nothing of keys, documents or the indexes that each node derives from the definitions.
//
// What the parser accepts is replicated behavior, so a new option needs a new cluster version.
package schema

import (
	"strings"

	"github.com/raftkv/raftkv/fsm/internal/base/memo"
)

// KeyType is the type of the keys that an index covers.
type KeyType uint8

// The key types.
const (
	Hash KeyType = iota
	JSON
)

var keyTypeNames = []string{Hash: "HASH", JSON: "JSON"}

// String returns the argument of ON that selects t.
func (t KeyType) String() string { return keyTypeNames[t] }

// DefaultLanguage is the language of an index that names none.
const DefaultLanguage = "english"

// defaultStopWords is sorted.
var defaultStopWords = []string{
	"a", "an", "and", "are", "as", "at", "be", "but", "by", "for", "if", "in", "into", "is", "it", "no", "not", "of", "on",
	"or", "such", "that", "the", "their", "then", "there", "these", "they", "this", "to", "was", "will", "with",
}

// A Definition describes one index. It is immutable once it is in a Catalog. Indexes cover database 0 only.
type Definition struct {
	Name string

	On       KeyType
	Prefixes []string // never empty; the prefix "" matches every key
	Filter   string   // an expression of package expr that documents must satisfy, or ""

	Language      string  // in lowercase
	LanguageField string  // the hash field or JSON path that overrides Language, or ""
	Score         float64 // the documents' default score, from 0 to 1
	ScoreField    string  // the hash field or JSON path that overrides Score, or ""
	PayloadField  string  // the hash field that WITHPAYLOADS returns, or ""

	StopWords       []string // in lowercase and sorted; the default list unless CustomStopWords is set
	CustomStopWords bool

	NoOffsets     bool // no term positions, and thus no phrase queries; implies NoHighlight
	NoHighlight   bool
	NoFields      bool // text queries cannot name a field
	NoFrequencies bool // a term counts once per document
	MaxTextFields bool // FT.ALTER may go beyond 32 text fields
	IndexAll      bool // INDEXALL ENABLE, which asks for a set of all documents; every index keeps one

	Fields []Field // FT.ALTER only appends
	Skips  []Skip  // ascending in both Field and Version

	synonyms  *synonyms
	stopTerms []string // StopWords in the form that terms have (see dottedI); sorted

	size       int            // see Size
	schemaSize int            // size without the synonyms
	unshared   int            // estimated bytes not shared with the previous version of the definition
	revision   *revisionCache // shared only with definitions of the same stored form
}

type revisionCache = memo.Last[struct{}, uint64]

// Field returns the position in Fields of the field that queries call name, or -1.
func (d *Definition) Field(name string) int {
	for i := range d.Fields {
		if d.Fields[i].Name == name {
			return i
		}
	}
	return -1
}

// Hides reports whether a hash field describes the document, so that replies with all fields omit it.
func (d *Definition) Hides(field string) bool {
	return field != "" && (field == d.LanguageField || field == d.ScoreField || field == d.PayloadField)
}

// Covers reports whether key starts with one of the index's prefixes.
func (d *Definition) Covers(key string) bool {
	for _, prefix := range d.Prefixes {
		if strings.HasPrefix(key, prefix) {
			return true
		}
	}
	return false
}
