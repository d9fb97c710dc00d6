package docs

import (
	"math"
	"slices"
	"strings"
	"unicode"
)

// section is a heading and the text up to the next heading of any level.
type section struct {
	topic   string
	level   int // number of # characters
	heading string
	text    string // includes the heading line
}

// Search returns the section that best covers query, and the topic of its page. It ignores case,
// punctuation and common word endings.
//
// A matching heading always wins, the shortest first, and is returned with its subsections.
// Otherwise Search picks the section that mentions query most often relative to its length.
func (b Book) Search(query string) (topic, text string, ok bool) {
	phrase := stems(query)
	if len(phrase) == 0 {
		return "", "", false
	}
	all := b.sections()
	best, bestScore := -1, []float64{0, 0}
	for i, s := range all {
		heading, body := stems(s.heading), stems(s.text)
		score := []float64{
			float64(countPhrase(heading, phrase)) / float64(len(heading)+1),
			float64(countPhrase(body, phrase)) / math.Sqrt(float64(len(body)+1)),
		}
		if slices.Compare(score, bestScore) > 0 {
			best, bestScore = i, score
		}
	}
	if best < 0 {
		return "", "", false
	}
	found := all[best]
	for _, s := range all[best+1:] {
		if bestScore[0] == 0 || s.topic != found.topic || s.level <= found.level {
			break
		}
		found.text += s.text
	}
	return found.topic, strings.TrimSpace(found.text), true
}

// sections splits all rendered pages at their headings.
func (b Book) sections() (all []section) {
	for _, topic := range b.Topics() {
		page, _ := b.Page(topic)
		all = append(all, section{topic: topic}) // any text before the title
		inCode := false
		for line := range strings.Lines(page) {
			if strings.HasPrefix(line, "```") {
				inCode = !inCode
			}
			if marks, heading, _ := strings.Cut(line, " "); !inCode && marks != "" && strings.Trim(marks, "#") == "" {
				all = append(all, section{topic: topic, level: len(marks), heading: heading})
			}
			all[len(all)-1].text += line
		}
	}
	return all
}

// stems splits text into lowercase words and strips common endings, so that "upgrade", "upgrades"
// and "upgrading" compare equal.
func stems(text string) []string {
	words := strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	for i := range words {
		for _, suffix := range []string{"s", "ing", "ed", "e"} {
			if stem := strings.TrimSuffix(words[i], suffix); len(stem) >= 3 {
				words[i] = stem
			}
		}
	}
	return words
}

func countPhrase(words, phrase []string) (n int) {
	for ; len(words) >= len(phrase); words = words[1:] {
		if slices.Equal(words[:len(phrase)], phrase) {
			n++
		}
	}
	return n
}
