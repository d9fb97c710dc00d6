package zset

import (
	"cmp"
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/geo"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

const (
	searchCost   = "O(N + log M) with N the number of members around the area and M the size of the sorted set"
	radiusOption = "[WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] [ASC | DESC]"
	searchArea   = "[FROMMEMBER member | FROMLONLAT longitude latitude] <BYRADIUS radius <M | KM | FT | MI> | BYBOX width height <M | KM | FT | MI> | " +
		"BYPOLYGON num-vertices longitude latitude [longitude latitude ...]> [ASC | DESC] [COUNT count [ANY]]"
)

var declGeoRadius = command.Command{
	Command: spec.Command{
		Name: "GEORADIUS", Syntax: "key longitude latitude radius <M | KM | FT | MI> " + radiusOption + " [STORE key] [STOREDIST key]",
		Group: spec.Geo, BlockNames: countBlock, Keys: radiusKeys(6), CallKeys: radiusCallKeys(6), Flags: spec.DenyOOM,
		Since: "3.2.0", Cost: searchCost,
		Summary:    "Returns or stores the members within a radius of a position.",
		Deprecated: "6.2.0; `GEOSEARCH` and `GEOSEARCHSTORE` with the `BYRADIUS` argument",
	},
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		return writeSearch(t, args, w, geoSearch{form: aroundPoint})
	},
	Grows: func(v *keyspace.View, args command.Args) int64 {
		return searchGrowth(v, args, geoSearch{form: aroundPoint})
	},
	Effects: command.AsValues,
}

var declGeoRadiusRO = command.Command{
	Command: spec.Command{
		Name: "GEORADIUS_RO", Syntax: "key longitude latitude radius <M | KM | FT | MI> " + radiusOption,
		Group: spec.Geo, BlockNames: countBlock, Keys: spec.OneKey(spec.RO | spec.Access),
		Since: "3.2.10", Cost: searchCost,
		Summary:    "Returns the members within a radius of a position.",
		Deprecated: "6.2.0; `GEOSEARCH` with the `BYRADIUS` argument",
	},
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		return readSearch(v, args, w, geoSearch{form: aroundPoint, readOnly: true})
	},
	Selects: nearby,
}

var declGeoRadiusByMember = command.Command{
	Command: spec.Command{
		Name: "GEORADIUSBYMEMBER", Syntax: "key member radius <M | KM | FT | MI> " + radiusOption + " [STORE key] [STOREDIST key]",
		Group: spec.Geo, BlockNames: countBlock, Keys: radiusKeys(5), CallKeys: radiusCallKeys(5), Flags: spec.DenyOOM,
		Since: "3.2.0", Cost: searchCost,
		Summary:    "Returns or stores the members within a radius of a given member.",
		Deprecated: "6.2.0; `GEOSEARCH` and `GEOSEARCHSTORE` with the `BYRADIUS` and `FROMMEMBER` arguments",
	},
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		return writeSearch(t, args, w, geoSearch{form: aroundMember})
	},
	Grows: func(v *keyspace.View, args command.Args) int64 {
		return searchGrowth(v, args, geoSearch{form: aroundMember})
	},
	Effects: command.AsValues,
}

var declGeoRadiusByMemberRO = command.Command{
	Command: spec.Command{
		Name: "GEORADIUSBYMEMBER_RO", Syntax: "key member radius <M | KM | FT | MI> " + radiusOption,
		Group: spec.Geo, BlockNames: countBlock, Keys: spec.OneKey(spec.RO | spec.Access),
		Since: "3.2.10", Cost: searchCost,
		Summary:    "Returns the members within a radius of a given member.",
		Deprecated: "6.2.0; `GEOSEARCH` with the `BYRADIUS` and `FROMMEMBER` arguments",
	},
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		return readSearch(v, args, w, geoSearch{form: aroundMember, readOnly: true})
	},
	Selects: nearby,
}

var declGeoSearch = command.Command{
	Command: spec.Command{
		Name: "GEOSEARCH", Syntax: "key " + searchArea + " [WITHCOORD] [WITHDIST] [WITHHASH]", Arity: -7,
		Group: spec.Geo, BlockNames: countBlock, Keys: spec.OneKey(spec.RO | spec.Access),
		Since: "6.2.0", Cost: searchCost,
		Summary: "Returns the members inside a circle, a rectangle or a polygon.",
	},
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		return readSearch(v, args, w, geoSearch{form: byOptions})
	},
	Selects:   nearby,
	Unbounded: searchesPolygon,
}

var declGeoSearchStore = command.Command{
	Command: spec.Command{
		Name: "GEOSEARCHSTORE", Syntax: "destination source " + searchArea + " [STOREDIST]", Arity: -8,
		Group: spec.Geo, BlockNames: countBlock, Flags: spec.DenyOOM,
		Keys:  []spec.KeySpec{spec.KeyAt(1, spec.OW|spec.Update), spec.KeyAt(2, spec.RO|spec.Access)},
		Since: "6.2.0", Cost: searchCost,
		Summary: "Stores the members inside a circle, a rectangle or a polygon.",
	},
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		return writeSearch(t, args[1:], w, geoSearch{form: byOptions, name: args[0], storeKey: args[1]})
	},
	Grows: func(v *keyspace.View, args command.Args) int64 {
		return searchGrowth(v, args[1:], geoSearch{form: byOptions, name: args[0], storeKey: args[1]})
	},
	Effects: command.AsValues,
}

var countBlock = [][2]string{{"count_any", "count"}}

// radiusKeys returns the key specs of GEORADIUS and GEORADIUSBYMEMBER. firstOption is the argument
// index at which the options start.
func radiusKeys(firstOption int) []spec.KeySpec {
	return []spec.KeySpec{
		spec.KeyAt(1, spec.RO|spec.Access),
		{Flags: spec.OW | spec.Update, Keyword: "STORE", StartFrom: firstOption, Step: 1},
		{Flags: spec.OW | spec.Update, Keyword: "STOREDIST", StartFrom: firstOption, Step: 1},
	}
}

// radiusCallKeys returns a function that finds the source key and every destination of a call. The
// key specs would find only the first destination, but the handler writes to the last.
func radiusCallKeys(firstOption int) func([][]byte) []spec.KeyPos {
	return func(args [][]byte) []spec.KeyPos {
		if len(args) < firstOption {
			return nil
		}
		keys := []spec.KeyPos{{Pos: 1, Flags: spec.RO | spec.Access}}
		for at := firstOption; at+1 < len(args); at++ {
			if command.Is(args[at], "STORE") || command.Is(args[at], "STOREDIST") {
				at++
				keys = append(keys, spec.KeyPos{Pos: at, Flags: spec.OW | spec.Update})
			}
		}
		return keys
	}
}

func readSearch(v *keyspace.View, args command.Args, w *resp.Writer, s geoSearch) error {
	if err := s.parse(v, args); err != nil {
		return err
	}
	s.write(w, s.run(v))
	return nil
}

// writeSearch runs a search and either stores or returns the result.
func writeSearch(t *keyspace.Txn, args command.Args, w *resp.Writer, s geoSearch) error {
	if err := s.parse(&t.View, args); err != nil {
		return err
	}
	if s.storeKey == nil {
		if w != nil || t.ClusterVersion >= feature.FullStepCosts { // search even without a reply, so that all replicas charge the same steps
			if found := s.run(&t.View); s.reserveReply(&t.View, found) {
				s.write(w, found)
			}
		}
		return nil
	}
	found := s.run(&t.View)
	b := NewBuilder(t.Workspace())
	for _, f := range found {
		score := f.score
		if s.storeDist {
			if math.IsNaN(f.meters) && t.ClusterVersion >= feature.ReloadableValues {
				f.meters = geo.MaxDistance
			}
			score = f.meters / s.area.Unit
		}
		if collectScore(&t.View, b, f.member, score); t.Memory.Exceeded() {
			return resp.ErrWorkingMemory
		}
	}
	ev := command.Event{Class: keyspace.ZSets, Name: "georadiusstore", Key: s.storeKey}
	if s.form == byOptions {
		ev.Name = "geosearchstore"
	}
	command.Store(t, ev, finishZSet(&t.View, b, LimitsAt(&t.View)), w)
	return nil
}

// geoResult is a member matched by a search.
type geoResult struct {
	member []byte
	score  float64
	at     geo.Point
	meters float64 // distance from the center
}

// run returns the members in the area, in order.
func (s *geoSearch) run(v *keyspace.View) (found []geoResult) {
	if s.z == nil {
		return nil
	}
	const pruneAt = 1000 // a search with a small COUNT keeps no more candidates
	matched := 0
	for _, r := range s.area.Ranges() {
		if s.any && int64(len(found)) >= s.count {
			break
		}
		from, to := s.z.Between(Bound{Score: r.Min}, Bound{Score: r.Max, Open: true})
		if s.z.Small() { // linear search
			v.Spend(decodeSteps + (from+to)/2)
		} else {
			v.Spend(decodeSteps + 2*command.RankSteps)
		}
		s.z.Ascend(from, to, func(member []byte, score float64) bool {
			v.Steps += 2 * command.MemberSteps
			if s.area.Box { // a box test computes up to three distances
				v.Spend(5 * distanceSteps)
			}
			at := geo.FromScore(score)
			if meters, inside := s.area.Distance(at); inside {
				matched++
				found = command.AppendReserved(v, found, geoResult{member, score, at, meters}, command.SliceBytes+4*command.WordBytes)
				if len(found) == pruneAt && 0 < s.count && s.count <= pruneAt/2 {
					found = s.best(found)
				}
			}
			return !s.any || int64(len(found)) < s.count
		})
	}
	if v.Memory.Exceeded() {
		return nil
	}
	if s.order() != 0 {
		v.Spend(2 * command.SortSteps(matched))
	}
	found = s.best(found)
	for i := range found {
		command.SpendOnReply(v, len(found[i].member))
		v.Spend(command.BoolInt(s.withDist)*distanceSteps + command.BoolInt(s.withCoord)*formatPointSteps)
	}
	return found
}

// order returns 1 for nearest first, -1 for farthest first, or 0.
func (s *geoSearch) order() int {
	if s.count > 0 && s.sort == 0 && !s.any { // COUNT implies nearest first
		return 1
	}
	return s.sort
}

// best sorts found and applies COUNT.
func (s *geoSearch) best(found []geoResult) []geoResult {
	if order := s.order(); order != 0 {
		slices.SortStableFunc(found, func(a, b geoResult) int { return order * cmp.Compare(a.meters, b.meters) })
	}
	if s.count > 0 && s.count < int64(len(found)) {
		return found[:s.count]
	}
	return found
}

func (s *geoSearch) reserveReply(v *keyspace.View, found []geoResult) bool {
	numbers := command.BoolInt(s.withDist) + command.BoolInt(s.withHash) + 2*command.BoolInt(s.withCoord)
	size := len(found) * (command.BulkOverhead + numbers*command.NumberReply)
	for i := range found {
		size += len(found[i].member)
	}
	return command.ReserveReply(v, size)
}

func (s *geoSearch) write(w *resp.Writer, found []geoResult) {
	more := command.BoolInt(s.withDist) + command.BoolInt(s.withHash) + command.BoolInt(s.withCoord)
	w.Array(len(found))
	for _, f := range found {
		if more > 0 {
			w.Array(1 + more)
		}
		w.Bulk(f.member)
		if s.withDist {
			w.BulkString(formatFixed(f.meters/s.area.Unit, 4))
		}
		if s.withHash {
			w.Int(int64(f.score))
		}
		if s.withCoord {
			writePoint(w, f.at)
		}
	}
}

// nearby implements Command.Selects. It returns the number of members that a search has to test.
func nearby(c *command.Command, v *keyspace.View, _ keyspace.Entry, args command.Args) (n int) {
	s := geoSearch{form: byOptions}
	switch c.Name {
	case "GEORADIUS_RO":
		s = geoSearch{form: aroundPoint, readOnly: true}
	case "GEORADIUSBYMEMBER_RO":
		s = geoSearch{form: aroundMember, readOnly: true}
	}
	if s.parse(v, args) != nil || s.z == nil {
		return 0
	}
	for _, r := range s.area.Ranges() {
		from, to := s.z.Between(Bound{Score: r.Min}, Bound{Score: r.Max, Open: true})
		n += max(0, to-from)
	}
	return n
}

// searchesPolygon implements Command.Unbounded. Such a search has limits of its own, so it can fail like a read
// that is too large.
func searchesPolygon(args command.Args) bool {
	return slices.ContainsFunc(args, func(arg []byte) bool { return command.Is(arg, "BYPOLYGON") })
}
