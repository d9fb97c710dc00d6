package text

import (
	"slices"
	"strings"
	"testing"
)

func TestWords(t *testing.T) {
	for s, want := range map[string][]string{
		"":                          nil,
		" ,. ":                      nil,
		"Hello, WORLD! it's 3.5":    {"hello", "world", "it", "s", "3", "5"},
		`snake_case e\-mail a\ b\\`: {"snake_case", "e-mail", `a b\`},
		"line\nbreak\tTab":          {"linebreak", "tab"},
		"ÜBER Ёж \xffA":             {"über", "ёж", "\xffa"},
	} {
		var got []string
		for word := range Words(s) {
			got = append(got, word.Term)
		}
		if !slices.Equal(got, want) {
			t.Errorf("Words(%q) = %q, want %q", s, got, want)
		}
	}
}

func TestTags(t *testing.T) {
	const s = " a b ,, C,"
	for separator, want := range map[byte][]string{',': {"a b", "", "C", ""}, ';': {"a b ,, C,"}, 0: {s}} {
		if got := slices.Collect(Tags(s, separator)); !slices.Equal(got, want) {
			t.Errorf("Tags(%q, %q) = %q, want %q", s, separator, got, want)
		}
	}
}

func TestIndexedStems(t *testing.T) {
	for _, tt := range []struct{ language, word, want string }{
		{"english", "running", "+run"},
		{"English", "jump", ""},
		{"english", "ups", ""},
		{"english", strings.Repeat("running", 100), ""},
		{"german", "katzen", "+katz"},
	} {
		if got, ok := StemmerFor(tt.language).Indexed(tt.word); got != tt.want || ok != (got != "") {
			t.Errorf("%s stem of %q = %q, %v; want %q", tt.language, tt.word, got, ok, tt.want)
		}
	}
}

func TestMatchWildcard(t *testing.T) {
	for _, tt := range []struct {
		pattern, term string
		want          bool
	}{
		{"", "", true}, {"*", "", true}, {"?", "", false}, {"?b*", "über", true}, {"??b*", "über", false},
		{"a*b*c", "aXbXbc", true}, {"a*b*c", "aXbXcb", false}, {`a\*`, "a*", true}, {`a\*`, "ab", false}, {`a\`, `a\`, true},
		{strings.Repeat("*a", 50) + "b", strings.Repeat("a", 200), false},
	} {
		if got := MatchWildcard(tt.pattern, tt.term); got != tt.want {
			t.Errorf("MatchWildcard(%q, %q) = %v, want %v", tt.pattern, tt.term, got, tt.want)
		}
	}
}

func TestFuzzy(t *testing.T) {
	for term, distance := range map[string]int{"grün": 0, "grun": 1, "rün": 1, "grüne": 1, "gürn": 2, "g": 3, "blau": 4} {
		for edits := range 4 {
			if got := NewFuzzy("grün", edits).Match(term); got != (distance <= edits) {
				t.Errorf("%q within %d edits of grün = %v, but the distance is %d", term, edits, got, distance)
			}
		}
	}
}

// FuzzWords checks that any text can be split and stemmed in every language.
func FuzzWords(f *testing.F) {
	f.Add("Running\\ cats, über-große Häuser; بالمدرسة бегущие மரங்கள் kitaplarımız \xff\\")
	f.Fuzz(func(t *testing.T, s string) {
		for word := range Words(s) {
			if got := normalize(s[word.Start:word.End]); got != word.Term || got == "" {
				t.Fatalf("word %q lies at %q", word.Term, s[word.Start:word.End])
			}
			for _, stemmer := range stemmers {
				stemmer.Stem(word.Term)
			}
		}
	})
}
