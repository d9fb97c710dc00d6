package main

import (
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/types/timeseries/config"
)

var (
	sources      = []string{"s0", "s1", "s2"}
	destinations = []string{"d0", "d1", "d2", "d3"}
	aggregators  = strings.Fields("min max sum avg count first last range std.p std.s var.p var.s countnan countall twa")
)

// generator produces one episode. Its flags keep apart the features whose combination the module gets wrong.
type generator struct {
	*rand.Rand
	*pair

	thorough bool // compare all series after each command

	rules, nan bool
	// inOrder forbids late samples and TS.DEL. Compaction rules are combined with NaNs or a retention only if it is
	// set.
	inOrder bool
	// long fills several chunks, and exchanges swaps payloads and files. With either, the servers' chunks differ. So do the
	// samples that retention leaves behind, which must then stay hidden.
	long, exchanges bool
	// weightedRules allows twa in rules, and deletes allows TS.DEL.
	weightedRules, deletes bool

	destinations []string // including those of ts-compaction-policy

	late        bool // a command may have rewritten a bucket since the last repair
	clock, step int  // the time of the newest sample, and the usual distance to the next
}

func (g *generator) episode() {
	g.reset(2 + g.IntN(2))
	g.rules, g.nan, g.long = g.chance(2), g.chance(3), g.chance(12)
	g.weightedRules, g.exchanges = g.chance(2), g.chance(2)
	g.inOrder = g.rules && (g.nan || g.chance(3))
	g.deletes = !g.inOrder && (!g.rules || !g.weightedRules)
	g.clock, g.step = 1000*g.IntN(3), 1+g.IntN(12)
	if g.rules {
		g.clock += 1000
	}
	if g.changeSettings(); g.rules {
		for _, key := range slices.Concat(sources[g.IntN(2):], destinations) {
			g.write(slices.Concat([]string{"TS.CREATE", key}, g.settings(key))...)
		}
	}
	g.write("SET", "text", "1")
	for range 50 + g.IntN(300) {
		if g.command(); g.thorough {
			g.compareAll()
		}
	}
	g.compareAll()
}

func (g *generator) compareAll() {
	for _, key := range slices.Concat(sources, g.destinations) {
		g.compare("TS.RANGE", key, "-", "+")
		g.compare("TS.INFO", key)
	}
	g.flush()
}

// changeSettings gives both servers random ts-* settings, or the defaults.
func (g *generator) changeSettings() {
	custom := g.chance(3)
	set := func(name string, values ...string) (value string) {
		if value = values[0]; custom {
			value = g.pick(values...)
		}
		g.set(name, value)
		return value
	}
	retention := "0"
	if g.allowsRetention() {
		retention = "200"
	}
	set(config.ChunkSize, "4096", "8192")
	set(config.DuplicatePolicy, "block", "last", "sum", "min")
	set(config.Retention, "0", retention)
	policies, distances := []string{""}, []string{"0", "3"}
	if g.rules { // a destination would ignore buckets
		policies, distances = append(policies, "sum:20m:0;max:1s:1d:7m"), distances[:1]
	}
	set(config.IgnoreTime, distances...)
	set(config.IgnoreValue, distances...)
	if g.destinations = destinations; set(config.Compaction, policies...) != "" {
		for _, key := range slices.Concat(sources, []string{"absent"}) {
			g.destinations = append(slices.Clip(g.destinations), key+"_SUM_20", key+"_MAX_1000_7")
		}
	}
}

func (g *generator) chunksDiffer() bool { return g.long || g.exchanges }

func (g *generator) allowsRetention() bool {
	return (!g.chunksDiffer() || !g.deletes) && (!g.rules || g.inOrder)
}

func (g *generator) chance(oneIn int) bool { return g.IntN(oneIn) == 0 }

func (g *generator) pick(from ...string) string { return from[g.IntN(len(from))] }

// maybe returns the words with a probability of 1/oneIn.
func (g *generator) maybe(oneIn int, words ...string) []string {
	if g.chance(oneIn) {
		return words
	}
	return nil
}

func (g *generator) source() string {
	if g.chance(40) {
		return g.pick("text", "absent")
	}
	return g.pick(sources...)
}

func (g *generator) anyKey() string {
	if g.rules && g.chance(2) {
		return g.pick(g.destinations...)
	}
	return g.source()
}

func (g *generator) command() {
	switch n := g.IntN(100); {
	case n < 36:
		g.addSamples()
	case n < 39 && g.deletes:
		g.deleteSamples()
	case n < 43:
		g.configure()
	case n < 49 && g.rules:
		g.changeRules()
	case n < 51:
		g.moveKeys()
	case n < 57:
		g.compare(slices.Concat([]string{"TS.GET", g.anyKey()}, g.latest())...)
	case n < 61:
		g.compare("TS.INFO", g.anyKey())
	case n < 85:
		bounds, options := g.rangeOptions(true)
		g.compare(g.mistype(slices.Concat([]string{g.pick("TS.RANGE", "TS.REVRANGE"), g.anyKey()}, bounds, options))...)
	default:
		g.query()
	}
}

func (g *generator) addSamples() {
	switch n := g.IntN(10); {
	case n < 6:
		key := g.source()
		words := slices.Concat([]string{"TS.ADD", key, g.time(), g.value()}, g.maybe(4, "ON_DUPLICATE", g.policy()), g.settings(key))
		g.write(words...)
	case n < 8:
		words, count := []string{"TS.MADD"}, 1+g.IntN(5)
		if g.long && g.chance(2) {
			count = g.IntN(600) + 1
		}
		for ; count > 0 && !(g.rules && g.late); count-- {
			words = append(words, g.source(), g.time(), g.value())
		}
		g.write(words...)
	default:
		key := g.source()
		g.write(slices.Concat([]string{g.pick("TS.INCRBY", "TS.DECRBY"), key, g.value(), "TIMESTAMP", g.time()}, g.settings(key))...)
	}
	g.repair()
}

func (g *generator) repair() {
	if g.rules && g.late {
		g.repairNewest(g.destinations)
	}
	g.late = false
}

func (g *generator) deleteSamples() {
	from := g.clock - g.IntN(10*g.step)
	to := from + g.IntN(12*g.step) - 2
	if g.long { // the newest sample must stay, and hidden samples would be counted
		from = g.IntN(g.clock + 1)
		to = from + g.IntN(g.clock-from+1)/2
	}
	words := []string{"TS.DEL", g.source(), strconv.Itoa(from), strconv.Itoa(max(to, from*boolInt(g.rules)))}
	if g.chance(10) {
		words[2+g.IntN(2)] = g.pick("-", "+", "x")
	}
	g.write(words...)
	g.late = true
	g.repair()
}

func boolInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

// time returns the time of a sample, which is late now and then.
func (g *generator) time() string {
	n := g.IntN(100)
	if g.inOrder {
		g.clock++
		n = max(n, 22)
	}
	switch g.late = g.late || n < 22; {
	case n < 20:
		return strconv.Itoa(max(g.clock-g.IntN(10*g.step), 0))
	case n < 22:
		return strconv.Itoa(g.clock/2 + g.IntN(g.clock/2+1))
	case n < 23:
		return g.pick("x", "1.5", "", "+1")
	case n < 26:
		g.clock += g.IntN(40 * g.step)
	case n < 50:
		g.clock += g.IntN(2 * g.step)
	default:
		g.clock += g.step
	}
	return strconv.Itoa(g.clock)
}

func (g *generator) value() string {
	switch n := g.IntN(100); {
	case n < 15 && g.nan:
		return g.pick("nan", "NaN", "-nan", "+NAN")
	case n < 50:
		return strconv.Itoa(g.IntN(20) - 5)
	case n < 70:
		return strconv.FormatFloat(float64(g.IntN(2000)-500)/100, 'f', -1, 64)
	case n < 85:
		return strconv.FormatFloat(g.NormFloat64()*100, 'g', -1, 64)
	case n < 95:
		return strconv.FormatFloat(g.Float64()*math.Pow10(g.IntN(44)-20), 'e', g.IntN(18)-1, 64)
	}
	return g.pick("-0", "0", "1e2", "1E+15", "4503599627370496", "9007199254740990", "4e15", "5e15", "01", "+1", ".5", "1.", "1e", "-", "", "x", "1 ", "1e999", "2e-320")
}

func (g *generator) policy() string {
	return g.pick("LAST", "last", "FIRST", "MIN", "MAX", "SUM", "SUM", "BLOCK", "LAST", "other")
}

// settings returns options of TS.CREATE.
func (g *generator) settings(key string) []string {
	words := slices.Concat(
		g.maybe(2, "DUPLICATE_POLICY", g.policy()),
		g.maybe(8, "ENCODING", g.pick("COMPRESSED", "uncompressed", "UNCOMPRESSED", "other")),
		g.maybe(30, "UNCOMPRESSED"),
		g.maybe(10, "CHUNK_SIZE", g.pick("8192", "1048576", "65536", "50", "40", "x")),
	)
	if key[0] != 'd' {
		words = append(words, g.maybe(8, "IGNORE", g.pick("0", "5", "20", "-1"), g.pick("0", "2", "10.5", "-1", "x"))...)
	}
	if g.allowsRetention() {
		words = append(words, g.maybe(6, "RETENTION", g.pick("0", "50", "200", "1000", "-1", "x"))...)
	}
	if g.chance(3) {
		return words
	}
	words = append(words, "LABELS")
	for range g.IntN(4) {
		words = append(words, g.pick("a", "a", "b", "c", "A"), g.pick("1", "1", "1", "2", "2", "3", "x y"))
	}
	return append(words, g.maybe(30, g.pick("a", ""), g.pick("", "(", "1,2"))...)
}

func (g *generator) configure() {
	key := g.anyKey()
	words := slices.Concat([]string{g.pick("TS.CREATE", "TS.ALTER", "TS.ALTER"), key}, g.settings(key))
	if !slices.Contains(words, "RETENTION") || !g.chunksDiffer() {
		g.write(words...)
	}
}

func (g *generator) changeRules() {
	from, to := g.source(), g.pick(destinations...)
	if g.chance(5) {
		g.write("TS.DELETERULE", from, to)
		return
	}
	kinds := aggregators[:len(aggregators)-boolInt(!g.weightedRules)]
	if !g.inOrder { // the module counts numbers as NaNs when it computes a bucket again
		kinds = slices.DeleteFunc(slices.Clone(kinds), func(kind string) bool { return kind == "countnan" })
	}
	words := []string{"TS.CREATERULE", from, to, "AGGREGATION", g.pick(kinds...), g.duration()}
	switch g.IntN(30) {
	case 0:
		words[2] = g.pick(from, "text", "absent")
	case 1:
		words[3+g.IntN(3)] = g.pick("0", "x", "min,max")
	case 2, 3, 4, 5, 6, 7:
		words = append(words, strconv.Itoa(g.IntN(50)-1))
	}
	if words[2] != "absent" {
		g.write(words...)
	}
}

func (g *generator) moveKeys() {
	key := g.pick(slices.Concat(sources, destinations)...)
	switch n := g.IntN(10); {
	case n < 3 && g.exchanges:
		g.exchangeDumps(key)
	case n < 5 && g.exchanges:
		g.startRules()
		g.exchangeFiles()
	case n < 7:
		g.write("RENAME", key, "renamed")
		g.compare("TS.INFO", "renamed")
		g.compare("TS.INFO", g.anyKey())
		g.write("RENAME", "renamed", key)
	case n < 9:
		g.write("TS.ALTER", key, "LABELS", "b", "1") // the module frees memory twice if it copies a loaded series without labels
		g.write("COPY", key, "copy", "REPLACE")
		g.compare("TS.INFO", "copy")
	default:
		g.write("DEL", key)
		g.write("TS.CREATE", key)
	}
}

// startRules gives every rule an open bucket. The module takes a rule without one, from a file that Redis 8.0 can read,
// for a rule that has seen a number. That shows if only NaNs or late samples follow.
func (g *generator) startRules() {
	for _, key := range slices.Concat(sources, []string{"absent"}) {
		g.clock++
		g.write("TS.ADD", key, strconv.Itoa(g.clock), g.pick("1", "2", []string{"3", "nan"}[boolInt(g.nan)]), "ON_DUPLICATE", "FIRST")
	}
}

func (g *generator) duration() string { return strconv.Itoa(1 + g.IntN(8*g.step)) }

func (g *generator) latest() []string {
	if g.nan { // the module reports an open bucket that has only NaNs
		return nil
	}
	return g.maybe(3, "LATEST")
}

// rangeOptions returns the bounds and the options of a range. several allows more than one aggregator.
func (g *generator) rangeOptions(several bool) (bounds, options []string) {
	from := max(g.clock-g.IntN(60*g.step), 0)
	bounds = []string{g.pick("-", strconv.Itoa(from)), g.pick("+", strconv.Itoa(from+g.IntN(60*g.step)))}
	kinds := []string{g.pick(aggregators...)}
	for several && g.chance(4) {
		kinds = append(kinds, g.pick(aggregators...))
	}
	empty := g.maybe(3, "EMPTY")
	if g.nan && len(kinds) > 1 && slices.Contains(kinds, "last") {
		kinds = kinds[:1]
	}
	if slices.Contains(kinds, "last") && (g.nan || bounds[0] != "-") { // the module can take the wrong sample for an empty bucket
		empty = nil
	}
	weighted := slices.Contains(kinds, "twa")
	options = g.maybe(5, "COUNT", strconv.Itoa(g.IntN(8)))
	if !weighted {
		options = slices.Concat(options, g.latest(), g.maybe(6, "FILTER_BY_VALUE", g.pick("0", "-inf", "3"), g.pick("10", "+inf", "2.5")), g.maybe(8, g.filterTimes()...))
	}
	if g.chance(3) {
		return bounds, options
	}
	offset := g.maybe(4, "BUCKETTIMESTAMP", g.pick("-", "start", "~", "mid", "end", "+"))
	if weighted && empty != nil {
		offset = g.maybe(4, "BUCKETTIMESTAMP", "start")
	}
	if empty == nil || from > 200 && bounds[0] != "-" {
		options = append(options, g.maybe(4, "ALIGN", g.pick("start", "-", "end", "+", strconv.Itoa(g.IntN(2000))))...)
	}
	return bounds, slices.Concat(options, []string{"AGGREGATION", strings.Join(kinds, ","), g.duration()}, offset, empty)
}

func (g *generator) filterTimes() []string {
	words := []string{"FILTER_BY_TS"}
	for range g.IntN(40) {
		words = append(words, strconv.Itoa(max(g.clock-g.IntN(20*g.step), 0)))
	}
	return words
}

func (g *generator) query() {
	filters := []string{g.pick("a=1", "a=1", "a=(1,2)", "a=(1,2,3)", "b=1", "c=(2,1)", "a=x y")}
	for g.chance(3) {
		filters = append(filters, g.pick("a=", "a!=", "b=", "b!=", "b!=1", "a!=(2,3)", "c=()", "c!=()", "b=2", "a==1", "=", "a", "a=(1", "a=(1,,2)", "a=1=2", "!=a"))
	}
	if g.chance(20) {
		filters = filters[1:]
	}
	labels := [][]string{nil, {"WITHLABELS"}, {"SELECTED_LABELS", g.pick("a", "B", "__reducer__"), g.pick("c", "__source__")}}[g.IntN(3)]
	switch n := g.IntN(6); n {
	case 0:
		g.compare(slices.Concat([]string{"TS.QUERYINDEX"}, filters)...)
	case 1:
		g.compare(g.mistype(slices.Concat([]string{"TS.MGET"}, g.latest(), labels, []string{"FILTER"}, filters))...)
	default:
		groups := g.maybe(2, "GROUPBY", g.pick("a", "a", "b"), "REDUCE", g.pick(aggregators...))
		bounds, options := g.rangeOptions(groups == nil || g.chance(10))
		name := []string{g.pick("TS.MRANGE", "TS.MREVRANGE")}
		if losesBuckets(slices.Concat([]string{"TS.REVRANGE"}, options)) {
			name[0] = "TS.MRANGE"
		}
		g.compare(g.mistype(slices.Concat(name, bounds, options, labels, []string{"FILTER"}, filters, groups))...)
	}
}

// mistype damages a read now and then.
func (g *generator) mistype(words []string) []string {
	switch at := 1 + g.IntN(len(words)-1); g.IntN(40) {
	case 0:
		return words[:at]
	case 1:
		return slices.Delete(words, at, at+1)
	case 2:
		words[at] = g.pick("x", "", "-1", "COUNT", "EMPTY", "ALIGN", "FILTER", "min,", "WITHLABELS")
	}
	return words
}
