package main

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// generator runs one episode: commands of one type on a few keys.
type generator struct {
	*rand.Rand
	*pair
	chosen   int  // calls of choose
	universe int  // the number of distinct items
	ties     bool // t-digests get equal values, and are too fine to merge any centroids
}

func (g *generator) episode() {
	g.reset(2 + g.IntN(2))
	g.compare("SET", "string", "x")
	g.universe, g.ties = 10<<g.IntN(10), g.IntN(4) == 0
	step := []func(){g.bloom, g.cuckoo, g.cms, g.topK, g.tDigest}[g.IntN(5)]
	for n := 50 + g.IntN(300); n > 0 && !g.stopped(); n-- {
		step()
		if g.IntN(60) == 0 {
			g.compare(g.pick("DEL", "TYPE"), g.key())
		}
		if g.IntN(500) == 0 && !g.stopped() {
			g.err = g.ours.Reload()
		}
	}
}

// choose returns the number of the next step. An episode starts with several of step 0, which creates a key.
func (g *generator) choose(steps int) int {
	if g.chosen++; g.chosen <= 8 {
		return 0
	}
	return g.IntN(steps)
}

func (g *generator) pick(choices ...string) string { return choices[g.IntN(len(choices))] }

func (g *generator) key() string {
	if g.IntN(40) == 0 {
		return g.pick("string", "absent")
	}
	return g.pick("a", "a", "a", "b", "b", "c")
}

func (g *generator) item() string {
	n := g.IntN(1 + g.IntN(g.universe))
	if n == 7 {
		return ""
	}
	return strings.Repeat("é-", n%11) + strconv.Itoa(n)
}

// integer returns a number in [lo, hi], or rarely an invalid argument.
func (g *generator) integer(lo, hi int) string {
	if g.IntN(50) == 0 {
		return g.pick("-1", "0", "x", "", "1.5", "+1", "01", "9223372036854775808")
	}
	return strconv.Itoa(lo + g.IntN(1+g.IntN(hi-lo+1)))
}

// fraction returns a number between 0 and 1, or rarely one outside.
func (g *generator) fraction() string {
	switch g.IntN(20) {
	case 0:
		return g.pick("0", "1", "-0.1", "1.1", "x", "", "nan", "inf", "1e400", " 0.5")
	case 1, 2, 3, 4:
		return g.pick("0.5", "0.25", "0.125", "0.1", "0.01", "0.001", "0.99", "0x1p-6")
	}
	return strconv.FormatFloat(0.002+0.99*g.Float64()*g.Float64(), 'g', 1+g.IntN(17), 64)
}

// list returns the results of up to n calls.
func (g *generator) list(n int, next func() []string) (words []string) {
	for range 1 + g.IntN(1+g.IntN(n)) {
		words = append(words, next()...)
	}
	return words
}

func (g *generator) each(n int, next func() string) []string {
	return g.list(n, func() []string { return []string{next()} })
}

func (g *generator) items() []string { return g.each(40, g.item) }

// options returns some of the choices, in any order.
func (g *generator) options(choices ...[]string) (words []string) {
	for _, i := range g.Perm(len(choices)) {
		if g.IntN(2) == 0 {
			words = append(words, choices[i]...)
		}
	}
	return words
}

// call compares a command for a random key. Rarely, it drops or adds an argument.
func (g *generator) call(name string, rest ...string) {
	words := append([]string{name, g.key()}, rest...)
	switch g.IntN(100) {
	case 0:
		words = words[:len(words)-1]
	case 1:
		words = append(words, "3")
	}
	g.compare(words...)
}

func (g *generator) bloom() {
	expansion := []string{"EXPANSION", g.integer(1, 4)}
	switch g.choose(16) {
	case 0, 1:
		g.call("BF.RESERVE", append([]string{g.fraction(), g.integer(1, 5<<g.IntN(14))}, g.options(expansion, []string{"nonscaling"})...)...)
	case 2, 3:
		g.call("BF.ADD", g.item())
	case 4, 5:
		g.call("BF.MADD", g.items()...)
	case 6, 7:
		options := g.options(expansion, []string{"CAPACITY", g.integer(1, 50)}, []string{"error", g.fraction()},
			[]string{g.pick("NOCREATE", "NONSCALING", "NONSCALING", "bogus")})
		g.call("BF.INSERT", slices.Concat(options, []string{"ITEMS"}, g.items())...)
	case 8:
		g.call("BF.EXISTS", g.item())
	case 9, 10:
		g.call("BF.MEXISTS", g.items()...)
	case 11:
		g.call(g.pick("BF.CARD", "BF.INFO", "BF.DEBUG"))
	case 12:
		g.call("BF.INFO", g.pick("capacity", "SIZE", "Filters", "ITEMS", "EXPANSION", "bogus"))
	case 13:
		g.call("BF.SCANDUMP", g.integer(0, 300))
		g.call("BF.LOADCHUNK", g.integer(0, 300), g.item())
	case 14:
		g.copyInChunks("BF", g.key(), "c")
	default:
		g.exchangeDumps(g.key())
	}
}

func (g *generator) cuckoo() {
	switch g.choose(20) {
	case 0, 1, 2:
		options := g.options([]string{"BUCKETSIZE", g.integer(1, 5)}, []string{"maxiterations", g.integer(1, 60)}, []string{"EXPANSION", g.integer(0, 2)})
		g.call("CF.RESERVE", append([]string{g.integer(4, 20<<g.IntN(12))}, options...)...)
	case 3, 4:
		g.call(g.pick("CF.ADD", "CF.ADDNX"), g.item())
	case 5, 6, 7:
		options := g.options([]string{"CAPACITY", g.integer(3, 100)}, []string{g.pick("NOCREATE", "NOCREATE", "bogus")})
		g.call(g.pick("CF.INSERT", "CF.INSERTNX"), slices.Concat(options, []string{"ITEMS"}, g.each(12, g.item))...)
	case 8, 9, 10, 11, 12:
		g.call("CF.DEL", g.item())
	case 13:
		g.call(g.pick("CF.EXISTS", "CF.COUNT"), g.item())
	case 14:
		g.call("CF.MEXISTS", g.items()...)
	case 15, 16:
		g.call(g.pick("CF.INFO", "CF.DEBUG", "CF.COMPACT"))
	case 17:
		g.call("CF.SCANDUMP", g.integer(0, 300))
		g.call("CF.LOADCHUNK", g.integer(0, 3), g.pick("", "x", "xy"))
	case 18:
		g.copyInChunks("CF", g.key(), "c")
	default:
		g.exchangeDumps(g.key())
	}
}

func (g *generator) cms() {
	large := func(n string) string {
		if g.IntN(60) == 0 {
			return g.pick("4294967294", "4294967296", "2147483648", "9223372036854775807", "-9223372036854775808")
		}
		return n
	}
	switch g.choose(12) {
	case 0, 1:
		g.call("CMS.INITBYDIM", g.integer(g.universe, g.universe), g.integer(3, 3))
	case 2:
		g.compare("DEL", "p")
		g.compare("CMS.INITBYPROB", "p", g.fraction(), g.fraction())
		g.compare("CMS.INFO", "p")
	case 3, 4, 5:
		g.call("CMS.INCRBY", g.list(10, func() []string { return []string{g.item(), large(g.integer(0, 100))} })...)
	case 6, 7:
		g.call("CMS.QUERY", g.items()...)
	case 8:
		g.call("CMS.INFO")
	case 9, 10:
		sources, weights := g.each(4, func() string { return g.pick(g.key(), g.key(), g.key(), g.key(), "p") }), []string{"WEIGHTS"}
		for range sources {
			weights = append(weights, large(g.integer(0, 3)))
		}
		g.call("CMS.MERGE", slices.Concat([]string{g.integer(len(sources), len(sources))}, sources, g.options(weights))...)
	default:
		g.exchangeDumps(g.key())
	}
}

// topK uses only the decays that leave nothing to chance.
func (g *generator) topK() {
	switch g.choose(12) {
	case 0, 1:
		g.call("TOPK.RESERVE", g.integer(1, 3<<g.IntN(9)), g.integer(1, 4<<g.IntN(9)), g.integer(1, 5), g.pick("1", "1", "1", "1e-300", "0", "1.5"))
	case 2, 3, 4:
		g.call("TOPK.ADD", g.items()...)
	case 5, 6:
		g.compare(append([]string{"TOPK.INCRBY", g.key()}, g.list(10, func() []string { return []string{g.item(), strconv.Itoa(g.IntN(30))} })...)...)
	case 7, 8:
		g.call(g.pick("TOPK.QUERY", "TOPK.COUNT"), g.items()...)
	case 9:
		g.call("TOPK.LIST", g.options([]string{g.pick("WITHCOUNT", "withcount", "with", "WITHCOUNTS")})...)
	case 10:
		g.call("TOPK.INFO")
	default:
		g.exchangeDumps(g.key())
	}
}

func (g *generator) observation() string {
	switch {
	case g.IntN(1000) == 0:
		return g.pick("x", "nan", "", "1e400")
	case g.ties:
		return strconv.Itoa(g.IntN(20) - 5)
	}
	return strconv.FormatFloat(g.NormFloat64()*float64(g.universe), 'g', -1, 64)
}

func (g *generator) compression() []string {
	if g.ties {
		return []string{"COMPRESSION", "5000"}
	}
	return g.options([]string{g.pick("COMPRESSION", "compression", "COMPRESSION", "bogus"), g.integer(1, 300)})
}

func (g *generator) tDigest() {
	switch key := g.key(); g.choose(16) {
	case 0, 1:
		g.compare(append([]string{"TDIGEST.CREATE", key}, g.compression()...)...)
	case 2, 3, 4, 5, 6, 7:
		values := g.each(200, g.observation)
		if g.ties {
			values = values[:min(len(values), 3)]
		}
		g.compare(append([]string{"TDIGEST.ADD", key, g.observation()}, values...)...)
	case 8, 9:
		g.call(g.pick("TDIGEST.MIN", "TDIGEST.MAX", "TDIGEST.INFO", "TDIGEST.INFO", "TDIGEST.INFO", "TDIGEST.RESET"))
	case 10:
		g.mergeDigests(key)
	default:
		g.queryDigest(key)
	}
}

// mergeDigests deletes the sources, because merging them again would cause ties.
func (g *generator) mergeDigests(dest string) {
	sources := slices.DeleteFunc(g.options([]string{"a"}, []string{"b"}, []string{"c"}), func(key string) bool { return key == dest })
	options := slices.Concat(g.compression(), g.options([]string{"OVERRIDE"}))
	if slices.Contains(options, "OVERRIDE") {
		sources = append(sources, g.options([]string{dest})...)
	}
	g.compare(slices.Concat([]string{"TDIGEST.MERGE", dest, g.integer(len(sources), len(sources))}, sources, options)...)
	for _, key := range sources {
		if key != dest {
			g.compare("DEL", key)
		}
	}
}

// queryDigest ends with an exchange of payloads, because a query compresses the stored digest only in Redis.
func (g *generator) queryDigest(key string) {
	for range 4 {
		var words []string
		switch g.IntN(4) {
		case 0:
			words = append([]string{"TDIGEST.QUANTILE", key}, g.each(8, g.fraction)...)
		case 1:
			words = append([]string{g.pick("TDIGEST.CDF", "TDIGEST.RANK", "TDIGEST.REVRANK"), key}, g.each(8, g.observation)...)
		case 2:
			words = append([]string{g.pick("TDIGEST.BYRANK", "TDIGEST.BYREVRANK"), key}, g.each(8, func() string { return g.integer(0, 4<<g.IntN(10)) })...)
		default:
			words = []string{"TDIGEST.TRIMMED_MEAN", key, g.fraction(), g.pick(g.fraction(), "1", "0.9")}
		}
		g.compare(words...)
	}
	g.exchangeDumps(key)
}
