package main

import (
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"slices"
)

// suiteCase is a case of the JSONPath Compliance Test Suite, which covers RFC 9535.
type suiteCase struct {
	Name, Selector string
	Document       json.RawMessage
	Result         any
	Results        []any // if the order is not defined
	Invalid        bool  `json:"invalid_selector"`
}

// verdict is how a reply departs from the RFC.
type verdict int

const (
	rejects verdict = iota // a valid selector
	accepts                // an invalid selector
	selects                // other values
)

// dialect lists the differences that follow from the grammar and the evaluation of RedisJSON 8.10.
var dialect = []struct {
	verdict  verdict
	selector *regexp.Regexp
	rule     string
}{
	{rejects, regexp.MustCompile(`[\t\n\r]`), "rejects: white space other than spaces"},
	{rejects, regexp.MustCompile(`\\[bfnrtu/]`), "rejects: escapes other than of the backslash and the quote"},
	{rejects, regexp.MustCompile(`\d[eE][-+]?\d`), "rejects: exponents in numbers"},
	{rejects, regexp.MustCompile(`:.*: *(-|0)`), "rejects: a slice step that is not positive"},
	{rejects, regexp.MustCompile(`\.[^\x00-\x7f]`), "rejects: unquoted names that are not ASCII"},
	{rejects, regexp.MustCompile(`[?*:][^\]]*,|,[^\]]*[?*:]|['"] *, *\d|\d *, *['"]`), "rejects: unions other than of only names or only indexes"},
	{rejects, regexp.MustCompile(`^\$ `), "rejects: a space after the first $, which makes a legacy path"},
	{accepts, regexp.MustCompile(`['"][\x00-\x1f]['"]`), "accepts: control characters in quotes"},
	{accepts, regexp.MustCompile(`^[^?]*(\d{16}|-0[]:])`), "accepts: -0 and indexes of any size"},
	{accepts, regexp.MustCompile(`^\$\.(\d|\.? )`), "accepts: a digit or a space after a dot"},
	{accepts, regexp.MustCompile(`\?.*([*:,]|\.\.).*[=!<]=`), "accepts: comparisons of several matches"},
	{accepts, regexp.MustCompile(`(\?|&& |\|\| )(true|false|null|'abc'|[\d.]+)(]| &&| \|\|)`), "accepts: a literal as a condition, which holds"},
	{selects, regexp.MustCompile(`^\$\[-\d+]$`), "selects: the first element for an index before it"},
	{selects, regexp.MustCompile(`\?@\S+ ?== ?@`), "selects: nothing if both sides of == are absent"},
}

func checkSuite(s server, path string, counts tally) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var suite struct{ Tests []suiteCase }
	if err := json.Unmarshal(text, &suite); err != nil {
		return err
	}
	for _, c := range suite.Tests {
		if c.Invalid {
			c.Document = []byte("{}")
		}
		if err := call(s, "JSON.SET", "k", "$", string(c.Document)).Err(); err != nil {
			return fmt.Errorf("%s: %w", c.Name, err)
		}
		reply := call(s, "JSON.GET", "k", c.Selector)
		counts.add(c.judge(reply.Str, reply.Err() != nil), func() string {
			return fmt.Sprintf("%s: %q: got %.100s, want %v (invalid: %v)", c.Name, c.Selector, reply.Str, c.Result, c.Invalid)
		})
	}
	return nil
}

func (c *suiteCase) judge(reply []byte, failed bool) string {
	var got any
	v := selects
	switch {
	case failed && c.Invalid:
		return agreed
	case failed:
		v = rejects
	case c.Invalid:
		v = accepts
	case json.Unmarshal(reply, &got) != nil:
		return unexplained
	case slices.ContainsFunc(append(c.Results, c.Result), func(want any) bool { return reflect.DeepEqual(got, want) }):
		return agreed
	}
	for _, d := range dialect {
		if d.verdict == v && d.selector.MatchString(c.Selector) {
			return d.rule
		}
	}
	return unexplained
}
