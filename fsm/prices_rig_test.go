package fsm

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// priceCases returns the lines of testdata/prices.txt.
func priceCases(t testing.TB) (lines []string) {
	text, err := os.ReadFile("testdata/prices.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			lines = append(lines, line)
		}
	}
	return lines
}

// priceData describes a data set with a key of each type.
type priceData struct {
	name    string
	members int  // of each collection
	width   int  // bytes by which members and values are padded
	onlyOne bool // only the middle member is padded
	packed  bool // the settings force compact encodings
	cold    bool // the charges for cold values apply
}

func (d priceData) member(i int) string {
	name := "m" + strconv.Itoa(i)
	if d.width == 0 || d.onlyOne && i != d.members/2+1 {
		return name
	}
	return "m" + strings.Repeat("-", d.width) + name // comparisons must scan the padding
}

// text returns n bytes that cannot be compressed.
func (priceData) text(n int) string {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return string(b)
}

// priceRig runs the price cases. Database 1 has the original of each key that they change.
type priceRig struct {
	*rig
	priceData
	version uint64
}

var priceKeys = strings.Fields("string zeros short number hll hash timed list set other ints one zset lex geo stream json bloom cuckoo cms topk tdigest series compacted")

func newPriceRig(t testing.TB, d priceData, version uint64) *priceRig {
	p := &priceRig{rig: &rig{t: t}, priceData: d, version: version}
	p.fill()
	return p
}

func (p *priceRig) fill() {
	p.rig = rigAt(p.t, p.version)
	if p.packed {
		for _, name := range []string{"hash-max-listpack-entries", "set-max-listpack-entries", "set-max-intset-entries", "zset-max-listpack-entries"} {
			p.system(system.SettingsSet(system.Value{Name: name, N: 1 << 20}))
		}
	}
	if p.cold {
		p.system(allowCold)
	}
	p.m.EnableBacklog(16 << 20) // as a node does by default
	length := max(10*p.members, p.width)
	p.must(1, []string{"SET", "string", p.text(length)}, []string{"SETRANGE", "zeros", strconv.Itoa(length), "\x00"},
		[]string{"SET", "short", p.text(min(length, 1000))}, []string{"SET", "number", "1"}, []string{"SADD", "one", "m1"})
	for i := 1; i <= p.members; i++ {
		m, n := p.member(i), strconv.Itoa(i)
		p.must(0, []string{"SET", "w:" + m, strconv.Itoa(i * 7919 % 10007)})
		p.must(1, []string{"PFADD", "hll", m}, []string{"HSET", "hash", m, m}, []string{"HSET", "timed", m, m},
			[]string{"HEXPIRE", "timed", strconv.Itoa(1000 + i), "FIELDS", "1", m}, []string{"RPUSH", "list", m},
			[]string{"SADD", "set", m}, []string{"SADD", "other", p.member(2 * i)}, []string{"SADD", "ints", n},
			[]string{"ZADD", "zset", n, m}, []string{"ZADD", "lex", "0", m}, append([]string{"GEOADD", "geo"}, p.point(i)...),
			[]string{"XADD", "stream", n, "f", m})
	}
	p.must(1, strings.Fields("XGROUP CREATE stream g 0"), strings.Fields("XREADGROUP GROUP g c STREAMS stream >"))
	if p.version >= feature.Documents {
		p.must(1, []string{"JSON.SET", "json", "$", p.document()})
	}
	if p.version >= feature.Probabilistic {
		p.fillSketches()
	}
	if p.version >= feature.TimeSeries {
		p.fillSeries()
	}
	for i := 1; i <= p.members && p.version >= feature.Suggestions; i++ {
		p.must(1, []string{"FT.SUGADD", "suggestions", "s" + strconv.Itoa(i), strconv.Itoa(i), "PAYLOAD", p.member(i)})
	}
}

func (p *priceRig) fillSeries() {
	p.must(1, strings.Fields("TS.CREATE series DUPLICATE_POLICY LAST LABELS kind meter"), strings.Fields("TS.CREATE compacted"))
	for i := 1; i <= p.members; i++ {
		time, value := strconv.Itoa(10*i), strconv.Itoa(i*7919%10007)
		p.must(1, []string{"TS.MADD", "series", time, value, "compacted", time, value})
		p.must(0, []string{"TS.ADD", "ts:" + time, "1", value, "LABELS", "kind", "gauge", "zone", strconv.Itoa(i % 7), "name", time})
	}
}

func (p *priceRig) fillSketches() {
	size := strconv.Itoa(4 * p.members)
	p.must(1, []string{"BF.RESERVE", "bloom", "0.01", size}, []string{"CF.RESERVE", "cuckoo", size}, []string{"CMS.INITBYDIM", "cms", size, "5"},
		[]string{"TOPK.RESERVE", "topk", strconv.Itoa(min(p.members, 1000)), size, "5", "0.9"}, []string{"TDIGEST.CREATE", "tdigest"})
	for i := 1; i <= p.members; i++ {
		m := p.member(i)
		p.must(1, []string{"BF.ADD", "bloom", m}, []string{"CF.ADD", "cuckoo", m}, []string{"CMS.INCRBY", "cms", m, "1"},
			[]string{"TOPK.ADD", "topk", m}, []string{"TDIGEST.ADD", "tdigest", strconv.Itoa(i * 7919 % 10007)})
	}
}

// document returns JSON text with a member of each kind.
func (d priceData) document() string {
	var members, items, floats []string
	for i := 1; i <= d.members; i++ {
		members = append(members, fmt.Sprintf(`"%s":%d`, d.member(i), i))
		items = append(items, fmt.Sprintf(`{"id":%d,"name":"%s"}`, i, d.member(i)))
		floats = append(floats, fmt.Sprint(float64(i)/7))
	}
	return fmt.Sprintf(`{"n":1,"flag":true,"text":"%s","map":{%s},"items":[%s],"floats":[%s]}`,
		d.member(1), strings.Join(members, ","), strings.Join(items, ","), strings.Join(floats, ","))
}

func (p *priceRig) point(i int) []string {
	return []string{fmt.Sprint(float64(i*7919%10007) / 1000), fmt.Sprint(float64(i*104729%9973) / 1000), p.member(i)}
}

// must applies commands that must succeed.
func (p *priceRig) must(db int, calls ...[]string) {
	p.t.Helper()
	for _, reply := range p.apply(entry.Proposal{DB: db, Commands: commandsOf(calls)}) {
		if strings.HasPrefix(reply, "-") || strings.Contains(reply, " -ERR ") {
			p.t.Fatalf("%.100q: %.200q", calls, reply)
		}
	}
}

func commandsOf(calls [][]string) []entry.Command {
	cmds := make([]entry.Command, len(calls))
	for i, call := range calls {
		cmds[i].Args = make([][]byte, len(call))
		for j, word := range call {
			cmds[i].Args[j] = []byte(word)
		}
	}
	return cmds
}

// reset restores database 0.
func (p *priceRig) reset() { p.resetFor("") }

// resetFor is like reset, but if the case names some of priceKeys, it restores only those.
func (p *priceRig) resetFor(line string) {
	words := strings.Fields(line)
	keys := slices.DeleteFunc(slices.Clone(priceKeys), func(key string) bool {
		return !slices.ContainsFunc(words, func(word string) bool { return strings.HasSuffix(word, key) })
	})
	if p.doIn(1, "DBSIZE") == ":0" { // after FLUSHALL
		p.fill()
	}
	if filled, _ := p.read(p.now, "EXISTS string"); len(keys) == 0 || filled != ":1" {
		keys = priceKeys
	}
	p.must(0, append([]string{"DEL", "k", p.expand("$value")[0]}, p.expand("$keys")...))
	var calls [][]string
	for _, key := range keys {
		calls = append(calls, []string{"COPY", key, key, "DB", "0", "REPLACE"})
	}
	p.must(1, calls...)
}

// expand returns the arguments that a word of a case stands for.
func (p *priceRig) expand(word string) (args []string) {
	count := min(p.members, 100)
	each := func(fn func(i int) []string) []string {
		for j := range count {
			args = append(args, fn(1+j*p.members/count)...)
		}
		return args
	}
	switch word {
	case "$member": // the one in the middle
		return []string{p.member(p.members/2 + 1)}
	case "$absent": // differs from it in the last byte only
		m := p.member(p.members/2 + 1)
		return []string{m[:len(m)-1] + "x"}
	case "$value":
		return []string{strings.Repeat("v", 8+p.width)}
	case "$document":
		return []string{p.document()}
	case "$decimals":
		return []string{"0." + strings.Repeat("3", 5000)}
	case "$half":
		return []string{strconv.Itoa(p.members / 2)}
	case "$most":
		return []string{strconv.Itoa(p.members - 1)}
	case "$count": // the length of each of the following lists
		return []string{strconv.Itoa(count)}
	case "$members":
		return each(func(i int) []string { return []string{p.member(i)} })
	case "$pairs":
		return each(func(i int) []string { return []string{p.member(i), "value"} })
	case "$counted":
		return each(func(i int) []string { return []string{p.member(i), "1"} })
	case "$scored":
		return each(func(i int) []string { return []string{strconv.Itoa(i), p.member(i)} })
	case "$rescored":
		return each(func(i int) []string { return []string{strconv.Itoa(p.members - i), p.member(i)} })
	case "$points":
		return each(p.point)
	case "$ids":
		return each(func(i int) []string { return []string{strconv.Itoa(i)} })
	case "$keys":
		return each(func(i int) []string { return []string{"k" + strconv.Itoa(i)} })
	case "$keypairs":
		return each(func(i int) []string { return []string{"k" + strconv.Itoa(i), "value"} })
	}
	if key, ok := strings.CutPrefix(word, "$dump:"); ok {
		w := resp.NewWriter(2, nil)
		_ = p.m.Read(&entry.Proposal{DB: 1, Commands: writes("DUMP " + key)}, p.now, w)
		_, payload, _ := strings.Cut(string(w.Bytes()), "\r\n")
		return []string{strings.TrimSuffix(payload, "\r\n")}
	}
	times, repeated, _ := strings.Cut(word, "*")
	if n, err := strconv.Atoi(times); err == nil && repeated != "" {
		return strings.Fields(strings.Repeat(repeated+" ", n))
	}
	return []string{word}
}

// priceCase is an expanded line.
type priceCase struct {
	calls  [][]string
	script string // runs the calls as often as its last argument says
}

func (p *priceRig) parse(line string) (c priceCase) {
	body, at := "", 0
	for text := range strings.SplitSeq(line, " ; ") {
		text, mayFail := strings.CutPrefix(text, "! ")
		var call []string
		for word := range strings.FieldsSeq(text) {
			call = append(call, p.expand(word)...)
		}
		function := "call"
		if mayFail {
			function = "pcall"
		}
		body += fmt.Sprintf("redis.%s(unpack(ARGV, %d, %d)) ", function, at+1, at+len(call))
		c.calls, at = append(c.calls, call), at+len(call)
	}
	c.script = "for i = 1, ARGV[#ARGV] do " + body + "end"
	return c
}

// eval returns the command that runs the case in a script, rounds times.
func (c priceCase) eval(rounds int) entry.Proposal {
	args := []string{"EVAL", c.script, "0"}
	for _, call := range c.calls {
		args = append(args, call...)
	}
	cmds := commandsOf([][]string{append(args, strconv.Itoa(rounds))})
	cmds[0].Caller = &entry.Caller{Observer: idleObserver{}}
	return entry.Proposal{Commands: cmds}
}

// idleObserver makes a script do the proposing node's extra work.
type idleObserver struct{ entry.Observer }

func (idleObserver) Ran(int, [][]byte, string, uint32) {}
func (idleObserver) Published(bool, []byte, []byte)    {}

// scriptSteps applies such a command and returns its price.
func (p *priceRig) scriptSteps(line string, eval entry.Proposal) int {
	p.t.Helper()
	if reply := p.apply(eval)[0]; reply != "$-1" {
		p.t.Errorf("%s, %s: %.200q", p.name, line, reply)
	}
	return p.m.scripts.Runner.Steps
}

// entrySteps runs commands outside a script, and returns what they report to the budget of
// an entry, and by how many bytes they grow the keyspace.
func (p *priceRig) entrySteps(cmds []entry.Command, w *resp.Writer) (steps, grown int) {
	t := p.m.keys.Txn(0, p.now, 1)
	t.ClusterVersion = p.version
	for _, cmd := range cmds {
		c, _ := table().Find(cmd.Args, p.version)
		before := p.m.keys.Bytes()
		w.Reset(2)
		if c.Write != nil {
			_ = c.RunWrite(t, cmd.Args, w)
		} else {
			_ = c.RunRead(&t.View, cmd.Args, w)
		}
		grown += int(max(p.m.keys.Bytes()-before, 0))
	}
	return t.Steps, grown
}

// allOf reports whether all commands are data commands of these kinds.
func allOf(cmds []entry.Command, kinds ...spec.Kind) bool {
	for _, cmd := range cmds {
		if c, err := table().Find(cmd.Args, feature.Newest); err != nil || !slices.Contains(kinds, c.Kind) {
			return false
		}
	}
	return true
}
