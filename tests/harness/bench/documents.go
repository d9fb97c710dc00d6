//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// maxFieldGrowth is the goal for the time of a one-field write at ten times the document size.
const maxFieldGrowth = 2

// A modulePeer is a server with a module, and the tables that compare RaftKV with it.
type modulePeer struct {
	system, path, variable string // variable is the name under which make takes the path
	rates, memory          string
}

// A moduleData is a data set of a type that Redis has in a module, with the loads that run on it.
type moduleData struct {
	what   string
	module modulePeer
	bloom  bool // in the part "documents", the peer is RedisBloom rather than valkey-json
	alone  bool // there is no peer
	fill   iter.Seq[[]string]
	items  int // that fill stores; 0 omits the row for memory
	loads  []moduleLoad
}

// A moduleLoad is a command whose __rand_int__ is a number below over.
type moduleLoad struct {
	what      string
	command   []string
	over      int
	pipelines []int
}

// The loads that maxFieldGrowth compares.
const (
	fieldWrite   = "JSON.SET of one field in 1 MB"
	tenfoldWrite = "JSON.SET of one field in 10 MB"
)

// jsonDocument returns an object of about 100 bytes per member.
func jsonDocument(members int) string {
	list := make([]string, members)
	for i := range list {
		list[i] = fmt.Sprintf(`"f%012d":{"id":%d,"price":%d.25,"active":true,"tags":["red","new"],"name":"item %012[1]d"}`, i, i%1000, i%100)
	}
	return "{" + strings.Join(list, ",") + "}"
}

// digits appends a number to a prefix, in the format of redis-benchmark's __rand_int__.
func digits(prefix string, number int) string { return fmt.Sprintf("%s%012d", prefix, number) }

// repeated returns the commands that command returns for the numbers below n.
func repeated(n int, command func(i int) []string) iter.Seq[[]string] {
	return func(yield func([]string) bool) {
		for i := 0; i < n && yield(command(i)); i++ {
		}
	}
}

func (s *Scale) moduleData() []moduleData {
	const small, large = 10, 10_000 // members
	const random, field = "__rand_int__", "$.f__rand_int__.name"
	both, first := []int{1, 16}, digits("doc:", 0)
	store := func(n, members int) iter.Seq[[]string] {
		text := jsonDocument(members)
		return repeated(n, func(i int) []string { return []string{"JSON.SET", digits("doc:", i), "$", text} })
	}
	write := []string{"JSON.SET", first, field, `"item ` + random + `"`}
	few := max(1, s.Keys/1000)
	return []moduleData{
		{what: "document of 1 KB", fill: store(s.Keys, small), items: s.Keys, loads: []moduleLoad{
			{"JSON.SET of 1 KB", []string{"JSON.SET", "doc:" + random, "$", jsonDocument(small)}, s.Keys, both},
			{"JSON.GET of 1 KB", []string{"JSON.GET", "doc:" + random}, s.Keys, both},
		}},
		{what: "document of 1 MB", fill: store(few, large), items: few, loads: []moduleLoad{
			{fieldWrite, write, large, both},
			{"JSON.GET of one field in 1 MB", []string{"JSON.GET", first, field}, large, both},
		}},
		{what: "document of 10 MB", fill: store(1, 10*large), loads: []moduleLoad{{tenfoldWrite, write, 10 * large, []int{16}}}},
		{what: "Bloom filter for a million items", bloom: true, fill: usedFilters(few), items: few, loads: []moduleLoad{
			{"BF.ADD", []string{"BF.ADD", digits("filter:", 0), random}, filterCapacity, both},
			{"BF.EXISTS", []string{"BF.EXISTS", digits("filter:", 0), random}, filterCapacity, both},
		}},
	}
}

const filterCapacity = 1_000_000

// usedFilters returns the commands that create n filters, each with enough items to touch all of its pages.
func usedFilters(n int) iter.Seq[[]string] {
	const each = 1000
	return repeated(n*each, func(i int) []string {
		if i%each == 0 {
			return []string{"BF.RESERVE", digits("filter:", i/each), "0.01", fmt.Sprint(filterCapacity)}
		}
		return []string{"BF.ADD", digits("filter:", i/each), fmt.Sprint(i)}
	})
}

const (
	moduleRates  = "JSON and Bloom filters: requests per second of 50 clients on one node"
	moduleMemory = "JSON and Bloom filters: resident memory at rest, beyond that of the empty server"
)

// documents measures JSON documents and Bloom filters. Rows without a goal are marked Absolute too, because
// the peers are optional.
func (r *runner) documents(ctx context.Context) error {
	rates := map[string][]float64{} // RaftKV's last pipelined rates, by load
	for _, data := range r.Scale.moduleData() {
		data.module = modulePeer{peers.Valkey9, r.JSONModule, "JSON_MODULE", moduleRates, moduleMemory}
		if data.bloom {
			data.module = modulePeer{peers.Redis8, r.BloomModule, "BLOOM_MODULE", moduleRates, moduleMemory}
		}
		if err := r.measureModuleData(ctx, data, rates); err != nil {
			return fmt.Errorf("%s: %w", data.what, err)
		}
	}
	for round, rate := range rates[fieldWrite] {
		row := Comparison{Table: moduleRates, What: "time of a one-field write in 10 MB, relative to 1 MB", Goal: maxFieldGrowth, Absolute: true}
		r.res.record(row, peers.RaftKV, round, rate/rates[tenfoldWrite][round])
	}
	return nil
}

func (r *runner) measureModuleData(ctx context.Context, data moduleData, rates map[string][]float64) error {
	st := &rotation{runner: r, duration: r.Scale.Turn}
	defer st.close()
	peer, module := data.module.system, data.module.path
	systems := []string{peers.RaftKV, peer}
	if module == "" {
		r.noteSkipped("%s with a module: %s is not set, so RaftKV is measured alone", peer, data.module.variable)
	}
	if module == "" || data.alone {
		systems = systems[:1]
	}
	each := map[string]float64{}
	for _, system := range systems {
		grown, err := st.addFilled(ctx, system, module, data.fill)
		if err != nil {
			return fmt.Errorf("%s: %w", system, err)
		}
		each[system] = grown / float64(max(data.items, 1))
	}
	if data.items > 0 {
		r.recordWithRatio(Comparison{Table: data.module.memory, What: data.what + ", bytes each"}, 0, each, peer)
	}
	for _, l := range data.loads {
		for _, pipeline := range l.pipelines {
			rates[l.what] = nil
			for round := range r.Rounds {
				perSecond, err := st.moduleRound(ctx, l, pipeline, round)
				if err != nil {
					return err
				}
				r.recordWithRatio(Comparison{Table: data.module.rates, What: fmt.Sprintf("%s, P=%d", l.what, pipeline), Higher: true}, round, perSecond, peer)
				rates[l.what] = append(rates[l.what], perSecond[peers.RaftKV])
			}
		}
	}
	return nil
}

// recordWithRatio records a figure by system, and if the peer has one, a row whose goal is to match it.
func (r *runner) recordWithRatio(row Comparison, round int, values map[string]float64, peer string) {
	row.Absolute = true
	for system, value := range values {
		r.logf("  %s, %s: %.0f", row.What, system, value)
		r.res.record(row, system, round, value)
	}
	if values[peer] > 0 {
		row.What, row.Goal = row.What+", relative to the module", 1
		r.res.record(row, peers.RaftKV, round, values[peers.RaftKV]/values[peer])
	}
}

// addFilled starts a lone server, runs commands on it, and returns the growth of its resident memory. The
// growth is 0 if the system is skipped.
func (st *rotation) addFilled(ctx context.Context, system, module string, commands iter.Seq[[]string]) (grown float64, err error) {
	s, err := st.add(ctx, system, startOptions{nodes: 1, module: module})
	if err != nil || s == nil {
		return 0, err
	}
	addr, err := s.Addr(ctx)
	if err != nil {
		return 0, err
	}
	empty, err := st.purgedMemory(ctx, s, addr)
	err = errors.Join(err, load.Feed(ctx, addr, 0, commands))
	for i := 0; i < 2 && err == nil; i++ { // memory is released only after the files are written
		err = st.settle(ctx, s)
	}
	if err != nil {
		return 0, err
	}
	full, err := largest(s)
	return float64(max(full-empty, 1)), err
}

// moduleRound returns each system's throughput. A short run warms the system up and sizes the measured run.
func (st *rotation) moduleRound(ctx context.Context, l moduleLoad, pipeline, round int) (map[string]float64, error) {
	perSecond := map[string]float64{}
	for _, s := range inTurn(st.servers, round) {
		if err := st.activate(ctx, s); err != nil {
			return nil, err
		}
		addr, err := s.Addr(ctx)
		if err != nil {
			return nil, err
		}
		b := load.RedisBenchmark{Addr: addr, Command: l.command, Conns: st.Scale.conns(manyGETs), Pipeline: pipeline, Over: load.Keyspace{Keys: l.over, Size: 1}}
		minRequests := 4000 // fewer could end within one tick of redis-benchmark's clock
		if l.over == 1 {    // such a load reads all of a large value
			minRequests = 2 * b.Conns
		}
		sum, err := b.Run(ctx, minRequests)
		if err == nil {
			sum, err = b.Run(ctx, max(minRequests, int(min(sum.PerSecond, 1e7)*st.duration.Seconds())))
		}
		if err != nil {
			return nil, fmt.Errorf("%s, %s: %w", s.Name(), l.what, err)
		}
		perSecond[s.Name()] = sum.PerSecond
	}
	return perSecond, nil
}
