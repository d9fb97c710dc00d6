package timeseries

import (
	"bytes"
	"errors"
	"math"
	"slices"
	"strconv"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

const lateCost = "; a late sample also rewrites its chunk, and reads its bucket for each rule"

var declAdd = command.Command{
	Command: spec.Command{
		Name:   "TS.ADD",
		Syntax: "key timestamp value" + retentionSyntax + encodingSyntax + settingsSyntax + " [ON_DUPLICATE " + policies + "]" + labelsSyntax,
		Keys:   insertKey, Flags: spec.DenyOOM, UsesArrival: true,
		Since: "1.0.0", Cost: "O(N) with N the number of rules" + lateCost,
		Summary: "Adds a sample to a time series, which it creates if needed. The timestamp * is the current time.",
	},
	Write: cmdAdd, Grows: sampleGrowth, GrowsAgain: command.Always, Effects: command.ByHandler,
}

// maxSampleGrowth bounds the memory that a sample usually adds: its longest code, and a new chunk.
const maxSampleGrowth = 20 + chunkOverhead

func sampleGrowth(v *keyspace.View, args command.Args) int64 {
	if s := peek(v, args[1]); s != nil {
		return int64(maxSampleGrowth * (1 + len(s.rules())))
	}
	return creationGrowth(v, args) + presetGrowth(v, args)
}

func isNow(arg []byte) bool { return len(arg) == 1 && arg[0] == '*' }

// withTime returns args with a time in place of a * at the given position.
func withTime(args command.Args, at int, time int64) command.Args {
	if isNow(args[at]) {
		args = slices.Clone(args)
		args[at] = strconv.AppendInt(nil, time, 10)
	}
	return args
}

func cmdAdd(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	key := args[1]
	x, err := parseSample(&t.View, args[2], args[3])
	if err != nil {
		return err
	}
	s, exists, err := keyspace.Edit[*Series](t, key)
	var p policy
	switch {
	case err != nil:
		return errNotSeries
	case !exists:
		s, err = create(t, args)
	default:
		p, err = parsePolicy(args, "ON_DUPLICATE", policyOf(&t.View, s))
	}
	if err != nil {
		return err
	}
	c := compaction{txn: t, key: key, source: s}
	time, err := c.addAlone(&x, p)
	if err != nil {
		return err
	}
	if e := t.Effects(); e != nil && e.Changed() {
		if !exists && !configured(&t.View).isDefault() { // create has emitted the series
			args = args[:4]
		} else if exists && inheritsPolicy(&t.View, s) {
			args = withPolicyOption(args[:4], p)
		}
		command.EmitVerbatim(t, withTime(args, 2, x.Time))
		c.emitCorrections()
	}
	t.Notify(keyspace.Modules, "ts.add", key)
	w.Int(time)
	return nil
}

func withPolicyOption(args command.Args, p policy) command.Args {
	return append(slices.Clip(args), []byte("ON_DUPLICATE"), []byte(policyNames[p]))
}

// addAlone is add for the only sample of a call.
func (c *compaction) addAlone(x *sample, p policy) (int64, error) {
	v, s, time := &c.txn.View, c.source, x.Time
	if time == autoTime {
		time, _ = s.now(v)
	}
	if s.isLate(time) && exceedsWork(v, s.lateSteps(time, 0)) {
		return 0, errWork
	}
	return c.add(x, p)
}

// add stores a sample in the source series and applies the compaction rules, unless the IGNORE setting drops the
// sample. If x.Time is autoTime, add sets it to the actual time. It returns the time for the reply.
func (c *compaction) add(x *sample, p policy) (int64, error) {
	s, v := c.source, &c.txn.View
	auto, clock := x.Time == autoTime, s.clock
	if auto {
		x.Time, clock = s.now(v)
	}
	switch {
	case x.Time < s.retained(allTime).from:
		return 0, errTooOld
	case s.ignores(*x, p):
		return s.head.Last, nil
	case !s.isLate(x.Time):
		if s.append(v, *x); auto {
			s.clock = clock
		}
		c.changed(c.key)
		c.appended(*x)
		return x.Time, nil
	}
	if err := s.put(v, *x, p); err != nil {
		return 0, err
	}
	c.changed(c.key)
	c.inserted(x.Time)
	return x.Time, nil
}

// ignores reports whether a sample is too close to the newest to be stored.
func (s *Series) ignores(x sample, p policy) bool {
	last := s.head.LastSample()
	return p == policyLast && s.count > 0 && x.Time >= last.Time && x.Time-last.Time <= s.ignoreTime && math.Abs(x.Value-last.Value) <= s.ignoreValue
}

// exceedsWork reports whether a call may not take the given steps. An import must accept whatever its source has run.
func exceedsWork(v *keyspace.View, steps int64) bool {
	return steps > command.MaxRepeatedSteps && !v.Imported && !v.Offline()
}

var declMAdd = command.Command{
	Command: spec.Command{
		Name: "TS.MADD", Syntax: "key timestamp value [key timestamp value ...]",
		Keys:  []spec.KeySpec{{Flags: spec.RW | spec.Insert, Index: 1, Last: -1, Step: 3}},
		Flags: spec.DenyOOM, SplitsByKey: true, UsesArrival: true,
		Since: "1.0.0", Cost: "O(N*M) with N the number of samples and M the number of rules" + lateCost,
		Summary: "Adds samples to existing time series, and returns a timestamp or an error for each.",
	},
	Write: cmdMAdd, Effects: command.ByHandler, GrowsAgain: command.Always,
	Grows: func(v *keyspace.View, args command.Args) (growth int64) {
		for i := 1; i < len(args); i += 3 {
			if s := peek(v, args[i]); s != nil {
				growth += int64(maxSampleGrowth * (1 + len(s.rules())))
			}
		}
		return growth
	},
}

func cmdMAdd(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	if len(args)%3 != 1 {
		return wrongArity(args)
	}
	if err := checkBatch(t, args); err != nil {
		return err
	}
	var effect command.Args // the accepted samples
	if t.Effects() != nil {
		effect = append(make(command.Args, 0, len(args)), args[0])
	}
	c := compaction{txn: t}
	w.Array(len(args) / 3)
	for triple := range slices.Chunk(args[1:], 3) {
		x, err := parseSample(&t.View, triple[1], triple[2])
		var time int64
		if err == nil {
			time, err = c.addExisting(triple[0], &x)
		}
		if t.Exhausted() { // the script is rolled back
			return command.ErrOutOfSteps
		}
		if reply, failed := errors.AsType[resp.Error](err); failed {
			w.Error(reply)
		} else if w.Int(time); effect != nil {
			effect = append(effect, withTime(triple, 1, x.Time)...)
		}
	}
	if effect != nil && t.Effects().Changed() {
		emitBatch(t, effect)
		c.emitCorrections()
	}
	return nil
}

// emitBatch emits a TS.MADD, or a TS.ADD for each sample if a replica must be given a policy.
func emitBatch(t *keyspace.Txn, args command.Args) {
	v, inherits := &t.View, false
	for i := 1; i < len(args) && configured(v).policy != defaults.policy && !inherits; i += 3 {
		inherits = inheritsPolicy(v, peek(v, args[i]))
	}
	if !inherits || t.Effects().Hidden() {
		command.EmitVerbatim(t, args)
		return
	}
	for triple := range slices.Chunk(args[1:], 3) {
		t.Effect("TS.ADD", triple[0], TypeID).Arg(withPolicyOption(triple[1:], policyOf(v, peek(v, triple[0])))...)
	}
}

// addExisting makes the series at key the source, and adds a sample.
func (c *compaction) addExisting(key []byte, x *sample) (time int64, err error) {
	s, exists, _ := keyspace.Edit[*Series](c.txn, key)
	if !exists {
		return 0, errNotSeries
	}
	c.key, c.source = key, s
	if time, err = c.add(x, policyOf(&c.txn.View, s)); err == nil {
		c.txn.Notify(keyspace.Modules, "ts.add", key)
	}
	return time, err
}

// checkBatch refuses the samples of a TS.MADD if they could take too long, or add more than the node has memory for.
func checkBatch(t *keyspace.Txn, args command.Args) error {
	v, n := &t.View, len(args)/3
	var worst, growth int64 // if all samples are late
	for key := range t.Prefetched(args, 3) {
		if s := peek(v, key); s != nil {
			rules := int64(len(s.rules()))
			worst += maxChunkSteps + rules*int64((s.count+n)/2+maxChunkSteps)
			growth += rules * rawSampleSize
		}
	}
	if t.Spend(n * command.LookupSteps); !t.Memory.Reserve(int(growth)) {
		return resp.ErrWorkingMemory
	}
	if exceedsWork(v, worst) && exceedsWork(v, batchSteps(v, args[1:])) {
		return errWork
	}
	return nil
}

// batchSteps bounds the price of the late samples of a TS.MADD.
func batchSteps(v *keyspace.View, triples command.Args) (steps int64) {
	byKey := slices.Collect(slices.Chunk(triples, 3))
	v.Spend(command.SortSteps(len(byKey)))
	slices.SortStableFunc(byKey, func(a, b command.Args) int { return bytes.Compare(a[0], b[0]) })
	var s *Series
	var newest int64
	added := 0
	for i, triple := range byKey {
		if i == 0 || !bytes.Equal(triple[0], byKey[i-1][0]) {
			s, newest, added = peek(v, triple[0]), -1, 0
		}
		time, err := parseTime(triple[1])
		if s == nil || err != nil {
			continue
		}
		if time == autoTime {
			time, _ = s.now(v)
		}
		if s.isLate(time) || time <= newest {
			if steps += s.lateSteps(time, added); steps > command.MaxRepeatedSteps {
				break
			}
		}
		newest, added = max(newest, time), added+1
	}
	return steps
}

var (
	declIncrBy = declareIncrement("TS.INCRBY", "addend", "Adds to", 1)
	declDecrBy = declareIncrement("TS.DECRBY", "subtrahend", "Subtracts from", -1)
)

func declareIncrement(name, operand, verb string, sign float64) command.Command {
	event := "ts.incrby"
	if sign < 0 {
		event = "ts.decrby"
	}
	return command.Command{
		Command: spec.Command{
			Name: name, Syntax: "key " + operand + " [TIMESTAMP timestamp]" + retentionSyntax + encodingSyntax + settingsSyntax + labelsSyntax,
			Keys: updateKey, Flags: spec.DenyOOM, UsesArrival: true,
			Since: "1.0.0", Cost: "O(N) with N the number of rules" + lateCost,
			Summary: verb + " the newest value of a time series, and stores the result as a sample at the same or a later time.",
		},
		Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
			time, err := increment(t, args, sign)
			if err == nil {
				t.Notify(keyspace.Generic, event, args[1])
				w.Int(time)
			}
			return err
		},
		Grows: sampleGrowth, GrowsAgain: command.Always, Effects: command.ByHandler,
	}
}

func increment(t *keyspace.Txn, args command.Args, sign float64) (int64, error) {
	s, exists, err := keyspace.Edit[*Series](t, args[1])
	if err != nil {
		return 0, errWrongType
	}
	change, err := parseDouble(&t.View, args[2], errIncrement)
	if err != nil {
		return 0, err
	}
	x, last := sample{Time: autoTime}, sample{}
	if at := option(args, "TIMESTAMP"); at > 0 {
		if x.Time, err = parseTime(argument(args, at+1)); err != nil {
			return 0, err
		}
	}
	time := x.Time
	if exists {
		if last = s.head.LastSample(); time == autoTime {
			time, _ = s.now(&t.View)
		}
	}
	switch x.Value = last.Value + float64(sign*change); {
	case !exists:
		if s, err = create(t, args); err != nil {
			return 0, err
		}
	case time < last.Time:
		return 0, errIncrementTime
	case math.IsNaN(last.Value):
		return 0, errIncrementNaN
	}
	c := compaction{txn: t, key: args[1], source: s}
	if time, err = c.addAlone(&x, policyLast); err == nil && t.Effects() != nil && t.Effects().Changed() {
		emitIncrement(t, args, x.Time)
		c.emitCorrections()
	}
	return time, err
}

// emitIncrement emits the call with the time that it has used.
func emitIncrement(t *keyspace.Txn, args command.Args, time int64) {
	at := option(args, "TIMESTAMP")
	if at < 0 {
		at, args = 3, slices.Concat(args[:3], command.Args{[]byte("TIMESTAMP"), []byte("*")}, args[3:])
	}
	command.EmitVerbatim(t, withTime(args, at+1, time))
}

var declDel = command.Command{
	Command: spec.Command{
		Name: "TS.DEL", Syntax: "key fromTimestamp toTimestamp",
		Keys:  spec.OneKey(spec.RW | spec.Delete),
		Since: "1.6.0", Cost: "O(N) with N the number of chunks in the range; each rule also reads up to four buckets",
		Summary: "Deletes the samples in a range of time, and updates the compactions.",
	},
	Write: cmdDel, Effects: command.ByHandler, Grows: sampleGrowth,
}

func cmdDel(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	q, err := parseRange(&t.View, args, 2)
	if err != nil {
		return err
	}
	key := args[1]
	s, err := edit(t, key)
	if err != nil {
		return err
	}
	newest, rules := s.head.Last, s.liveRules(&t.View, key)
	if slices.ContainsFunc(rules, func(r rule) bool { return r.bucket(q.from).from < s.retained(allTime).from }) {
		return errDeleteOld
	}
	if exceedsWork(&t.View, s.lateSteps(q.from, 0)+s.lateSteps(q.to, 0)+s.lateSteps(newest, 0)) {
		return errWork
	}
	deleted := s.delete(&t.View, q.period)
	if deleted > 0 || len(rules) > 0 {
		s.touch()
		t.Changed(key)
		c := compaction{txn: t, key: key, source: s}
		if c.deleted(q.period, newest); t.Effects() != nil {
			command.EmitVerbatim(t, args)
			c.emitCorrections()
		}
	}
	t.Notify(keyspace.Modules, "ts.del", key)
	w.Int(int64(deleted))
	return nil
}

func parseSample(v *keyspace.View, time, value []byte) (x sample, err error) {
	command.SpendOnNumbers(v, value)
	if x.Value, err = parseValue(value); err == nil {
		x.Time, err = parseTime(time)
	}
	return x, err
}

// autoTime stands for *, whose value depends on the series.
const autoTime = -1

func parseTime(arg []byte) (int64, error) {
	if isNow(arg) {
		return autoTime, nil
	}
	switch time, ok := decimal.ParseInt(arg); {
	case !ok:
		return 0, errTime
	case time < 0:
		return 0, errNegativeTime
	default:
		return time, nil
	}
}
