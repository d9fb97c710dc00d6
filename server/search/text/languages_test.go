package text

import (
	"strings"
	"testing"
)

func TestSound(t *testing.T) {
	for word, want := range map[string]string{
		"john": "<JN", "jon": "<JN", "morphix": "<MRFK", "smith": "<SM0", "schmidt": "<XMT", "knight": "<NT", "laugh": "<LF",
		"xavier": "<SF", "michael": "<MKL", "church": "<XRX", "edge": "<AJ", "island": "<ALNT", "thumb": "<0M", "jose": "<HS",
		"accident": "<AKST", "filipowicz": "<FLPT", "2015": "", "слово": "", strings.Repeat("b", 300): "",
	} {
		if got, ok := Sound(word); ok != (want != "") || ok && (got != want || !IsSound(got)) {
			t.Errorf("%.20s: got %q, %v, want %q", word, got, ok, want)
		}
	}
}

func TestSplitChinese(t *testing.T) {
	for s, want := range map[string]string{
		"今天的天气很好，我们去公园散步。":            "今天|的|天气|很好|我们|去|公园|散步",
		"研究生命的起源":                     "研究|生命|的|起源",
		`Redis客户端 hello\-World、2009年`: "redis|客户端|hello-world|2009|年",
		"a\xff中国":                     "a\xff|中国",
		strings.Repeat("的", 1000):     strings.Repeat("的|", 999) + "的",
	} {
		var terms []string
		for w := range Split(s, true) {
			if terms = append(terms, w.Term); normalize(s[w.Start:w.End]) != w.Term {
				t.Errorf("%q is not at %d to %d", w.Term, w.Start, w.End)
			}
		}
		if got := strings.Join(terms, "|"); got != want {
			t.Errorf("got %.100q, want %.100q", got, want)
		}
	}
}

func TestAustronesianStems(t *testing.T) {
	for language, stems := range map[string]map[string]string{
		"indonesian": {
			"baca": "membaca dibaca bacalah bacaan", "ajar": "belajar pelajaran mengajarkan", "sapu": "menyapu penyapu", "kerja": "bekerja",
			"pukul": "memukul pukulan", "buku": "buku bukunya", "televisi": "televisi", "makan": "makan makanan",
		},
		"malay": {"niaga": "perniagaan berniaga", "selamat": "keselamatan selamat"},
		"tagalog": {
			"kain": "kain kumain kumakain kakain kinain kainin pagkain", "sulat": "sulat sumulat sinusulat sulatan nagsusulat",
			"luto": "luto magluto nagluluto lutuin", "basa": "basa bumasa basahin nagbabasa", "bayad": "bayad bayaran magbayad",
			"ganda": "maganda magandang pinakamaganda kagandahan", "alis": "umalis aalis", "pasok": "pasok pumasok pasukan",
			"mata": "mata", "kanin": "kanin", "ng": "ng", "2015": "2015", "слово": "слово",
		},
	} {
		for want, words := range stems {
			for word := range strings.FieldsSeq(words) {
				if got := StemmerFor(language).Stem(word); got != want {
					t.Errorf("%s in %s: got %s, want %s", word, language, got, want)
				}
			}
		}
	}
}

func FuzzAustronesianStems(f *testing.F) {
	for _, seed := range []string{"", "beaa", "maaa", "uuan", "aaang", "ñañaña", "nakikipagkaibigan"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, word string) {
		for _, language := range []string{"malay", "tagalog"} {
			if stem := StemmerFor(language).Stem(word); len(stem) > len(word) || stem == "" && word != "" {
				t.Errorf("%q in %s: got %q", word, language, stem)
			}
		}
	})
}
