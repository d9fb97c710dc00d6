package aggregate

import (
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/search/schema/expr"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/search/ftsearch"
	"github.com/raftkv/raftkv/server/search/index"
	"github.com/raftkv/raftkv/server/search/query"
)

// parser reads the arguments. Steps may name what the query yields, and the query needs options that may come last,
// so the steps are compiled afterwards.
type parser struct {
	*schema.Words
	*Request
	options   query.Options
	addScores bool
	hybrid    bool         // the steps are those of FT.HYBRID
	compile   []func()     // one for each step
	arranged  *arrangement // since the last GROUPBY

	collectingSteps int // see maxCollectingSteps
}

// Parse parses the arguments of FT.AGGREGATE that follow the index's name, and retains none of them. Its errors are
// of type resp.Error.
func Parse(args [][]byte, def *schema.Definition, settings schema.Settings, meter *workmem.Meter) (*Request, error) {
	if len(args) == 0 {
		return nil, resp.Error("No query string provided")
	}
	r := &Request{
		def: def, scorer: defaultScorer(settings), tanhFactor: settings.TanhFactor, first: new(layout),
		Timeout: time.Duration(settings.Timeout) * time.Millisecond, maxRows: int(min(settings.MaxAggregateResults, math.MaxInt32)),
	}
	p := parser{Words: schema.NewWords(args[1:]), Request: r, options: query.NewOptions(settings, meter)}
	for p.Len() > 0 {
		if at := len(args) - p.Len(); !p.parseStep() && !p.parseOption() && !p.parseQueryOption() {
			p.Failf("Unknown argument `%s` at position %d for <main>", expr.Clip(p.Text("")), at)
		}
		if len(p.compile) > maxSteps {
			p.Failf("An aggregation is limited to %d steps", maxSteps)
		}
	}
	if p.Err() != nil {
		return nil, p.Err()
	}
	var err error
	if r.Query, err = query.Parse(string(args[0]), def, p.options); err != nil {
		return nil, err
	}
	if r.multi, err = r.format.LoadsAllMatches(def, p.options.Dialect, p.options.HasDialect); err != nil {
		return nil, err
	}
	r.last = r.first
	p.addYields()
	for i := 0; i < len(p.compile) && p.Err() == nil; i++ {
		p.compile[i]()
	}
	if p.Err() != nil {
		return nil, p.Err()
	}
	if r.sortColumn = -1; p.arranged != nil && len(p.arranged.keys) > 0 {
		r.sortColumn = p.arranged.keys[0].column
	}
	return r, nil
}

func defaultScorer(s schema.Settings) index.Scorer {
	scorer, _ := index.ParseScorer(schema.Scorers[s.Scorer]) // each is valid
	return scorer
}

func (p *parser) parseOption() bool {
	for _, option := range []string{"RETURN", "SUMMARIZE", "HIGHLIGHT"} {
		if p.Accept(option) {
			p.Failf("%s is not supported on FT.AGGREGATE", option)
		}
	}
	switch p.Refuse("WITHSCHEMA", "WITHSCORES", "WITHPAYLOADS", "EXPANDER"); {
	case p.Accept("WITHSORTKEYS"):
		p.withSortKeys = true
	case p.Accept("NOCONTENT"):
		p.noContent = true
	case p.Accept("BM25STD_TANH_FACTOR"):
		if p.Len() == 0 {
			p.Failf("Need an argument for BM25STD_TANH_FACTOR")
		}
		if p.tanhFactor, _ = strconv.Atoi(p.Text("")); p.tanhFactor < 1 || p.tanhFactor > schema.MaxTanhFactor {
			p.Failf("BM25STD_TANH_FACTOR must be between 1 and %d inclusive", schema.MaxTanhFactor)
		}
	case p.Accept("ADDSCORES"):
		p.addScores = true
	case p.Accept("SCORER"):
		scorer, err := index.ParseScorer(p.Text("SCORER"))
		p.scorer = scorer
		p.Fail(err)
	case p.Accept("TIMEOUT"):
		p.Timeout = time.Duration(min(p.Int("TIMEOUT", 0, math.MaxInt), math.MaxInt32)) * time.Millisecond
	case p.Accept("WITHCURSOR"):
		p.Cursor = parseCursorOptions(p.Words)
	case p.Accept("FORMAT"):
		p.parseFormat()
	case p.Accept("WITHCOUNT"), p.Accept("WITHOUTCOUNT"): // the second only permits an inexact total
	default:
		return false
	}
	return true
}

func (p *parser) parseFormat() {
	if p.Len() == 0 {
		p.Failf("Need an argument for FORMAT")
	}
	format, err := ftsearch.ParseFormat(p.Text("FORMAT"))
	p.format = format
	p.Fail(err)
}

func (p *parser) parseQueryOption() bool {
	switch o := &p.options; {
	case p.Accept("VERBATIM"):
		o.Verbatim = true
	case p.Accept("NOSTOPWORDS"):
		o.NoStopWords = true
	case p.Accept("INORDER"):
		o.InOrder = true
	case p.Accept("SLOP"):
		o.HasSlop, o.Slop = true, p.Int("SLOP", math.MinInt32, math.MaxInt32)
	case p.Accept("LANGUAGE"):
		o.Language = p.Text("LANGUAGE")
	case p.Accept("INFIELDS"):
		o.InFields = p.List("INFIELDS")
	case p.Accept("INKEYS"):
		o.InKeys = append([]string{}, p.List("INKEYS")...)
	default:
		return o.ParseOption(p.Words)
	}
	return true
}

func (p *parser) parseStep() bool {
	switch {
	case p.Accept("LOAD"):
		p.parseLoad()
	case p.Accept("APPLY"):
		p.parseComputation(true)
	case p.Accept("FILTER"):
		p.parseComputation(false)
	case p.Accept("GROUPBY"):
		p.parseGrouping()
	case p.Accept("SORTBY"):
		p.parseSort()
	case p.Accept("LIMIT"):
		p.parseLimit()
	default:
		return false
	}
	return true
}

// later queues the compilation of a step.
func (p *parser) later(compile func()) { p.compile = append(p.compile, compile) }

func (p *parser) parseComputation(applies bool) {
	text := p.Text("APPLY/FILTER")
	name := text
	if applies && p.Accept("AS") {
		name = p.Text("AS")
	}
	if len(text) <= expr.MaxLength && !p.options.Memory.Reserve(workmem.TreeBytes(text)) {
		p.Fail(resp.ErrWorkingMemory)
		return
	}
	e, err := expr.ParseStep(text)
	p.Fail(err)
	p.later(func() {
		c := &computation{expr: e, target: -1}
		for _, property := range e.Properties {
			if property == expr.MatchedTerms {
				c.columns = append(c.columns, p.readTerms())
			} else {
				c.columns = append(c.columns, p.read(property, "Property not loaded nor in pipeline: `%s`"))
			}
		}
		if applies && p.Err() == nil {
			array := -1
			if strings.TrimSpace(text) == "@"+strings.Join(e.Properties, "") { // a copy of a property keeps its array
				array = p.last.arrayOf(c.columns[0])
			}
			if c.target = p.write(name); array >= 0 {
				p.last.columns[c.target].shown = array
			}
		}
		p.steps = append(p.steps, step{compute: c})
	})
}

// counted is like Counted, but fails with problem if the next argument is not a count.
func (p *parser) counted(what, problem string) [][]byte {
	if next := *p.Words; next.Len() > 0 {
		if _, err := strconv.Atoi(next.Text(what)); err != nil {
			p.Failf("%s", problem)
		}
	}
	return p.Counted(what)
}

func (p *parser) parseLoad() {
	var words *schema.Words
	if !p.Accept("*") {
		words = schema.NewWords(p.counted("LOAD", "Bad arguments for LOAD: Expected number of fields or `*`"))
	}
	p.later(func() {
		if p.last != p.first {
			p.Failf("LOAD cannot be applied after projectors or reducers")
		}
		p.loadAll = p.loadAll || words == nil
		for words != nil && words.Len() > 0 && p.Err() == nil {
			path := strings.TrimPrefix(words.Text("LOAD"), "@")
			name := path
			if words.Accept("AS") {
				if name = words.Text("AS"); words.Err() != nil {
					p.Failf("LOAD path AS name - must be accompanied with NAME")
				}
			}
			p.addLoad(path, name, true)
		}
	})
}
