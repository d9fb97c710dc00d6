package ftsearch

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/search/index"
	"github.com/raftkv/raftkv/server/search/query"
	"github.com/raftkv/raftkv/server/search/text"
)

const (
	maxReturned = 10_000 // arguments of RETURN or LOAD
)

// Redis's descriptions of a bad argument.
const (
	missingArgument = "Expected an argument, but none provided"
	notConvertible  = "Could not convert argument to expected type"
	outOfBounds     = "Value is outside acceptable bounds"
)

// A parser reads the options of one command. After the first error it reads no further.
type parser struct {
	*Request
	args [][]byte
	next int
	err  error

	opts        query.Options
	maxResults  int64
	sortBy      *string
	returns     []returned // nil without RETURN
	loads       []string
	highlight   perField[tags]
	summarize   perField[summary]
	emptyFilter bool
}

// returned is one element of RETURN.
type returned struct{ path, name string }

// option parses the next option.
func (p *parser) option() {
	name := strings.ToUpper(p.take("option"))
	if p.flag(name) || p.queryOption(name) {
		return
	}
	switch name {
	case "LIMIT":
		p.parseLimit()
	case "SORTBY":
		p.parseSort()
	case "RETURN":
		p.parseReturn()
	case "LOAD":
		p.parseLoad()
	case "HIGHLIGHT":
		p.parseHighlight()
	case "SUMMARIZE":
		p.parseSummarize()
	case "SCORER":
		p.setScorer(p.take(name))
	case "PAYLOAD":
		p.payload = p.take(name)
	case "TIMEOUT":
		p.require(1, "Need argument for TIMEOUT")
		p.Timeout = milliseconds(p.integer(0, math.MaxInt64, "TIMEOUT requires a non negative integer"))
	case "FORMAT":
		p.require(1, "Need an argument for FORMAT")
		format, err := ParseFormat(p.take(name))
		p.format = format
		p.fail(err)
	case "ADDSCORES":
		p.failf("ADDSCORES is not supported on FT.SEARCH")
	case "BM25STD_TANH_FACTOR":
		p.require(1, "Need an argument for BM25STD_TANH_FACTOR")
		p.tanhFactor = int(p.integer(1, schema.MaxTanhFactor, fmt.Sprintf("BM25STD_TANH_FACTOR must be between 1 and %d inclusive", schema.MaxTanhFactor)))
	case "WITHCURSOR", "WITHRAWIDS":
		p.failf("%s is not supported", name)
	default:
		p.failf("Unknown argument `%.128s` at position %d for <main>", p.args[p.next-1], p.next-1)
	}
}

// flag reports whether name is an option without arguments, and applies it.
func (p *parser) flag(name string) bool {
	switch name {
	case "NOCONTENT":
		p.noContent = true
	case "WITHSCORES":
		p.withScores = true
	case "EXPLAINSCORE":
		p.explainScores = true
	case "WITHPAYLOADS":
		p.withPayloads = true
	case "WITHSORTKEYS":
		p.withSortKeys = true
	case "VERBATIM":
		p.opts.Verbatim = true
	case "NOSTOPWORDS":
		p.opts.NoStopWords = true
	case "INORDER":
		p.opts.InOrder = true
	case "WITHCOUNT", "WITHOUTCOUNT": // the second only permits an inexact total
	default:
		return false
	}
	return true
}

// queryOption reports whether name is an option that affects the query, and parses it.
func (p *parser) queryOption(name string) bool {
	switch name {
	case "DIALECT":
		p.require(1, "Need an argument for DIALECT")
		p.opts.HasDialect = true
		p.opts.Dialect = int(p.integer(1, query.MaxDialect, fmt.Sprintf("DIALECT requires a non negative integer >=1 and <= %d", query.MaxDialect)))
	case "PARAMS":
		p.parseParams()
	case "INKEYS":
		p.opts.InKeys = p.list(name)
	case "INFIELDS":
		p.opts.InFields = p.list(name)
	case "SLOP":
		p.require(1, badArguments(name, missingArgument))
		p.opts.HasSlop, p.opts.Slop = true, int(p.integer(math.MinInt32, math.MaxInt32, badArguments(name, notConvertible)))
	case "LANGUAGE":
		if p.opts.Language = p.take(name); text.StemmerFor(p.opts.Language) == nil {
			p.failf("No such language")
		}
	case "EXPANDER":
		p.parseExpander()
	case "FILTER":
		p.parseFilter()
	case "GEOFILTER":
		p.parseGeoFilter()
	default:
		return false
	}
	return true
}

func (p *parser) setScorer(name string) {
	scorer, err := index.ParseScorer(name)
	p.scorer, p.hamming = scorer, name == "HAMMING"
	p.fail(err)
}

func (p *parser) parseLimit() {
	const notNumbers = "LIMIT needs two numeric arguments"
	p.require(2, "LIMIT requires two arguments")
	offset, limit := p.integer(0, math.MaxInt64, notNumbers), p.integer(0, math.MaxInt64, notNumbers)
	switch {
	case limit == 0 && offset != 0:
		p.failf("The `offset` of the LIMIT must be 0 when `num` is 0")
	case limit > p.maxResults:
		p.failf("LIMIT exceeds maximum of %d", p.maxResults)
	case offset > p.maxResults:
		p.failf("OFFSET exceeds maximum of %d", p.maxResults)
	}
	p.offset, p.limit = int(offset), int(min(limit, p.maxResults-offset))
}

func (p *parser) parseSort() {
	if p.sortBy != nil {
		p.failf("Multiple SORTBY steps are not allowed")
	}
	p.require(1, "Bad SORTBY arguments")
	name := p.take("SORTBY")
	p.sortBy = &name
	p.descending = !p.accept("ASC") && p.accept("DESC")
	if p.accept("MAX") {
		p.failf("SORTBY MAX is not supported by FT.SEARCH")
	}
}

func (p *parser) parseReturn() {
	words := p.list("RETURN")
	if len(words) > maxReturned {
		p.failf("RETURN exceeds maximum of %d arguments", maxReturned)
	}
	p.noContent = p.noContent || len(words) == 0
	p.returns = make([]returned, 0, len(words))
	for ; len(words) > 0 && p.err == nil; words = words[1:] {
		ret := returned{words[0], words[0]}
		switch {
		case len(words) < 2 || !strings.EqualFold(words[1], "AS"):
		case len(words) < 3:
			p.failf("RETURN path AS name - must be accompanied with NAME")
		case strings.EqualFold(words[2], "AS"):
			p.failf("Alias for RETURN cannot be `AS`")
		default:
			ret.name, words = words[2], words[2:]
		}
		p.returns = append(p.returns, ret)
	}
}

// parseLoad reads the fields that SORTBY may name although the index lacks them.
func (p *parser) parseLoad() {
	for _, name := range p.list("LOAD") {
		if strings.EqualFold(name, "AS") {
			p.failf("LOAD with AS is not supported by FT.SEARCH")
		}
		p.loads = append(p.loads, strings.TrimPrefix(name, "@"))
	}
	if len(p.loads) > maxReturned {
		p.failf("LOAD exceeds maximum of %d arguments", maxReturned)
	}
}

func (p *parser) parseParams() {
	words := p.list("PARAMS")
	if p.opts.Params != nil {
		p.failf("Multiple PARAMS are not allowed. Parameters can be defined only once")
	}
	if len(words) == 0 || len(words)%2 != 0 {
		p.failf("Parameters must be specified in PARAM VALUE pairs")
	}
	p.opts.Params = make(map[string]string)
	for ; len(words) >= 2; words = words[2:] {
		if _, ok := p.opts.Params[words[0]]; ok {
			p.failf("Duplicate parameter `%s`", words[0])
		}
		p.opts.Params[words[0]] = words[1]
	}
}

func (p *parser) parseExpander() {
	switch p.take("EXPANDER") {
	case "DEFAULT":
		p.opts.Expander = query.StemsAndSynonyms
	case "SBSTEM":
		p.opts.Expander = query.Stems
	case "SYNONYM":
		p.opts.Expander = query.Synonyms
	case "PHONETIC":
		p.opts.Expander = query.Sounds
	default: // as in Redis
		p.opts.Expander = query.NoExpander
	}
}

func (p *parser) parseFilter() {
	p.require(3, "FILTER requires 3 arguments")
	bound := func(which string) (float64, bool) {
		s := p.filterValue()
		x, exclusive, ok := query.ParseBound(s)
		if !ok {
			p.failf("Bad %s range: %s", which, s)
		}
		return x, exclusive
	}
	f := query.Filter{Field: p.take("FILTER"), Range: new(query.Range)}
	f.Range.Min, f.Range.ExcludeMin = bound("lower")
	f.Range.Max, f.Range.ExcludeMax = bound("upper")
	p.opts.Filters = append(p.opts.Filters, f)
}

func (p *parser) parseGeoFilter() {
	p.require(5, "GEOFILTER requires 5 arguments")
	number := func(what string) float64 {
		x, ok := query.ParseNumber(p.filterValue())
		if !ok {
			p.fail(resp.Error(badArguments(what, notConvertible)))
		}
		return x
	}
	field := p.take("GEOFILTER")
	c := &query.Circle{Longitude: number("<lon>"), Latitude: number("<lat>"), Radius: number("<radius>"), Unit: p.take("GEOFILTER")}
	if math.IsNaN(c.Meters()) {
		p.failf("Unknown distance unit %s", c.Unit)
	}
	p.opts.Filters = append(p.opts.Filters, query.Filter{Field: field, Circle: c})
}

// filterValue reads a number of a filter. Only dialect 1 allows it to be empty, which means 0.
func (p *parser) filterValue() string {
	s := p.take("FILTER")
	if s == "" {
		p.emptyFilter = true
		return "0"
	}
	return s
}

// list reads a count and that many arguments. Without an error, the result is not nil.
func (p *parser) list(option string) []string {
	n, err := strconv.Atoi(p.take(option))
	switch {
	case err != nil:
		p.fail(resp.Error(badArguments(option, notConvertible)))
	case n < 0:
		p.fail(resp.Error(badArguments(option, outOfBounds)))
	}
	if p.require(n, badArguments(option, missingArgument)); p.err != nil {
		return nil
	}
	words := make([]string, n)
	for i := range words {
		words[i] = p.take(option)
	}
	return words
}

// integer reads an integer from low to high, or fails with problem.
func (p *parser) integer(low, high int64, problem string) int64 {
	n, err := strconv.ParseInt(p.take("integer"), 10, 64)
	if err != nil || n < low || n > high {
		p.fail(resp.Error(problem))
	}
	return n
}

// take reads the next argument, which belongs to option.
func (p *parser) take(option string) string {
	if p.err == nil && p.next == len(p.args) {
		p.fail(resp.Error(badArguments(option, missingArgument)))
	}
	if p.err != nil {
		return ""
	}
	p.next++
	return string(p.args[p.next-1])
}

// accept reads the next argument if it is keyword.
func (p *parser) accept(keyword string) bool {
	if p.err != nil || p.next == len(p.args) || !strings.EqualFold(string(p.args[p.next]), keyword) {
		return false
	}
	p.next++
	return true
}

// require fails with problem unless n arguments remain.
func (p *parser) require(n int, problem string) {
	if len(p.args)-p.next < n {
		p.fail(resp.Error(problem))
	}
}

func (p *parser) fail(err error) {
	if p.err == nil {
		p.err = err
	}
}

func (p *parser) failf(format string, args ...any) { p.fail(errorf(format, args...)) }

func badArguments(option, problem string) string {
	return "Bad arguments for " + option + ": " + problem
}

// errorf returns an error reply, truncated if it quotes a long argument.
func errorf(format string, args ...any) error {
	return resp.Error(fmt.Sprintf("%.2000s", fmt.Sprintf(format, args...)))
}
