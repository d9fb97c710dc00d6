package json

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/document"
	"github.com/raftkv/raftkv/fsm/document/jsonpath"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

var declSet = command.Command{
	Command: spec.Command{
		Name: "JSON.SET", Syntax: "key path json [NX | XX] [FPHA BF16 | FP16 | FP32 | FP64]",
		Group: spec.JSON, Keys: writesKey, Flags: spec.DenyOOM, Since: "1.0.0", Cost: costOfValue,
		Summary: "Replaces the values at a path, or adds a member to an object.",
	},
	ParseMemory: pathBeforeValues,
	Write:       writer(func(c *write) error { return c.setOrMerge(false, "json.set") }),
	Grows:       growsBy(3), Effects: command.ByHandler,
}

var declMerge = command.Command{
	Command: spec.Command{
		Name: "JSON.MERGE", Syntax: "key path json", Arity: -4, NotInValkey: true,
		Group: spec.JSON, Keys: writesKey, Flags: spec.DenyOOM, Since: "2.6.0", Cost: costOfValue,
		Summary: "Applies a JSON merge patch to the values at a path.",
	},
	ParseMemory: pathBeforeValues,
	Write:       writer(func(c *write) error { return c.setOrMerge(true, "json.merge") }),
	Grows:       growsBy(3), Effects: command.ByHandler,
}

// assignment stores a value at a path.
type assignment struct {
	ifAbsent, ifPresent bool
	merge               bool
	precision           document.Precision
	value               document.Parsed

	// The plan: the targets are replaced or merged, or else they get the new member name.
	atRoot  bool
	targets []match
	adds    bool
	name    []byte

	assigned int // how many targets have changed
}

func (c *write) setOrMerge(merge bool, event string) error {
	a := assignment{merge: merge}
	if err := c.parseSetOptions(&a); err != nil {
		return err
	}
	d, err := c.open()
	if err != nil {
		return err
	}
	if a.value, err = c.parse(c.args[3], a.precision); err != nil {
		return err
	}
	if err := c.plan(&a, &d, c.args[2]); err != nil {
		return err
	}
	changed, err := c.assign(&a, &d)
	if err != nil {
		return err
	}
	if changed {
		c.w.OK()
	} else {
		c.w.Null()
	}
	return c.commit(&d, event)
}

func (c *write) parseSetOptions(a *assignment) error {
	for rest := c.args[4:]; len(rest) > 0; rest = rest[1:] {
		isFormat, free := command.Is(rest[0], "FORMAT"), !a.merge && !a.ifAbsent && !a.ifPresent
		switch {
		case free && command.Is(rest[0], "NX"):
			a.ifAbsent = true
		case free && command.Is(rest[0], "XX"):
			a.ifPresent = true
		case !isFormat && (a.merge || !command.Is(rest[0], "FPHA")):
			return resp.ErrSyntax
		case len(rest) == 1:
			return c.wrongArity()
		case isFormat:
			if rest = rest[1:]; string(rest[0]) != "JSON" && string(rest[0]) != "STRING" {
				return errFormat
			}
			c.unportable = true
		default:
			rest = rest[1:]
			i := slices.IndexFunc(precisionNames, func(name string) bool { return command.Is(rest[0], name) })
			if i < 0 {
				return errPrecision
			}
			a.precision, c.unportable = precisions[i], true
		}
	}
	return nil
}

var (
	precisionNames = []string{"BF16", "FP16", "FP32", "FP64"}
	precisions     = []document.Precision{document.BFloat16, document.Float16, document.Float32, document.Float64}
)

// complete reports whether a had targets, and has changed them all.
func (a *assignment) complete() bool {
	return a.atRoot || a.assigned > 0 && a.assigned == len(a.targets)
}

// plan finds the targets of an assignment in the stored document.
func (c *write) plan(a *assignment, d *draft, path []byte) error {
	switch exists := d.doc != nil; {
	case !exists && a.ifPresent:
		return nil
	case jsonpath.IsRoot(path):
		a.atRoot = !exists || !a.ifAbsent
		return nil
	case !exists:
		return errNotAtRoot
	}
	p, err := c.compile(path)
	if err != nil {
		return err
	}
	if a.ifAbsent && !p.Definite() {
		return errStaticPath
	}
	matches := c.locate(d.doc.root, p)
	parent, name, endsWithName := p.CutName()
	switch {
	case a.ifAbsent && len(matches) > 0:
	case a.merge && len(matches) > 0:
		a.targets = matches
	case a.ifPresent || len(matches) > 0:
		a.targets = c.outermost(matches)
	case !p.Definite():
		return errStaticPath
	case !endsWithName:
		return errIndexRange
	default:
		a.targets, a.adds, a.name = c.locate(d.doc.root, parent), true, name
	}
	return nil
}

// assign carries out the plan. It skips targets that an earlier change has removed.
func (c *write) assign(a *assignment, d *draft) (changed bool, err error) {
	if a.atRoot {
		root := a.value.Value
		if a.merge && d.doc != nil {
			root = d.root.Merge(root, &c.meter)
		}
		c.recordSet(d, nil, root)
		return true, c.setRoot(d, root)
	}
	for _, target := range a.targets {
		done, err := c.update(d, target.at, func(v document.Value) (document.Value, bool) { return c.assignTo(a, d, target.at, v) })
		if done && err == nil {
			a.assigned++
			changed, err = true, checkDepth(len(target.at)+command.BoolInt(a.adds), a.value.Depth)
		}
		if err != nil {
			return false, err
		}
	}
	return changed, nil
}

// assignTo returns the new value of the target at a location.
func (c *write) assignTo(a *assignment, d *draft, at []document.PathElement, target document.Value) (document.Value, bool) {
	value := a.value.Value
	switch {
	case a.adds:
		if _, exists := target.Member(a.name); exists || target.Kind() != document.Object {
			return target, false
		}
		c.meter.Spend(target.EditSteps())
		c.recordSet(d, append(slices.Clip(at), document.PathToMember(a.name)), value)
		return target.With(a.name, value), true
	case a.merge && target.Kind() == document.Object:
		c.recordCall(d, at, "JSON.MERGE", c.args[3:4])
		return target.Merge(value, &c.meter), true
	case a.merge:
		c.unportable = true // Redis 8.8 cannot merge into an element of an array of numbers
		value = target.Merge(value, &c.meter)
	}
	c.recordSet(d, at, value)
	return value, true
}

var declMSet = command.Command{
	Command: spec.Command{
		Name: "JSON.MSET", Syntax: "key path json [key path json ...]", SplitsByKey: true,
		Group: spec.JSON, Keys: []spec.KeySpec{{Flags: spec.RW | spec.Access | spec.Update, Index: 1, Last: -1, Step: 3}},
		Flags: spec.DenyOOM, Since: "2.6.0", Cost: costOfValue,
		Summary: "Sets the values at paths in one or more documents, atomically.",
	},
	ParseMemory: pathsFrom(2, 3),
	Write:       writer(cmdMSet), Effects: command.ByHandler,
	Grows: func(v *keyspace.View, args command.Args) (n int64) {
		for i := 1; i+2 < len(args); i += 3 {
			n += growth(v, args[i], args[i+1], args[i+2])
		}
		return n
	},
}

// cmdMSet resolves all paths before the first change, as Redis does. It skips a path without a target, and then
// replies with null.
func cmdMSet(c *write) error {
	const tripleSteps = 30
	if (len(c.args)-1)%3 != 0 {
		return c.wrongArity()
	}
	var keys [][]byte
	for i := 1; i < len(c.args); i += 3 {
		keys = append(keys, c.args[i])
		c.unportable = c.unportable || !jsonpath.IsRoot(c.args[i+1]) // Redis skips a path without a target; Valkey fails
	}
	c.meter.Spend(tripleSteps*len(keys) + command.SortSteps(len(keys)))
	first, drafts, plans := repeated(keys), make([]draft, len(keys)), make([]assignment, len(keys))
	for i, key := range keys {
		var err error
		if first[i] == i {
			drafts[i], err = c.peek(key)
		}
		if err == nil {
			err = c.plan(&plans[i], &drafts[first[i]], c.args[3*i+2])
		}
		if err == nil {
			plans[i].value, err = c.parse(c.args[3*i+3], document.Precision{})
		}
		if err != nil {
			return err
		}
	}
	var changedKeys [][]byte
	for i := range plans {
		if changed, err := c.assign(&plans[i], &drafts[first[i]]); err != nil {
			return err
		} else if changed {
			changedKeys = append(changedKeys, keys[i])
		}
	}
	if follows810(c.view) && slices.ContainsFunc(plans, func(a assignment) bool { return !a.complete() }) {
		c.w.Null()
	} else {
		c.w.OK()
	}
	return c.commitAll(drafts, changedKeys)
}

// peek is like open for any number of keys. The draft is valid only until the first write, apart from a changed root.
func (c *write) peek(key []byte) (d draft, err error) {
	d.key = key
	if e, exists := c.txn.Get(key); exists {
		if d.doc, exists = e.Value().(*Document); !exists {
			return d, errWrongType
		}
	}
	c.begin(&d)
	return d, nil
}

// commitAll stores drafts from peek.
func (c *write) commitAll(drafts []draft, eventKeys [][]byte) error {
	if err := c.check(); err != nil {
		return err
	}
	for i := range drafts {
		if d := &drafts[i]; d.changed {
			d.doc, _, _ = keyspace.Edit[*Document](c.txn, d.key)
			c.store(d, c.meter.Steps/len(eventKeys))
		}
	}
	for _, key := range eventKeys {
		c.txn.Notify(keyspace.Modules, "json.mset", key)
	}
	c.emit()
	return nil
}
