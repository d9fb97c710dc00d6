package timeseries

import (
	"strings"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

var declGet = command.Command{
	Command: spec.Command{
		Name: "TS.GET", Syntax: "key [LATEST]", Keys: readKey, Categories: spec.CatFast,
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Returns the newest sample of a time series.",
	},
	Read: cmdGet, CountVisits: command.OneVisit,
}

func cmdGet(v *keyspace.View, args command.Args, w *resp.Writer) error {
	if len(args) > 3 {
		return wrongArity(args)
	}
	s, err := find(v, args[1])
	if err != nil {
		return err
	}
	latest := len(args) == 3
	if latest && option(args, "LATEST") < 0 {
		return errGetOption
	}
	writeNewest(w, s.newest(v, args[1], latest))
	return nil
}

// newest returns the last sample, or none. With latest, it prefers the open bucket of the series' rule.
func (s *Series) newest(v *keyspace.View, key []byte, latest bool) []sample {
	if latest {
		if x, ok := s.latest(v, key); ok {
			return []sample{x}
		}
	}
	if s.count == 0 {
		return nil
	}
	return []sample{s.head.LastSample()}
}

func writeNewest(w *resp.Writer, row []sample) {
	if len(row) == 0 {
		w.Array(0)
	} else {
		writeSample(w, row)
	}
}

// Parts of the syntax of ranges.
const (
	rangeSyntax       = "fromTimestamp toTimestamp [LATEST] [FILTER_BY_TS ts [ts ...]] [FILTER_BY_VALUE min max]"
	aggregationSyntax = " [COUNT count] [ALIGN align] [AGGREGATION aggregators bucketDuration [BUCKETTIMESTAMP bt] [EMPTY]]"
)

var (
	declRange    = declareRange("TS.RANGE", "1.0.0", false)
	declRevRange = declareRange("TS.REVRANGE", "1.4.0", true)
)

func orderName(reverse bool) string {
	if reverse {
		return "newest first"
	}
	return "oldest first"
}

func declareRange(name, since string, reverse bool) command.Command {
	return command.Command{
		Command: spec.Command{
			Name: name, Syntax: "key " + rangeSyntax + aggregationSyntax, Keys: readKey,
			Since: since, Cost: "O(N) with N the number of samples and empty buckets in the range",
			Summary: "Returns the samples of a time series in a range of time, or their aggregates, " + orderName(reverse) + ".",
		},
		Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
			s, err := find(v, args[1])
			if err != nil {
				return err
			}
			r := ranger{view: v}
			if r.rangeOptions, err = parseRange(v, args, 2); err != nil {
				return err
			}
			r.reverse = reverse
			rows, err := r.run(args[1], s)
			if err == nil {
				writeRows(w, rows, r.width())
			}
			return err
		},
		CountVisits: func(_ *command.Command, v *keyspace.View, args command.Args) int {
			if s := peek(v, args[1]); s != nil {
				if o, err := parseRange(v, args, 2); err == nil {
					return o.visits(s) * o.width()
				}
			}
			return 1
		},
		Unbounded: func(args command.Args) bool { return option(args, "EMPTY") > 0 },
	}
}

var declInfo = command.Command{
	Command: spec.Command{
		Name: "TS.INFO", Syntax: "key [DEBUG]", Keys: readKey, Categories: spec.CatFast,
		Since: "1.0.0", Cost: "O(N) with N the number of labels and rules, and with DEBUG of chunks", Differs: true,
		Summary: "Returns the settings, labels, rules and statistics of a time series. Memory and chunks differ from Redis's.",
	},
	Read: cmdInfo, Unbounded: func(args command.Args) bool { return len(args) > 2 }, RepliesWhole: true,
	CountVisits: func(_ *command.Command, v *keyspace.View, args command.Args) int {
		if s := peek(v, args[1]); s != nil {
			return s.chunkCount() + s.labels.Len() + len(s.rules())
		}
		return 1
	},
}

func cmdInfo(v *keyspace.View, args command.Args, w *resp.Writer) error {
	if len(args) > 3 {
		return wrongArity(args)
	}
	s, err := find(v, args[1])
	if err != nil {
		return err
	}
	debug := option(args, "DEBUG") > 0
	first, count := s.oldest(v)
	w.Map(14 + 2*command.BoolInt(debug))
	writeField(w, "totalSamples", int64(count))
	writeField(w, "memoryUsage", int64(s.Size()))
	writeField(w, "firstTimestamp", first)
	writeField(w, "lastTimestamp", s.head.Last)
	writeField(w, "retentionTime", s.retention)
	writeField(w, "chunkCount", int64(max(s.chunkCount(), 1)))
	writeField(w, "chunkSize", int64(s.chunkSize))
	s.writeModes(w)
	w.Simple("labels")
	v.Spend(command.VisitSteps * s.labels.Len())
	writeLabels(w, s.labels)
	s.writeLinks(v, args[1], w)
	writeField(w, "ignoreMaxTimeDiff", s.ignoreTime)
	w.Simple("ignoreMaxValDiff")
	if w.Double(s.ignoreValue); debug {
		w.Simple("keySelfName")
		w.Bulk(args[1])
		s.writeChunks(v, w)
	}
	return nil
}

func writeField(w *resp.Writer, name string, n int64) {
	w.Simple(name)
	w.Int(n)
}

// oldest returns the time of the first sample within the retention, and the number of such samples.
func (s *Series) oldest(v *keyspace.View) (time int64, count int) {
	if s.count == 0 {
		return 0, 0
	}
	p, r := s.retained(allTime), reader{series: s, view: v}
	for rank, count := 0, s.count; ; rank++ {
		v.Spend(command.RankSteps)
		c := s.chunkAt(rank)
		if c.First >= p.from {
			return c.First, count
		}
		if count -= c.Count; c.Last >= p.from {
			kept := r.read(rank, p)
			return kept[0].Time, count + len(kept)
		}
	}
}

func (s *settings) writeModes(w *resp.Writer) {
	if w.Simple("chunkType"); s.uncompressed {
		w.Simple("uncompressed")
	} else {
		w.Simple("compressed")
	}
	if w.Simple("duplicatePolicy"); s.policy == policyNone {
		w.Null()
	} else {
		w.Simple(policyNames[s.policy])
	}
}

func (s *Series) writeLinks(v *keyspace.View, key []byte, w *resp.Writer) {
	w.Simple("sourceKey")
	if source, _ := s.sourceOf(v, key); source != nil {
		w.Bulk(s.links.source)
	} else {
		w.Null()
	}
	w.Simple("rules")
	rules := s.liveRules(v, key)
	writeEntries(w, len(rules))
	for _, r := range rules {
		writeEntry(w, r.dest, 3, 3)
		w.Int(r.duration)
		w.Simple(strings.ToUpper(r.open.Kind.String()))
		w.Int(r.align)
	}
}

func (s *Series) writeChunks(v *keyspace.View, w *resp.Writer) {
	w.Simple("Chunks")
	w.Array(max(s.chunkCount(), 1))
	for rank := 0; rank < max(s.chunkCount(), 1) && command.Prepay(v, chunkSteps) == nil; rank++ {
		c := s.chunkAt(rank)
		size := chunkOverhead + c.StreamLen()
		perSample := float32(size) / float32(max(c.Count, 1))
		if c.Count == 0 {
			c.First, c.Last, perSample = -1, -1, 0
		}
		w.Map(5)
		writeField(w, "startTimestamp", c.First)
		writeField(w, "endTimestamp", c.Last)
		writeField(w, "samples", int64(c.Count))
		writeField(w, "size", int64(size))
		w.Simple("bytesPerSample")
		w.Double(float64(perSample))
	}
}

// writeEntries begins a map in RESP3, or an array of arrays in RESP2.
func writeEntries(w *resp.Writer, n int) {
	w.OnlyInProto(2).Array(n)
	w.OnlyInProto(3).Map(n)
}

// writeEntry begins such an entry, which has the given number of fields after its name in each protocol.
func writeEntry(w *resp.Writer, name []byte, inRESP2, inRESP3 int) {
	w.OnlyInProto(2).Array(1 + inRESP2)
	w.Bulk(name)
	w.OnlyInProto(3).Array(inRESP3)
}

func writeLabels(w *resp.Writer, labels keyspace.Labels) {
	writeEntries(w, labels.Len())
	for name, value := range labels.All {
		writeLabel(w, name, value)
	}
}

// writeLabel writes a null for a nil value.
func writeLabel(w *resp.Writer, name, value []byte) {
	w.OnlyInProto(2).Array(2)
	if w.Bulk(name); value == nil {
		w.Null()
	} else {
		w.Bulk(value)
	}
}
