package suggest

import (
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/internal/base/cfloat"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

const nameAdd, nameDel, nameGet, nameLen = "FT.SUGADD", "FT.SUGDEL", "FT.SUGGET", "FT.SUGLEN"

// Errors with the texts of Redis 8.8.
const (
	errScore       resp.Error = "ERR invalid score"
	errNoPayload   resp.Error = "Invalid payload: " + noArgument
	errPrefixBytes resp.Error = "Invalid query length"
	errPrefixRunes resp.Error = "Invalid query"

	noArgument = "Expected an argument, but none provided"
)

// maxPayload keeps an entry within one part of a snapshot, and one edit of a slot move. Redis has no such limit.
const maxPayload = 4 << 20

const errPayloadSize resp.LimitError = "ERR the payload of a suggestion is limited to 4 MB"

// copiedPerStep is how many bytes of nodes a change copies in one step.
const copiedPerStep = 12

var declAdd = command.Command{
	Command: spec.Command{
		Name: nameAdd, Syntax: "key string score [INCR] [PAYLOAD payload]",
		Group: spec.Search, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.DenyOOM,
		Since: "8.0.0", Cost: "O(N) with N the length of the string",
		Summary: "Adds a string to a suggestion dictionary, or changes its score.",
	},
	Write: cmdAdd, Effects: command.AsVerbatim,
	Grows:      func(*keyspace.View, command.Args) int64 { return dictionaryOverhead + entryOverhead },
	GrowsAgain: command.Always,
}

// cmdAdd ignores a score of 0 and a string that is empty or too long, as Redis does.
func cmdAdd(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	increments, payload, err := parseAddOptions(args)
	if err != nil {
		return err
	}
	d, exists, err := keyspace.Edit[*Dictionary](t, args[1])
	if err != nil {
		return err
	}
	command.SpendOnNumbers(&t.View, args[3])
	score, err := cfloat.ParseDoubleOr(args[3], errScore)
	if err != nil {
		return err
	}
	if !exists {
		d = new(Dictionary)
	}
	if r := (record{args[2], payload, narrow(score)}); r.score != 0 && r.valid() {
		if err := d.add(&t.View, r, increments); err != nil {
			return err
		}
		if exists {
			t.Changed(args[1])
		} else {
			t.Set(args[1], d, 0)
		}
	}
	w.Int(int64(d.count))
	return nil
}

func parseAddOptions(args command.Args) (increments bool, payload []byte, err error) {
	if len(args) > 7 {
		return false, nil, resp.WrongArity(string(args[0]))
	}
	for rest := args[4:]; len(rest) > 0; rest = rest[1:] {
		switch {
		case command.Is(rest[0], "INCR"):
			increments = true
		case !command.Is(rest[0], "PAYLOAD"):
			return false, nil, resp.Errorf("Unknown argument `%s`", clip(rest[0]))
		case len(rest) == 1:
			return false, nil, errNoPayload
		case len(rest[1]) > maxPayload:
			return false, nil, errPayloadSize
		default:
			payload, rest = rest[1], rest[1:]
		}
	}
	return increments, payload, nil
}

func clip(arg []byte) []byte { return arg[:min(len(arg), 128)] }

// add stores r. An entry keeps its payload unless r has one.
func (d *Dictionary) add(v *keyspace.View, r record, increments bool) error {
	old, copied := d.find(r.text)
	v.Spend(command.ChangeSteps + copied/copiedPerStep)
	e := r.entry()
	if increments {
		if e.score += old.score; math.IsNaN(float64(e.score)) {
			return errScore
		}
	}
	if e.payload == "" {
		e.payload = old.payload
	}
	d.set(d.with(r.text, e, false), copied+old.size(r.text))
	return nil
}

var declDel = command.Command{
	Command: spec.Command{
		Name: nameDel, Syntax: "key string",
		Group: spec.Search, Keys: spec.OneKey(spec.RW | spec.Delete),
		Since: "8.0.0", Cost: "O(N) with N the length of the string",
		Summary: "Deletes a string from a suggestion dictionary.",
	},
	Write: cmdDel, Effects: command.AsVerbatim,
}

func cmdDel(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	d, exists, err := keyspace.Edit[*Dictionary](t, args[1])
	if !exists {
		w.Int(0)
		return err
	}
	old, copied := d.find(args[2])
	if t.Spend(command.ChangeSteps + copied/copiedPerStep); old.exists() {
		d.set(d.with(args[2], entry{}, false), copied+old.size(args[2]))
		if t.Changed(args[1]) {
			t.Notify(keyspace.Generic, "del", args[1])
		}
	}
	command.WriteBool(w, old.exists())
	return nil
}

var declLen = command.Command{
	Command: spec.Command{
		Name: nameLen, Syntax: "key",
		Group: spec.Search, Keys: spec.OneKey(spec.RO),
		Since: "8.0.0", Cost: "O(1)",
		Summary: "Returns the number of strings in a suggestion dictionary.",
	},
	Read: command.Length[*Dictionary], CountVisits: command.OneVisit,
}

var declGet = command.Command{
	Command: spec.Command{
		Name: nameGet, Syntax: "key prefix [FUZZY] [WITHSCORES] [WITHPAYLOADS] [MAX count] [TRIM]",
		Group: spec.Search, Keys: spec.OneKey(spec.RO | spec.Access),
		Since: "8.0.0", Cost: "O(N) with N the number of strings that match the prefix, and usually far less",
		Summary: "Returns the best completions of a prefix from a suggestion dictionary.",
	},
	Read: cmdGet,
}

// Redis's limits on a prefix.
const maxPrefixBytes, maxPrefixRunes = 199, 99

type getOptions struct {
	fuzzy, withScores, withPayloads, trim bool
	limit                                 int
}

func cmdGet(v *keyspace.View, args command.Args, w *resp.Writer) error {
	o, err := parseGetOptions(v, args)
	if err != nil {
		return err
	}
	d, exists, err := keyspace.Find[*Dictionary](v, args[1])
	if !exists {
		w.Array(0)
		return err
	}
	s := search{view: v, prefixBytes: len(args[2]), maxEdits: uint8(command.BoolInt(o.fuzzy)), limit: o.limit}
	for _, r := range string(args[2]) {
		s.prefix = append(s.prefix, fold(r))
	}
	if len(s.prefix) > maxPrefixRunes {
		return errPrefixRunes
	}
	found := s.run(d.root)
	if o.trim {
		found = trimmed(found)
	}
	w.Array(len(found) * (1 + command.BoolInt(o.withScores) + command.BoolInt(o.withPayloads)))
	for _, c := range found {
		if w.BulkString(c.text); o.withScores {
			w.Double(float64(c.score))
		}
		switch {
		case !o.withPayloads:
		case c.payload == "":
			w.Null()
		default:
			w.BulkString(c.payload)
		}
	}
	return command.MemoryError(v)
}

// trimmed drops the completions that have less than a tenth of the best score.
func trimmed(sorted []completion) []completion {
	i := slices.IndexFunc(sorted, func(c completion) bool {
		return sorted[0].score > 0 && float64(c.score) < float64(sorted[0].score)/10
	})
	if i < 0 {
		return sorted
	}
	return sorted[:i]
}

func parseGetOptions(v *keyspace.View, args command.Args) (o getOptions, err error) {
	switch o.limit = 5; {
	case len(args) > 10:
		return o, resp.WrongArity(string(args[0]))
	case len(args[2]) > maxPrefixBytes:
		return o, errPrefixBytes
	}
	for rest := args[3:]; len(rest) > 0 && err == nil; rest = rest[1:] {
		switch arg := rest[0]; {
		case command.Is(arg, "FUZZY"):
			o.fuzzy = true
		case command.Is(arg, "WITHSCORES"):
			o.withScores = true
		case command.Is(arg, "WITHPAYLOADS"):
			o.withPayloads = true
		case command.Is(arg, "TRIM"):
			o.trim = true
		case command.Is(arg, "OPTIMIZE"): // has no effect in Redis either
		case !command.Is(arg, "MAX"):
			err = resp.Errorf("Unrecognized argument: %s", clip(arg))
		case len(rest) == 1:
			err = resp.Error("MAX: " + noArgument)
		default:
			rest = rest[1:]
			command.SpendOnNumbers(v, rest[0])
			o.limit, err = parseLimit(rest[0])
		}
	}
	return o, err
}

// parseLimit accepts a fraction, as Redis does.
func parseLimit(arg []byte) (int, error) {
	f, err := cfloat.ParseDoubleOr(arg, "MAX: Could not convert argument to expected type")
	switch {
	case err != nil:
		return 0, err
	case f < 1 || f > math.MaxUint32:
		return 0, resp.Error("MAX: Value is outside acceptable bounds")
	}
	return int(f), nil
}
