package check

import (
	"fmt"
	"slices"
)

// checkPipelines checks that a connection's commands run in the order in which it sent them, each at most once. One
// connection writes each key, so its earlier commands determine every reply:
//
//   - A failed command has no effect.
//   - A command with an unknown outcome takes effect in its place or never, for each of its keys.
//   - Other clients read a key only after its connection has ended.
//
// The operations of a pipeline have the same call time, and are recorded in order.
func checkPipelines(s *subhistory) DeliveryReport {
	keys, split := map[string]*privateKey{}, 0
	for i := range s.ops {
		op := &s.ops[i]
		var used []*privateKey
		for _, name := range op.Stored() {
			if keys[name] == nil {
				keys[name] = &privateKey{name: name, owner: op.Client, values: []string{""}}
			}
			used = append(used, keys[name])
		}
		if len(used) > 1 {
			split++
		}
		if op.Outcome == Failed {
			continue
		}
		reported := slices.ContainsFunc(used, func(k *privateKey) bool { return k.wrong })
		explained := !reported && (op.Outcome == Unknown || explains(used, op))
		for _, k := range used {
			if k.wrong = !explained; explained {
				k.apply(op)
			}
		}
		if k := used[0]; !explained && !reported {
			s.addAnomaly("out of order", k.name, clip(fmt.Sprintf("the earlier commands leave one of %q", k.values)), k.last, op)
		}
	}
	return s.report("%d commands on %d keys, %d of them DEL or EXISTS of several keys", len(s.ops), len(keys), split)
}

// A privateKey is a key that one connection writes.
type privateKey struct {
	name   string
	owner  int
	values []string // that it may have; "" if it is missing
	last   *Op      // the latest write
	wrong  bool     // its value is not known after an anomaly
}

// explains reports whether the keys' possible values allow the reply to op.
func explains(keys []*privateKey, op *Op) bool {
	if op.Kind != Del && op.Kind != Exists {
		return slices.ContainsFunc(keys[0].values, func(v string) bool { return allows(v, op) })
	}
	var low, high int64
	for _, k := range keys {
		if !slices.Contains(k.values, "") {
			low++
		}
		if slices.Max(k.values) != "" {
			high++
		}
	}
	return low <= op.Result.Int && op.Result.Int <= high
}

// allows reports whether an acknowledged operation can have run on a key with the value v.
func allows(v string, op *Op) bool {
	switch op.Kind {
	case Get:
		return op.Result.Text == v
	case Append:
		return op.Result.Int == int64(len(v)+len(op.Arg))
	}
	return true
}

func (k *privateKey) apply(op *Op) {
	if op.Client != k.owner { // an abandoned write may still arrive after this read
		return
	}
	var next []string
	for _, v := range k.values {
		if op.Outcome == Unknown {
			next = append(next, v)
		} else if !allows(v, op) {
			continue
		}
		switch op.Kind {
		case Append:
			v += op.Arg
		case Set, Del:
			v = op.Arg
		}
		next = append(next, v)
	}
	slices.Sort(next)
	if k.values = slices.Compact(next); !op.reads() {
		k.last = op
	}
}
