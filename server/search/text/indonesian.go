package text

import (
	"strings"

	"github.com/blevesearch/snowballstem"
)

// rewriting adapts a function that stems a whole word to the Stemmer type.
func rewriting(stem func(string) string) Stemmer {
	return func(env *snowballstem.Env) bool {
		env.SetCurrent(stem(env.Current()))
		return true
	}
}

func isLatinVowel(c byte) bool { return strings.IndexByte("aeiou", c) >= 0 }

func startsWithVowel(s string) bool { return s != "" && isLatinVowel(s[0]) }

// syllables counts vowels, which is exact enough for Indonesian, Malay and Tagalog.
func syllables(s string) (n int) {
	for i := range len(s) {
		if isLatinVowel(s[i]) {
			n++
		}
	}
	return n
}

// A prefixClass is the kind of prefix that was removed from a word. It determines which suffixes may be removed.
type prefixClass int

const (
	noPrefix   prefixClass = iota
	verbPrefix             // di-, meng- and ter-
	perPrefix
	nounPrefix // ke- and peng-
	berPrefix
)

// An indonesianWord is a word during stemming. Each affix has one vowel, and a stem keeps at least two.
type indonesianWord struct {
	text   string
	prefix prefixClass
}

// stemIndonesian implements Fadillah Tala's algorithm, as Snowball describes it. Redis uses it for Malay too.
func stemIndonesian(word string) string {
	w := indonesianWord{text: word}
	w.cutSuffix("kah", "lah", "pun") // particles
	w.cutSuffix("ku", "mu", "nya")   // possessive pronouns
	if !w.cutOuterPrefix() {
		w.cutInnerPrefix()
		w.cutDerivation()
	} else if w.cutDerivation() {
		w.cutInnerPrefix()
	}
	return w.text
}

func (w *indonesianWord) isLong() bool { return syllables(w.text) > 2 }

// cutSuffix removes the first of the suffixes that w has, and reports whether there was one.
func (w *indonesianWord) cutSuffix(suffixes ...string) bool {
	for _, suffix := range suffixes {
		if rest, ok := strings.CutSuffix(w.text, suffix); ok && w.isLong() {
			w.text = rest
			return true
		}
	}
	return false
}

func (w *indonesianWord) cutDerivation() bool {
	return w.prefix != perPrefix && w.prefix != nounPrefix && w.cutSuffix("kan") ||
		w.prefix != verbPrefix && w.cutSuffix("an") ||
		w.prefix <= perPrefix && !strings.HasSuffix(w.text, "si") && w.cutSuffix("i")
}

// outerPrefixes is in matching order: a prefix comes before any shorter one that it starts with, as meng before men.
var outerPrefixes = []struct {
	text  string
	class prefixClass
	// absorbed is the stem's first letter that the prefix has replaced. It is restored if a vowel follows the prefix.
	absorbed string
}{
	{"meng", verbPrefix, ""}, {"meny", verbPrefix, "s"}, {"men", verbPrefix, ""}, {"mem", verbPrefix, "p"}, {"me", verbPrefix, ""},
	{"peng", nounPrefix, ""}, {"peny", nounPrefix, "s"}, {"pen", nounPrefix, ""}, {"pem", nounPrefix, "p"},
	{"di", verbPrefix, ""}, {"ter", verbPrefix, ""}, {"ke", nounPrefix, ""},
}

func (w *indonesianWord) cutOuterPrefix() bool {
	for _, p := range outerPrefixes {
		rest, ok := strings.CutPrefix(w.text, p.text)
		switch {
		case !ok || !w.isLong():
			continue
		case startsWithVowel(rest):
			rest = p.absorbed + rest
		case p.absorbed == "s": // the y belongs to the stem
			continue
		}
		w.text, w.prefix = rest, p.class
		return true
	}
	return false
}

func (w *indonesianWord) cutInnerPrefix() {
	has := func(prefix string) bool { return strings.HasPrefix(w.text, prefix) }
	switch s := w.text; {
	case !w.isLong():
	case has("pelajar"):
		w.text = s[len("pel"):]
	case has("per"):
		w.text, w.prefix = s[len("per"):], perPrefix
	case has("pe"):
		w.text, w.prefix = s[len("pe"):], perPrefix
	case has("belajar"), has("ber"):
		w.text, w.prefix = s[len("ber"):], berPrefix
	case has("be") && !startsWithVowel(s[2:]) && strings.HasPrefix(s[3:], "er"): // as in bekerja
		w.text, w.prefix = s[len("be"):], berPrefix
	}
}
