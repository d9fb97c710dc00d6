package amplify

import (
	"regexp"
	"strconv"
	"strings"
)

const (
	maxArguments = 24 // later arguments of a call are left alone
	maxTokens    = 48 // and so are later tokens of an argument
	maxRun       = 5  // the most tokens or arguments that are repeated together
)

// A token is a word, a number or any other character.
var token = regexp.MustCompile(`(?s)\w+|.`)

// separators join the repetitions of a whole argument, whose grammar a single word does not reveal.
var separators = []string{" ", ",", "|", ".", "*", "+", "\n", "\x00", "\xff"}

const openers, closers = "([{", ")]}"

// All returns the amplifications of a call. names is the number of leading arguments that form the command's name.
func All(args []string, names int) (calls []Call) {
	for at := names; at < min(len(args), maxArguments); at++ {
		base := Call{args: args, at: at, numberAt: -1}
		tokens := token.FindAllStringIndex(args[at], maxTokens)
		calls = appendCounts(calls, base, tokens)
		calls = appendTexts(calls, base, tokens)
		calls = appendNestings(calls, base, tokens)
		calls = appendRuns(calls, base, names)
	}
	return calls
}

func appendCounts(calls []Call, c Call, tokens [][]int) []Call {
	c.Kind = Count
	text := c.args[c.at]
	if isNumber(text) {
		negative := c
		negative.before = "-"
		return append(calls, c, negative)
	}
	for _, t := range tokens {
		if isNumber(text[t[0]:t[1]]) {
			c.before, c.after = text[:t[0]], text[t[1]:]
			calls = append(calls, c)
		}
	}
	return calls
}

func appendTexts(calls []Call, c Call, tokens [][]int) []Call {
	c.Kind = Text
	text := c.args[c.at]
	for _, s := range separators {
		c.unit, c.after = text+s, text
		calls = append(calls, c)
	}
	for i, first := range tokens {
		wordEnd := -1 // of the unit's first word
		for _, last := range tokens[i:min(i+maxRun, len(tokens))] {
			c.before, c.unit, c.after, c.numberAt = text[:first[0]], text[first[0]:last[1]], text[first[0]:], -1
			calls = append(calls, c)
			if wordEnd < 0 && isWord(text[last[0]]) {
				wordEnd = len(c.unit)
			}
			if c.numberAt = wordEnd; wordEnd >= 0 && last[0] != first[0] {
				calls = append(calls, c)
			}
		}
	}
	return calls
}

// appendNestings encloses the whole argument in each kind of bracket. It also repeats each pair of brackets in it, with
// the token before it and up to maxRun tokens inside it, as in f(f(x)) and {"a":{"a":1}}.
func appendNestings(calls []Call, c Call, tokens [][]int) []Call {
	c.Kind = Nesting
	text := c.args[c.at]
	for i := range openers {
		c.unit, c.inner, c.closer = openers[i:i+1], text, closers[i:i+1]
		calls = append(calls, c)
	}
	var open []int
	for i, t := range tokens {
		if strings.IndexByte(openers, text[t[0]]) >= 0 {
			open = append(open, i)
		}
		if strings.IndexByte(closers, text[t[0]]) < 0 || len(open) == 0 {
			continue
		}
		opener := open[len(open)-1]
		open = open[:len(open)-1]
		for _, first := range tokens[max(opener-1, 0) : opener+1] {
			for _, last := range tokens[opener:min(opener+maxRun, i)] {
				c.before, c.unit, c.inner = text[:first[0]], text[first[0]:last[1]], text[first[0]:t[1]]
				c.closer, c.after = text[t[0]:t[1]], text[t[1]:]
				calls = append(calls, c)
			}
		}
	}
	return calls
}

// appendRuns adds the calls that repeat a run of arguments beginning at c.at. A number just before the run may be a
// count of its arguments or of its repetitions, so appendRuns also adds calls that raise that number to match.
func appendRuns(calls []Call, c Call, names int) []Call {
	c.Kind = Arguments
	for c.run = 1; c.run <= min(maxRun, len(c.args)-c.at); c.run++ {
		for c.numberAt = -1; c.numberAt < c.run; c.numberAt++ {
			if calls = append(calls, c); c.at == names || !isNumber(c.args[c.at-1]) {
				continue
			}
			counted := c
			counted.counter, counted.step = c.at-1, 1
			if calls = append(calls, counted); c.run > 1 {
				counted.step = c.run
				calls = append(calls, counted)
			}
		}
	}
	return calls
}

func isNumber(s string) bool {
	_, err := strconv.Atoi(s)
	return err == nil
}

func isWord(b byte) bool { return b >= '0' && b <= '9' || b|0x20 >= 'a' && b|0x20 <= 'z' }
