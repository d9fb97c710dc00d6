package aggregate

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/search/schema/expr"
)

// Limits of COLLECT.
const (
	maxCollectedFields = schema.MaxFields + 1 // as in Redis
	// maxCollectingSteps limits the GROUPBY steps that have a COLLECT. Each nests the reply by two more levels, and
	// resp.MaxDepth limits what a router can relay.
	maxCollectingSteps = 8
)

// collectParser reads the arguments of one COLLECT:
//
//	FIELDS <* | count field...> [DISTINCT] [SORTBY count key [ASC | DESC]...] [LIMIT offset count]
type collectParser struct {
	*parser
	*collection
	args *schema.Words
}

// compileCollection parses the arguments of one COLLECT. It does not expand FIELDS *; completeCollections does that
// later.
func (p *parser) compileCollection(args *schema.Words) *collection {
	c := collectParser{p, new(collection), args}
	if !args.Accept("FIELDS") {
		c.bad("FIELDS", "Required positional argument missing or out of order")
	}
	c.parseFields()
	for seen := map[string]bool{}; args.Len() > 0 && p.Err() == nil; {
		word := args.Text("")
		option := strings.ToUpper(expr.Clip(word))
		switch {
		case seen[option] || option == "FIELDS":
			c.bad(option, "Argument specified multiple times")
		case option == "DISTINCT":
			c.distinct = true
		case option == "SORTBY":
			c.parseKeys()
		case option == "LIMIT":
			c.parseRange()
		default:
			c.bad(expr.Clip(word), "Unknown argument")
		}
		seen[option] = true
	}
	switch {
	case c.limit > 0:
	case len(c.keys) > 0:
		c.limit = defaultSortLimit
	default:
		c.limit = p.maxRows
	}
	return c.collection
}

func (c collectParser) bad(option, why string) {
	c.Failf("Bad arguments for COLLECT: %s: %s", option, why)
}

func (c collectParser) property(name string) int {
	return c.read(name, "Property not loaded nor in pipeline: `%s`")
}

func (c collectParser) parseFields() {
	if c.all = c.args.Accept("*"); c.all {
		return
	}
	if c.args.Len() == 0 {
		c.bad("FIELDS", "Expected an argument, but none provided")
	}
	count, err := strconv.Atoi(expr.Clip(c.args.Text("FIELDS")))
	switch {
	case err != nil:
		c.Failf("Expected number of fields or `*` after FIELDS")
	case count < 1 || count > maxCollectedFields:
		c.Failf("FIELDS count must be in [1, %d]", maxCollectedFields)
	case count > c.args.Len():
		c.Failf("Not enough arguments were provided based on argument count for FIELDS")
	case count == 1 && c.args.Accept("*"): // as in an example of Redis's manual
		c.all = true
		return
	}
	seen := make(map[string]bool)
	for i := 0; i < count && c.Err() == nil; i++ {
		name, ok := strings.CutPrefix(c.args.Text("FIELDS"), "@")
		if !ok && !strings.HasPrefix(name, "$") {
			c.Failf("Missing prefix: name requires '@' prefix, JSON path require '$' prefix, got: %s in FIELDS", expr.Clip(name))
		}
		if column := c.property(name); c.Err() == nil && !seen[name] {
			c.fields, seen[name] = append(c.fields, c.last.collectedField(column)), true
		}
	}
}

// collectedField returns the field for a visible column.
func (l *layout) collectedField(i int) collectedField {
	c := l.columns[i]
	return collectedField{c.name, c.shown, l.columns[c.shown].json}
}

func (c collectParser) parseKeys() {
	count, err := strconv.ParseUint(expr.Clip(c.args.Text("SORTBY")), 10, 31)
	switch {
	case err != nil:
		c.bad("SORTBY", "Failed to parse the argument count")
	case count < 1 || count > 2*maxSortKeys:
		c.bad("SORTBY", "Invalid argument count")
	case int(count) > c.args.Len():
		c.bad("SORTBY", "Not enough arguments were provided based on argument count")
	}
	for end := c.args.Len() - int(count); c.args.Len() > end && c.Err() == nil; {
		name, ok := strings.CutPrefix(c.args.Text("SORTBY"), "@")
		if !ok {
			c.Failf("Missing prefix: name requires '@' prefix (%s)", expr.Clip(name))
		} else if len(c.keys) == maxSortKeys {
			c.Failf("SORTBY exceeds maximum of %d fields", maxSortKeys)
		}
		descending := c.args.Len() > end && !c.args.Accept("ASC") && c.args.Accept("DESC")
		c.keys = append(c.keys, sortKey{c.property(name), descending})
	}
}

func (c collectParser) parseRange() {
	if c.args.Len() < 2 {
		c.bad("LIMIT", "Not enough arguments were provided based on argument count")
	}
	offset, offsetErr := strconv.ParseUint(expr.Clip(c.args.Text("LIMIT")), 10, 63)
	limit, limitErr := strconv.ParseUint(expr.Clip(c.args.Text("LIMIT")), 10, 63)
	switch maxRows := uint64(c.maxRows); {
	case offsetErr != nil:
		c.Failf("LIMIT offset must be a non-negative integer")
	case limitErr != nil || limit == 0:
		c.Failf("LIMIT count must be a positive integer")
	case maxRows == math.MaxInt32: // no limit
	case offset > maxRows:
		c.Failf("LIMIT offset exceeds maximum of %d", maxRows)
	case limit > maxRows:
		c.Failf("LIMIT count exceeds maximum of %d", maxRows)
	}
	c.offset, c.limit = int(min(offset, math.MaxInt32)), int(min(limit, math.MaxInt32))
}

// completeCollections checks the COLLECT reducers of g, and expands FIELDS * to the first columns of the input, as many
// as the argument columns says. The remaining columns were loaded only for reducers. As in Redis, FIELDS * includes
// those only after LOAD *.
func (p *parser) completeCollections(g *grouping, columns int) {
	if !slices.ContainsFunc(g.reducers, func(r reducer) bool { return r.kind == collect }) {
		return
	}
	if p.collectingSteps++; p.collectingSteps > maxCollectingSteps {
		p.Failf("An aggregation is limited to %d GROUPBY steps with COLLECT", maxCollectingSteps)
	}
	loadsAll := p.loadAll && p.last == p.first
	if loadsAll {
		columns = len(p.last.columns)
	}
	var all []collectedField
	for i, c := range p.last.columns[:columns] {
		if c.shown >= 0 {
			all = append(all, p.last.collectedField(i))
		}
	}
	for _, r := range g.reducers {
		if r.kind == collect && r.collection.all {
			r.collection.fields, p.collectsAll = all, p.collectsAll || loadsAll
		}
	}
}
