package text

import (
	"strings"
	"unicode/utf8"

	"github.com/blevesearch/snowballstem"
	"github.com/blevesearch/snowballstem/arabic"
	"github.com/blevesearch/snowballstem/danish"
	"github.com/blevesearch/snowballstem/dutch"
	"github.com/blevesearch/snowballstem/english"
	"github.com/blevesearch/snowballstem/finnish"
	"github.com/blevesearch/snowballstem/french"
	"github.com/blevesearch/snowballstem/german"
	"github.com/blevesearch/snowballstem/hungarian"
	"github.com/blevesearch/snowballstem/irish"
	"github.com/blevesearch/snowballstem/italian"
	"github.com/blevesearch/snowballstem/norwegian"
	"github.com/blevesearch/snowballstem/portuguese"
	"github.com/blevesearch/snowballstem/romanian"
	"github.com/blevesearch/snowballstem/russian"
	"github.com/blevesearch/snowballstem/spanish"
	"github.com/blevesearch/snowballstem/swedish"
	"github.com/blevesearch/snowballstem/tamil"
	"github.com/blevesearch/snowballstem/turkish"
)

// StemPrefix marks a stem in an index, so that only a stemmed query term matches it.
const StemPrefix = "+"

const (
	// minStemmed is the length in bytes of the shortest word of a document that is stemmed.
	minStemmed = 4
	// maxStemmed exceeds the length of any real word. It bounds a stemmer's quadratic time.
	maxStemmed = 256
)

// A Stemmer reduces the words of one language to their stems.
type Stemmer func(*snowballstem.Env) bool

var stemmers = map[string]Stemmer{
	"arabic":     arabic.Stem,
	chinese:      func(*snowballstem.Env) bool { return false }, // words have one form
	"danish":     danish.Stem,
	"dutch":      dutch.Stem,
	"english":    english.Stem,
	"finnish":    finnish.Stem,
	"french":     french.Stem,
	"german":     german.Stem,
	"hungarian":  hungarian.Stem,
	"indonesian": rewriting(stemIndonesian),
	"irish":      irish.Stem,
	"italian":    italian.Stem,
	"malay":      rewriting(stemIndonesian),
	"norwegian":  norwegian.Stem,
	"portuguese": portuguese.Stem,
	"romanian":   romanian.Stem,
	"russian":    russian.Stem,
	"spanish":    spanish.Stem,
	"swedish":    swedish.Stem,
	"tagalog":    rewriting(stemTagalog),
	"tamil":      tamil.Stem,
	"turkish":    turkish.Stem,
}

// StemmerFor returns the stemmer for a language, whose name may be in any case, or nil.
func StemmerFor(language string) Stemmer { return stemmers[strings.ToLower(language)] }

// Stem returns the stem of a lowercase term.
func (s Stemmer) Stem(term string) string {
	if len(term) > maxStemmed || !utf8.ValidString(term) {
		return term
	}
	env := snowballstem.NewEnv(term)
	s(env)
	return env.Current()
}

// Indexed returns the additional term, StemPrefix and the stem, under which a word of a document is
// indexed. A word that is short or is its own stem has none.
func (s Stemmer) Indexed(term string) (string, bool) {
	if len(term) < minStemmed {
		return "", false
	}
	stem := s.Stem(term)
	if stem == term {
		return "", false
	}
	return StemPrefix + stem, true
}
