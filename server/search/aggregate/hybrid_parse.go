package aggregate

import (
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/search/schema/expr"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/server/search/index"
	"github.com/raftkv/raftkv/server/search/query"
)

// The defaults of FT.HYBRID, as in Redis.
const (
	defaultNeighbors = 10
	defaultWindow    = 20
	defaultConstant  = 60
	defaultAlpha     = 0.3
	defaultBeta      = 0.7
)

// hybridParser reads the two searches and their combination, and leaves the steps to parser.
type hybridParser struct {
	parser
	h             *Hybrid
	text          string
	similarity    query.Similarity
	window        int
	aliases       [2]string // of the searches' scores
	combinedAlias string
	loaded        bool // there is a LOAD
	unsorted      bool
	combined      bool // there is a COMBINE
	explained     bool // there is an EXPLAINSCORE
	scorerName    string
}

// ParseHybrid is like Parse for FT.HYBRID.
func ParseHybrid(args [][]byte, def *schema.Definition, settings schema.Settings, meter *workmem.Meter) (*Hybrid, error) {
	r := &Request{
		def: def, scorer: defaultScorer(settings), tanhFactor: settings.TanhFactor, first: new(layout),
		Timeout: time.Duration(settings.Timeout) * time.Millisecond, maxRows: int(min(settings.MaxSearchResults, math.MaxInt32)),
	}
	p := hybridParser{
		parser: parser{Words: schema.NewWords(args), Request: r, options: query.NewOptions(settings, meter), hybrid: true},
		h:      &Hybrid{Request: r, constant: defaultConstant}, window: defaultWindow, scorerName: schema.Scorers[settings.Scorer],
	}
	p.options.Dialect = max(p.options.Dialect, 2)
	p.parseSearch()
	p.parseSimilarity()
	for p.Len() > 0 {
		if p.parseTail(); len(p.compile) > maxSteps {
			p.Failf("An aggregation is limited to %d steps", maxSteps)
		}
	}
	if p.Err() == nil {
		p.compileSearches()
	}
	if p.Err() == nil {
		p.compileSteps()
	}
	if p.Err() != nil {
		return nil, p.Err()
	}
	return p.h, nil
}

func (p *hybridParser) parseSearch() {
	if !p.Accept("SEARCH") { // the number of searches is optional
		switch count, err := strconv.ParseUint(p.Text("SEARCH"), 10, 31); {
		case err != nil || count == 0:
			p.Failf("Invalid subqueries count: expected an unsigned integer")
		case count != 2:
			p.Failf("FT.HYBRID currently supports only two subqueries")
		case !p.Accept("SEARCH"):
			p.Failf("SEARCH keyword is required")
		}
	}
	if p.Len() == 0 {
		p.Failf("No query string provided for SEARCH")
	}
	for p.text = p.Text("SEARCH"); p.Err() == nil && !p.Accept("VSIM"); {
		switch p.refuseDialect(); {
		case p.Len() == 0:
			p.Failf("VSIM argument is required")
		case p.Accept("SCORER"):
			p.scorerName = p.Text("SCORER")
			scorer, err := index.ParseScorer(p.scorerName)
			p.scorer = scorer
			p.Fail(err)
		case p.Accept("YIELD_SCORE_AS"):
			p.parseAlias(p.Words, &p.aliases[textSearch])
		default:
			p.Failf("Unknown argument `%s` in SEARCH", expr.Clip(p.Text("")))
		}
	}
}

func (p *hybridParser) refuseDialect() {
	if p.Accept("DIALECT") {
		p.Failf("DIALECT is not supported in FT.HYBRID or any of its subqueries. Please check the documentation on search-default-dialect configuration.")
	}
}

func (p *hybridParser) parseAlias(w *schema.Words, alias *string) {
	if *alias != "" {
		w.Failf("Duplicate YIELD_SCORE_AS argument")
	}
	if *alias = w.Text("YIELD_SCORE_AS"); *alias == "" {
		w.Failf("Invalid YIELD_SCORE_AS value")
	}
}

func (p *hybridParser) parseSimilarity() {
	s, ok := &p.similarity, false
	if s.Field, ok = strings.CutPrefix(p.Text("VSIM"), "@"); !ok {
		p.Failf("Missing @ prefix for vector field name")
	}
	if s.Param, ok = strings.CutPrefix(p.Text("VSIM"), "$"); !ok {
		p.Failf("Invalid vector argument, expected a parameter name starting with $")
	}
	s.Filter, s.K = "*", defaultNeighbors
	// FILTER also starts a step. As in Redis, it does so after YIELD_SCORE_AS, unless KNN or RANGE comes in between.
	for hasMethod, filtered, mayFilter := false, false, true; ; {
		switch {
		case !hasMethod && p.Accept("KNN"):
			hasMethod, mayFilter = true, true
			p.parseNeighbors()
		case !hasMethod && p.Accept("RANGE"):
			hasMethod, mayFilter, s.K = true, true, 0
			p.parseRange()
		case mayFilter && !filtered && p.Accept("FILTER"):
			filtered = true
			p.parseVectorFilter()
		case p.Accept("YIELD_SCORE_AS"):
			mayFilter = false
			p.parseAlias(p.Words, &p.aliases[vectorSearch])
		default:
			return
		}
	}
}

// methodPairs reads the counted list of KNN or RANGE.
func (p *hybridParser) methodPairs() *schema.Words {
	if p.Len() == 0 {
		p.Failf("Missing argument count")
	}
	count, err := strconv.ParseUint(p.Text(""), 10, 31)
	switch {
	case err != nil:
		p.Failf("Invalid argument count: expected an unsigned integer")
	case count == 0 || count%2 != 0:
		p.Failf("Invalid argument count: %d (must be a positive even number for key/value pairs)", count)
	case int(count) > p.Len():
		p.Failf("Expected arguments %d, but %d were provided", count, p.Len())
	}
	return p.take(int(count))
}

// take returns a reader of the next n arguments.
func (p *hybridParser) take(n int) *schema.Words {
	var args [][]byte
	for range min(n, p.Len()) {
		args = append(args, []byte(p.Text("")))
	}
	return schema.NewWords(args)
}

// parseNumber reads the value of an option, which must satisfy valid.
func parseNumber(w *schema.Words, name string, valid func(float64) bool) (text string, x float64) {
	text = w.Text(name)
	x, ok := query.ParseNumber(text)
	if !ok || !valid(x) {
		w.Failf("Invalid %s value", name)
	}
	return text, x
}

func isPositiveInteger(x float64) bool { return x >= 1 && x < 1<<63 && x == math.Trunc(x) }

// parsePairs reads a counted list of names and values. parse reads the value of one of the given names from w.
// parsePairs returns the names that it has found.
func (p *hybridParser) parsePairs(w *schema.Words, clause string, parse func(name string), names ...string) map[string]bool {
	found := make(map[string]bool)
	for w.Len() > 0 {
		name := ""
		for i := 0; i < len(names) && name == ""; i++ {
			if w.Accept(names[i]) {
				name = names[i]
			}
		}
		switch {
		case name == "":
			w.Failf("Unknown argument `%s` in %s", expr.Clip(w.Text("")), clause)
		case found[name]:
			w.Failf("Duplicate %s argument", name)
		default:
			found[name] = true
			parse(name)
		}
	}
	p.Fail(w.Err())
	return found
}

func (p *hybridParser) addVectorOption(name, value string) {
	p.similarity.Options = append(p.similarity.Options, [2]string{name, value})
}

func (p *hybridParser) parseNeighbors() {
	w := p.methodPairs()
	found := p.parsePairs(w, "KNN", func(name string) {
		switch name {
		case "K":
			_, k := parseNumber(w, name, isPositiveInteger)
			p.similarity.K = int(k)
		case "SHARD_K_RATIO":
			checkShardRatio(w)
		default:
			value, _ := parseNumber(w, name, isPositiveInteger)
			p.addVectorOption(name, value)
		}
	}, "K", "EF_RUNTIME", "SEARCH_WINDOW_SIZE", "SHARD_K_RATIO")
	if !found["K"] {
		p.Failf("Missing required argument K")
	}
	if p.Accept("SHARD_K_RATIO") { // where go-redis puts it
		checkShardRatio(p.Words)
	}
}

// checkShardRatio reads an option that only permits an inexact result.
func checkShardRatio(w *schema.Words) {
	if ratio, ok := query.ParseNumber(w.Text("SHARD_K_RATIO")); !ok || ratio <= 0 || ratio > 1 {
		w.Failf("Invalid shard k ratio value: must be greater than 0 and at most 1")
	}
}

func (p *hybridParser) parseRange() {
	w := p.methodPairs()
	found := p.parsePairs(w, "RANGE", func(name string) {
		if name == "RADIUS" {
			_, p.similarity.Radius = parseNumber(w, name, func(x float64) bool { return x >= 0 })
		} else {
			value, _ := parseNumber(w, name, func(x float64) bool { return x > 0 })
			p.addVectorOption(name, value)
		}
	}, "RADIUS", "EPSILON")
	if !found["RADIUS"] {
		p.Failf("Missing required argument RADIUS")
	}
}

// parseVectorFilter reads a query, or a counted list of a query and its options.
func (p *hybridParser) parseVectorFilter() {
	if p.Len() == 0 {
		p.Failf("Missing argument count for FILTER")
	}
	p.similarity.Filter = p.Text("FILTER")
	count, err := strconv.ParseUint(p.similarity.Filter, 10, 31)
	if err != nil {
		return
	}
	if int(count) > p.Len() {
		p.Failf("Not enough arguments in FILTER, specified %d but provided only %d", count, p.Len())
		return
	}
	w := p.take(int(count))
	p.similarity.Filter = w.Text("FILTER")
	p.parsePairs(w, "FILTER", func(name string) {
		switch {
		case name == "BATCH_SIZE":
			p.addVectorOption(name, w.Text(name))
		case w.Accept("ADHOC"):
			p.addVectorOption("HYBRID_POLICY", "ADHOC_BF")
		case w.Accept("ADHOC_BF"):
			p.addVectorOption("HYBRID_POLICY", "ADHOC_BF")
		case w.Accept("BATCHES"):
			p.addVectorOption("HYBRID_POLICY", "BATCHES")
		default:
			w.Failf("POLICY: Invalid value for argument")
		}
	}, "POLICY", "BATCH_SIZE")
}

func (p *hybridParser) parseCombination() {
	if p.combined {
		p.Failf("COMBINE: Argument specified multiple times")
	}
	p.combined = true
	h, method, names := p.h, "RRF", []string{"WINDOW", "YIELD_SCORE_AS", "CONSTANT"}
	if h.linear = p.Accept("LINEAR"); h.linear {
		method, names = "LINEAR", []string{"WINDOW", "YIELD_SCORE_AS", "ALPHA", "BETA"}
	} else if !p.Accept(method) {
		p.Failf("Unknown COMBINE method `%s`", expr.Clip(p.Text("COMBINE")))
	}
	h.searches[textSearch].weight, h.searches[vectorSearch].weight = defaultAlpha, defaultBeta
	w := schema.NewWords(p.Counted(method))
	found := p.parsePairs(w, method, func(name string) {
		switch name {
		case "WINDOW":
			p.window = w.Int(name, 1, math.MaxInt)
		case "CONSTANT":
			h.constant = w.Float(name)
		case "ALPHA":
			h.searches[textSearch].weight = parseWeight(w, name)
		case "BETA":
			h.searches[vectorSearch].weight = parseWeight(w, name)
		default:
			p.parseAlias(w, &p.combinedAlias)
		}
	}, names...)
	switch {
	case found["ALPHA"] && !found["BETA"]:
		p.Failf("Missing value for BETA")
	case found["BETA"] && !found["ALPHA"]:
		p.Failf("Missing value for ALPHA")
	case p.Accept("YIELD_SCORE_AS"):
		p.parseAlias(p.Words, &p.combinedAlias)
	}
}

func parseWeight(w *schema.Words, name string) float64 {
	weight, ok := query.ParseNumber(w.Text(name))
	if !ok || math.IsInf(weight, 0) || math.IsNaN(weight) {
		w.Failf("Bad arguments for %s: Could not convert argument to expected type", name)
	}
	return weight
}

// parseTail reads one step or option.
func (p *hybridParser) parseTail() {
	p.refuseDialect()
	switch p.Refuse("WITHCURSOR"); {
	case p.Accept("EXPLAINSCORE"):
		if p.explained {
			p.Failf("EXPLAINSCORE: Argument specified multiple times")
		}
		p.explained = true
	case p.Accept("COMBINE"):
		p.parseCombination()
	case p.Accept("LOAD"):
		p.loaded = true
		p.parseLoad()
	case p.Accept("NOSORT"):
		p.unsorted = true
	case p.Accept("PARAMS"):
		p.options.ParseParams(p.Words)
	case p.Accept("TIMEOUT"):
		p.Timeout = time.Duration(min(p.Int("TIMEOUT", 0, math.MaxInt), math.MaxInt32)) * time.Millisecond
	case p.Accept("FORMAT"):
		p.parseFormat()
	case !p.parseStep():
		p.Failf("%s: Unknown argument", expr.Clip(p.Text("")))
	}
	if p.unsorted && p.arranged != nil && p.arranged.sorted {
		p.Failf("NOSORT is not allowed with SORTBY")
	}
}

func (p *hybridParser) compileSearches() {
	text, vector := &p.h.searches[textSearch], &p.h.searches[vectorSearch]
	text.window, vector.window = p.window, p.window
	if k := min(p.similarity.K, p.window); k > 0 {
		p.similarity.K, vector.window = k, k
	}
	if text.scorer, vector.scorer = p.scorer, index.NoScore; p.scorer == index.BM25StdNorm {
		text.scorer = index.BM25Std // only the merge knows the highest score
	}
	textOptions := p.options
	textOptions.UnscoredTags = true
	var err error
	if p.Query, err = query.Parse(p.text, p.def, textOptions); err == nil {
		vector.query, err = p.similarity.Query(p.def, p.options)
	}
	if p.Fail(err); err != nil {
		return
	}
	if p.Query.HasVectors() {
		p.Failf("Vector expressions are not allowed in FT.HYBRID SEARCH")
	}
	text.query, vector.metric = p.Query, p.def.Fields[p.def.Field(p.similarity.Field)].Vector.Metric
}

func (p *hybridParser) compileSteps() {
	p.multi, _ = p.format.LoadsAllMatches(p.def, p.options.Dialect, false) // only a named dialect can conflict
	p.last = p.first
	if !p.loaded {
		p.addLoad("__key", "__key", true)
	}
	if !p.loaded && p.combinedAlias == "" {
		p.addLoad(scoreProperty, scoreProperty, true)
	}
	for i, alias := range p.aliases {
		if p.h.searches[i].column = -1; alias != "" {
			p.h.searches[i].column = p.addScore(alias)
		}
	}
	if p.combinedAlias != "" {
		p.loads = append(p.loads, load{column: p.addScore(p.combinedAlias), source: fromScore})
	}
	for i := 0; i < len(p.compile) && p.Err() == nil; i++ {
		p.compile[i]()
	}
	if p.explained {
		if p.last != p.first {
			p.Failf("EXPLAINSCORE is not supported with GROUPBY")
		}
		p.h.explainer = newScoreExplainer(p.h, p.scorerName, p.window, &p.similarity)
	}
	if p.arranged == nil && !p.unsorted {
		p.steps = append(p.steps, step{arrange: &arrangement{limit: defaultSortLimit}})
	}
}

func (p *hybridParser) addScore(alias string) int {
	if _, taken := p.first.byName[alias]; taken || alias == scoreProperty && alias != p.combinedAlias {
		p.Failf("Could not create score alias, name already exists in query, score alias: %s", expr.Clip(alias))
	} else if alias == p.aliases[vectorSearch] && p.def.Field(alias) >= 0 { // as for a distance in FT.SEARCH
		p.Failf("Property `%s` already exists in schema", expr.Clip(alias))
	}
	return p.addColumn(alias, true)
}
