package text

import (
	"strings"
	"unicode/utf8"
)

// tagalogPrefixes is in matching order: a prefix comes before any shorter one that it starts with, as mag before ma.
// Compound prefixes, such as nakikipag-, are sequences of these.
var tagalogPrefixes = strings.Fields(`pinaka napaka nakiki makiki pakiki ipinag pinag ipina maki naki paki maka naka
	taga ipag mang nang pang pina mag nag pag ipa ika ma na pa ka`)

// stemTagalog removes the affixes of Tagalog's grammar, from the outside in. It has no dictionary, and relies on roots
// having at least two syllables.
func stemTagalog(word string) string {
	if strings.ContainsFunc(word, func(r rune) bool { return r >= utf8.RuneSelf && r != 'ñ' }) {
		return word
	}
	s := word
	if rest, ok := strings.CutSuffix(s, "ng"); ok && syllables(rest) > 2 && isLatinVowel(rest[len(rest)-1]) { // the linker
		s = rest
	}
	s = cutRepetition(cutInfix(cutTagalogPrefixes(s)))
	return cutTagalogSuffix(s)
}

func cutTagalogPrefixes(s string) string {
	for _, prefix := range tagalogPrefixes {
		rest, ok := strings.CutPrefix(s, prefix)
		switch endsWithVowel := isLatinVowel(prefix[len(prefix)-1]); {
		case !ok || syllables(rest) < 2 || startsWithCluster(rest):
		case strings.HasSuffix(prefix, "ag") && startsWithVowel(rest): // mag-aral has a hyphen, so maganda is ma and ganda
		case endsWithVowel && syllables(cutTagalogSuffix(s))-syllables(prefix) < 2: // the root of pasukan is pasok
		default:
			return cutTagalogPrefixes(rest)
		}
	}
	return s
}

// startsWithCluster reports whether s starts with two consonants that cannot start a syllable.
func startsWithCluster(s string) bool {
	return !isLatinVowel(s[0]) && !isLatinVowel(s[1]) && !strings.HasPrefix(s, "ng") && !strings.Contains("lrwy", s[1:2])
}

// cutInfix removes -um- or -in-, which precede the first vowel of the root.
func cutInfix(s string) string {
	i := strings.IndexAny(s, "aeiou")
	if i < 0 || !strings.HasPrefix(s[i:], "um") && !strings.HasPrefix(s[i:], "in") {
		return s
	}
	if rest := s[i+2:]; startsWithVowel(rest) && syllables(rest) >= 2 {
		return s[:i] + rest
	}
	return s
}

// cutRepetition removes the repeated first syllable that marks an unfinished action.
func cutRepetition(s string) string {
	i := strings.IndexAny(s, "aeiou") + 1
	if rest := s[i:]; strings.HasPrefix(rest, s[:i]) && syllables(rest) >= 2 {
		return rest
	}
	return s
}

// cutTagalogSuffix removes -in or -an, and restores the sounds that the suffix has changed.
func cutTagalogSuffix(s string) string {
	if !strings.HasSuffix(s, "in") && !strings.HasSuffix(s, "an") || syllables(s) < 3 {
		return s
	}
	root := []byte(s[:len(s)-2])
	switch last := len(root) - 1; {
	case root[last] == 'h' && isLatinVowel(root[last-1]): // basahin
		root = root[:last]
	case root[last] == 'r': // bayaran
		root[last] = 'd'
	}
	if i := strings.LastIndexAny(string(root), "aeiou"); root[i] == 'u' { // lutuin
		root[i] = 'o'
	}
	return string(root)
}
