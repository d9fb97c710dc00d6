package zset

import (
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/internal/base/cfloat"
	"github.com/raftkv/raftkv/fsm/internal/base/geo"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

func geoCommands() []command.Command {
	return []command.Command{
		// geo.go
		declGeoAdd, declGeoDist, declGeoHash, declGeoPos,
		// geo_search.go
		declGeoRadius, declGeoRadiusRO, declGeoRadiusByMember, declGeoRadiusByMemberRO,
		declGeoSearch, declGeoSearchStore,
	}
}

// Per-member costs, in steps.
const (
	decodeSteps      = 10
	distanceSteps    = 15
	formatPointSteps = 40
)

var declGeoAdd = command.Command{
	Command: spec.Command{
		Name: "GEOADD", Syntax: "key [NX | XX] [CH] longitude latitude member [longitude latitude member ...]",
		Group: spec.Geo, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.DenyOOM,
		Since: "3.2.0", Cost: "O(log N) for each member with N the size of the sorted set",
		Summary:    "Adds members with their positions to a sorted set, or changes their positions.",
		BlockNames: [][2]string{{"ch", "change"}},
	},
	Write:   cmdGeoAdd,
	Grows:   memberGrowth,
	Effects: command.AsVerbatim,
	Use:     keyspace.InIndex,
}

func cmdGeoAdd(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	var o zadd
	rest := args[2:]
	for len(rest) > 0 && (command.Is(rest[0], "NX") || command.Is(rest[0], "XX") || command.Is(rest[0], "CH")) {
		o.parseOption(rest[0])
		rest = rest[1:]
	}
	if len(rest)%3 != 0 || o.nx && o.xx {
		return resp.ErrSyntax
	}
	o.words, o.stride = rest, 3
	scores := make([]float64, 0, inlineScores)
	for ; len(rest) > 0; rest = rest[3:] {
		command.SpendOnNumbers(&t.View, rest[0], rest[1])
		p, err := parsePoint(rest)
		if err != nil {
			return err
		}
		scores = append(scores, geo.Score(p))
	}
	if len(scores) == 0 {
		return resp.ErrSyntax
	}
	return o.run(t, args[1], scores, w)
}

// parsePoint parses a longitude and a latitude.
func parsePoint(args command.Args) (p geo.Point, err error) {
	if p.Longitude, err = cfloat.ParseDouble(args[0]); err == nil {
		p.Latitude, err = cfloat.ParseDouble(args[1])
	}
	if err == nil && !p.Valid() {
		err = resp.Errorf("ERR invalid longitude,latitude pair %s,%s", formatFixed(p.Longitude, 6), formatFixed(p.Latitude, 6))
	}
	return p, err
}

// formatFixed formats f like C's "%.*f".
func formatFixed(f float64, decimals int) string {
	return strings.ToLower(strings.TrimPrefix(strconv.FormatFloat(f, 'f', decimals, 64), "+"))
}

var declGeoDist = command.Command{
	Command: spec.Command{
		Name: "GEODIST", Syntax: "key member1 member2 [M | KM | FT | MI]",
		Group: spec.Geo, Keys: spec.OneKey(spec.RO | spec.Access),
		Since: "3.2.0", Cost: "O(1)",
		Summary: "Returns the distance between two members.",
	},
	Read:        cmdGeoDist,
	CountVisits: command.OneVisit,
}

func cmdGeoDist(v *keyspace.View, args command.Args, w *resp.Writer) error {
	unit := 1.0
	switch {
	case len(args) == 5:
		var err error
		if unit, err = parseUnit(args[4]); err != nil {
			return err
		}
	case len(args) > 5:
		return resp.ErrSyntax
	}
	z, err := orEmpty(v, args[1])
	if err != nil {
		return err
	}
	a, ok1 := z.Score(args[2])
	b, ok2 := z.Score(args[3])
	if ok1 && ok2 {
		w.BulkString(formatFixed(geo.Distance(geo.FromScore(a), geo.FromScore(b))/unit, 4))
	} else {
		w.Null()
	}
	return nil
}

// parseUnit returns the length of a distance unit in meters.
func parseUnit(arg []byte) (meters float64, err error) {
	switch {
	case command.Is(arg, "M"):
		return 1, nil
	case command.Is(arg, "KM"):
		return 1000, nil
	case command.Is(arg, "FT"):
		return 0.3048, nil
	case command.Is(arg, "MI"):
		return 1609.34, nil
	}
	return 0, errGeoUnit
}

var declGeoHash = command.Command{
	Command: spec.Command{
		Name: "GEOHASH", Syntax: "key member [member ...]", Arity: -2, // matches Redis's command table
		Group: spec.Geo, Keys: spec.OneKey(spec.RO | spec.Access),
		Since: "3.2.0", Cost: "O(N) with N the number of members asked for",
		Summary: "Returns the positions of members as geohash strings.",
	},
	Read:        cmdGeoHash,
	CountVisits: command.OneVisit,
}

func cmdGeoHash(v *keyspace.View, args command.Args, w *resp.Writer) error {
	return eachScore(v, args, w, func(score float64, ok bool) {
		if ok {
			v.Spend(decodeSteps)
			w.BulkString(geo.Hash(score))
		} else {
			w.Null()
		}
	})
}

var declGeoPos = command.Command{
	Command: spec.Command{
		Name: "GEOPOS", Syntax: "key member [member ...]", Arity: -2, // matches Redis's command table
		Group: spec.Geo, Keys: spec.OneKey(spec.RO | spec.Access),
		Since: "3.2.0", Cost: "O(N) with N the number of members asked for",
		Summary: "Returns the positions of members.",
	},
	Read:        cmdGeoPos,
	CountVisits: command.OneVisit,
}

func cmdGeoPos(v *keyspace.View, args command.Args, w *resp.Writer) error {
	return eachScore(v, args, w, func(score float64, ok bool) {
		if ok {
			v.Spend(formatPointSteps)
			writePoint(w, geo.FromScore(score))
		} else {
			w.NullArray()
		}
	})
}

// writePoint writes a position with up to 17 decimals and no trailing zeros. Source:
// redis/src/networking.c:addReplyHumanLongDouble.
func writePoint(w *resp.Writer, p geo.Point) {
	w.Array(2)
	for _, x := range [...]float64{p.Longitude, p.Latitude} {
		text := strings.TrimSuffix(strings.TrimRight(formatFixed(x, 17), "0"), ".")
		if text == "-0" {
			text = "0"
		}
		command.WriteDoubleText(w, []byte(text))
	}
}
