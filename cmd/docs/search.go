package docs

import (
	"cmp"
	"math"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// A Section is a heading and the text below it, rendered for a terminal.
type Section struct {
	Topic   string
	Heading string // without the # characters
	Text    string // includes the heading line
	level   int    // number of # characters
}

// A Match is a section that a search has found.
type Match struct {
	Section
	InHeading bool // Text then includes the subsections
	Position  int  // orders the matches of one search as in the manual
	score     float64
}

// maintainerTopic is the page whose sections rank below all others, because it is not for users.
const maintainerTopic = "contributing"

// Search returns the sections in which one paragraph and the heading have all words of query, the best first. It ignores
// case, punctuation, common word endings and filler words. If topic is not empty, it searches only that page.
func (b Book) Search(topic, query string) (found []Match) {
	phrase := stems(query)
	if len(phrase) == 0 {
		return nil
	}
	all := b.sections(topic)
	for i, s := range all {
		m := Match{Section: s, Position: i}
		if m.score, m.InHeading = s.score(phrase); m.score == 0 {
			continue
		}
		if m.InHeading {
			m.Text += subsections(all[i:])
		}
		if strings.EqualFold(s.Heading, query) { // "search-index" and "Search an index" have the same stems
			m.score++
		}
		if s.Topic == maintainerTopic {
			m.score = -1 / m.score
		}
		m.Text = strings.TrimSpace(m.Text)
		found = append(found, m)
	}
	slices.SortStableFunc(found, func(x, y Match) int { return cmp.Compare(y.score, x.score) })
	return found
}

// score rates how well s covers phrase. A heading with all its words is above 2, and higher if it is shorter. A text
// with the exact phrase is above 1, and a text with all its words in one paragraph above 0; both are higher for more
// mentions relative to their length.
func (s Section) score(phrase []string) (score float64, inHeading bool) {
	// A stem is the start of its word, so most sections can be ruled out without splitting them.
	lower := strings.ToLower(s.Text)
	if slices.ContainsFunc(phrase, func(stem string) bool { return !strings.Contains(lower, stem) }) {
		return 0, false
	}
	if heading := stems(s.Heading); countRarest(heading, phrase) > 0 {
		return 2 + 1/float64(len(heading)), true
	}
	body := stems(s.Text)
	density := func(n int) float64 { return math.Tanh(float64(n) / math.Sqrt(float64(len(body)+1))) }
	if n := countPhrase(body, phrase); n > 0 {
		return 1 + density(n), false
	}
	n := countRarest(body, phrase)
	hasAll := func(paragraph string) bool { return countRarest(stems(s.Heading+" "+paragraph), phrase) > 0 }
	if n == 0 || !slices.ContainsFunc(paragraphBreak.Split(s.Text, -1), hasAll) {
		return 0, false // a long list has almost any words somewhere
	}
	return density(n), false
}

// paragraphBreak matches an empty line or the start of a list item.
var paragraphBreak = regexp.MustCompile(`\n(\n|- )`)

// subsections returns the text of the sections that belong to all[0].
func subsections(all []Section) (text string) {
	for _, s := range all[1:] {
		if s.Topic != all[0].Topic || s.level <= all[0].level {
			break
		}
		text += s.Text
	}
	return text
}

// sections splits one page, or all pages if only is empty, at the headings.
func (b Book) sections(only string) (all []Section) {
	for _, topic := range b.Topics() {
		if only != "" && topic != only {
			continue
		}
		page, _ := b.Page(topic)
		all = append(all, Section{Topic: topic}) // any text before the title
		inCode, start, end := false, 0, 0
		for line := range strings.Lines(page) {
			if strings.HasPrefix(line, "```") {
				inCode = !inCode
			}
			if marks, heading, _ := strings.Cut(line, " "); !inCode && marks != "" && strings.Trim(marks, "#") == "" {
				all, start = append(all, Section{Topic: topic, level: len(marks), Heading: strings.TrimSpace(heading)}), end
			}
			end += len(line)
			all[len(all)-1].Text = page[start:end]
		}
	}
	return all
}

// SameWords reports whether two texts differ only in case, punctuation, word endings and filler words.
func SameWords(a, b string) bool { return slices.Equal(stems(a), stems(b)) }

// fillers lists the words that a search ignores.
var fillers = strings.Fields("a an the i my to do does how what is are can it")

// stems splits text into lowercase words, drops fillers and strips common endings, so that "upgrade", "upgrades" and
// "how to upgrade" compare equal.
func stems(text string) []string {
	words := strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	words = slices.DeleteFunc(words, func(word string) bool { return slices.Contains(fillers, word) })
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

// countRarest returns how often words has the rarest word of phrase.
func countRarest(words, phrase []string) int {
	n := len(words)
	for i := range phrase {
		n = min(n, countPhrase(words, phrase[i:i+1]))
	}
	return n
}
