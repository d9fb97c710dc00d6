package text

import (
	"slices"
	"strings"
)

// SoundPrefix marks a phonetic code in an index.
const SoundPrefix = "<"

// MinSounded is the length in bytes of the shortest word of a document that gets a phonetic code.
const MinSounded = 3

const maxSound = 4

// Sound returns SoundPrefix and the primary Double Metaphone code of a lowercase term (Philips, 2000). Only ASCII letters
// contribute. ok is false if the code is empty.
func Sound(term string) (code string, ok bool) {
	if len(term) > maxStemmed {
		return "", false
	}
	s := spelling{word: term, foreign: strings.ContainsAny(term, "wk") || strings.Contains(term, "cz")}
	switch {
	case s.has(0, "gn", "kn", "pn", "wr", "ps"):
		s.at = 1
	case s.has(0, "x"):
		code, s.at = "S", 1
	}
	for s.at < len(term) && len(code) < maxSound {
		sound, letters := s.next()
		code, s.at = code+sound, s.at+letters
	}
	return SoundPrefix + code[:min(len(code), maxSound)], code != ""
}

// IsSound reports whether an index's term has the form of a result of Sound.
func IsSound(term string) bool {
	code, ok := strings.CutPrefix(term, SoundPrefix)
	return ok && code != "" && !strings.ContainsFunc(code, func(r rune) bool { return r != '0' && (r < 'A' || r > 'Z') })
}

// spelling is a position in a word. Each method that is named after a letter returns the sound at that position, and the
// number of letters that it covers.
type spelling struct {
	word    string
	at      int
	foreign bool // the word looks Slavic or Germanic
}

// has reports whether any of the options is at an offset from the position. A space stands for the end of the word.
func (s *spelling) has(offset int, options ...string) bool {
	i := s.at + offset
	if i < 0 || i > len(s.word) {
		return false
	}
	return slices.ContainsFunc(options, func(o string) bool { return strings.HasPrefix(s.word[i:], o) || o == " " && i == len(s.word) })
}

// among reports whether one of the letters is at an offset from the position.
func (s *spelling) among(offset int, letters string) bool {
	i := s.at + offset
	return 0 <= i && i < len(s.word) && strings.IndexByte(letters, s.word[i]) >= 0
}

func (s *spelling) vowel(offset int) bool { return s.among(offset, "aeiouy") }

func (s *spelling) startsWith(options ...string) bool { return s.has(-s.at, options...) }

func (s *spelling) germanic() bool { return s.startsWith("van ", "von ", "sch") }

func (s *spelling) last() bool { return s.at == len(s.word)-1 }

// absorbing returns a sound that also covers the next letter if that is one of the given letters.
func (s *spelling) absorbing(sound, letters string) (string, int) {
	if s.among(1, letters) {
		return sound, 2
	}
	return sound, 1
}

func either(condition bool, yes, no string) string {
	if condition {
		return yes
	}
	return no
}

func (s *spelling) next() (sound string, letters int) {
	const plain, sounds = "bfklnqv", "PFKLNKF"
	letter := s.word[s.at]
	if i := strings.IndexByte(plain, letter); i >= 0 {
		return s.absorbing(sounds[i:i+1], plain[i:i+1])
	}
	switch letter {
	case 'c':
		return s.c()
	case 'g':
		return s.g()
	case 'j':
		return s.j()
	case 's':
		return s.s()
	case 'd', 't':
		return s.dOrT()
	case 'w':
		return s.w()
	}
	return s.other()
}

func (s *spelling) other() (string, int) {
	switch {
	case s.vowel(0) && s.at == 0:
		return "A", 1
	case s.has(0, "h") && (s.at == 0 || s.vowel(-1)) && s.vowel(1):
		return "H", 2
	case s.has(-1, "umb") && s.has(2, " ", "er"): // dumb
		return "M", 2
	case s.has(0, "m"):
		return s.absorbing("M", "m")
	case s.has(0, "ph"):
		return "F", 2
	case s.has(0, "p"):
		return s.absorbing("P", "pb")
	case s.has(0, "r"): // silent in rogier
		return s.absorbing(either(s.last() && !s.foreign && s.has(-2, "ie") && !s.has(-4, "me", "ma"), "", "R"), "r")
	case s.has(0, "x"): // silent in breaux
		return s.absorbing(either(s.last() && s.has(-2, "au", "ou"), "", "KS"), "cx")
	case s.has(0, "zh"):
		return "J", 2
	case s.has(0, "z"):
		return s.absorbing("S", "z")
	}
	return "", 1
}

func (s *spelling) c() (string, int) {
	switch {
	case s.at > 1 && !s.vowel(-2) && s.has(-1, "ach") && (!s.among(2, "ie") || s.has(-2, "bacher", "macher")), s.has(0, "chia"):
		return "K", 2
	case s.at == 0 && s.has(0, "caesar"), s.has(0, "cz") && !s.has(-2, "wicz"):
		return "S", 2
	case s.has(0, "ch"):
		return either(s.hardCH(), "K", "X"), 2
	case s.has(1, "cia"):
		return "X", 3
	case s.has(0, "cc") && !(s.at == 1 && s.startsWith("m")):
		if !s.among(2, "ieh") || s.has(2, "hu") {
			return "K", 2
		}
		return either(s.at == 1 && s.startsWith("a") || s.has(-1, "uccee", "ucces"), "KS", "X"), 3
	case s.among(1, "iey"):
		return "S", 2
	case s.has(1, " c", " q", " g"):
		return "K", 3
	case s.has(1, "ce", "ci"):
		return "K", 1
	}
	return s.absorbing("K", "ckqg")
}

func (s *spelling) hardCH() bool {
	return s.at > 0 && (s.has(0, "chae") || s.startsWith("mc")) ||
		s.at == 0 && s.has(1, "harac", "haris", "hor", "hym", "hia", "hem") && !s.has(0, "chore") ||
		s.germanic() || s.has(-2, "orches", "archit", "orchid") || s.among(2, "ts") ||
		(s.at == 0 || s.among(-1, "aoue")) && (s.among(2, "lrnmbhfvw") || s.has(2, " "))
}

func (s *spelling) dOrT() (string, int) {
	switch {
	case s.has(0, "dge", "dgi", "dgy"):
		return "J", 3
	case s.has(0, "dg"):
		return "TK", 2
	case s.has(0, "tion", "tia", "tch"):
		return "X", 3
	case s.has(0, "th", "tth"):
		return either(s.has(2, "om", "am") || s.germanic(), "T", "0"), 2
	}
	return s.absorbing("T", "td")
}

func (s *spelling) g() (string, int) {
	switch {
	case s.has(1, "h"):
		return s.gh(), 2
	case s.has(1, "n"):
		return either(s.at == 1 && s.vowel(-1) || s.foreign || s.has(2, "ey"), "KN", "N"), 2
	case s.has(1, "li") && !s.foreign:
		return "KL", 2
	case s.at == 0 && s.has(1, "y", "es", "ep", "eb", "el", "ey", "ib", "il", "in", "ie", "ei", "er"),
		s.has(1, "er", "y") && !s.startsWith("danger", "ranger", "manger") && !s.has(-1, "e", "i", "rgy", "ogy"):
		return "K", 2
	case s.among(1, "eiy") || s.has(-1, "aggi", "oggi"):
		return either(s.germanic() || s.has(1, "et"), "K", "J"), 2
	}
	return s.absorbing("K", "g")
}

func (s *spelling) gh() string {
	switch {
	case s.at == 0:
		return either(s.has(2, "i"), "J", "K")
	case !s.vowel(-1):
		return "K"
	case s.among(-2, "bhd") || s.among(-3, "bhd") || s.among(-4, "bh"): // hugh, bough, broughton
		return ""
	case s.has(-1, "u") && s.among(-3, "cglrt"): // laugh
		return "F"
	}
	return either(s.has(-1, "i"), "", "K")
}

func (s *spelling) j() (string, int) {
	if s.has(0, "jose") || s.startsWith("san ") {
		return either(s.at == 0 && s.has(4, " ") || s.startsWith("san "), "H", "J"), 1
	}
	silent := s.at > 0 && !s.last() && (s.among(1, "ltksnmbz") || s.among(-1, "skl"))
	return s.absorbing(either(silent, "", "J"), "j")
}

func (s *spelling) s() (string, int) {
	switch {
	case s.has(-1, "isl", "ysl"), s.last() && s.has(-2, "ai", "oi"): // island, artois
		return "", 1
	case s.at == 0 && s.has(0, "sugar"):
		return "X", 1
	case s.has(0, "sh"):
		return either(s.has(1, "heim", "hoek", "holm", "holz"), "S", "X"), 2
	case s.has(0, "sio", "sia", "sci", "sce", "scy"):
		return "S", 3
	case s.has(0, "sc"):
		return either(s.has(2, "h") && !s.has(3, "oo", "uy", "ed", "em"), "X", "SK"), 3
	}
	return s.absorbing("S", "sz")
}

func (s *spelling) w() (string, int) {
	initial := either(s.at == 0 && (s.vowel(1) || s.has(1, "h")), "A", "")
	switch {
	case s.has(0, "wr"):
		return "R", 2
	case s.has(0, "wicz", "witz") && !s.startsWith("sch"):
		return initial + "TS", 4
	}
	return initial, 1
}
