package typetest

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/internal/base/pack"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// This file defines a whole value type, a stack of strings, that the product knows nothing about.

var stackSample = sample{
	add:   "STACK.PUSH KEY item-I",
	edits: []string{"STACK.PUSH KEY N", "STACK.PUSH KEY N; STACK.POP KEY; STACK.PUSH KEY top-N"},
	drain: "STACK.POP KEY",
}

func withStack(row datatype.Type) *datatype.Table {
	return datatype.NewTable(append(types.Table().Rows(), row)...)
}

func TestToyType(t *testing.T) {
	row := stackType(noDefect)
	conforms(t, withStack(row), row, stackSample)
}

// A new type takes over names that the product reports as unsupported.
func TestDeclaredCommandIsNotUnsupported(t *testing.T) {
	row := stackType(noDefect)
	row.Commands[0].Name = "VADD"
	if _, err := fsm.NewWith(withStack(row)).Lookup(call("VADD").Args); err != resp.WrongArity("vadd") {
		t.Errorf("got %v, want an error about the arguments", err)
	}
}

// defect is a mistake that the author of a type might make. It is named after the check that must find it.
type defect string

const noDefect defect = ""

func TestSuiteFindsDefects(t *testing.T) {
	for _, c := range checks {
		row := stackType(defect(c.name))
		if err := check(withStack(row), row, stackSample, c.run); err == nil {
			t.Errorf("the check %q passes a type with its defect", c.name)
		}
	}
}

const stackID keyspace.Type = keyspace.MaxTypes - 1

var stackModule = rdb.ModuleType{Name: "toy-stack", Version: 1}

func stackType(d defect) datatype.Type {
	declare := func(name, syntax string, keys spec.KeyFlags) spec.Command {
		return spec.Command{Name: name, Syntax: syntax, Group: spec.Generic, NoGroupCategory: true, Keys: spec.OneKey(keys)}
	}
	push := command.Command{Command: declare("STACK.PUSH", "key element", spec.RW|spec.Insert), Write: d.push, Effects: command.AsVerbatim}
	if d == "declarations" {
		push.Effects = command.Effect{}
	}
	return datatype.Type{
		Storage: keyspace.Storage{
			ID: stackID, Name: "stack", KeepEmpty: d == "last member", Inlines: d == noDefect || d == "inline storage",
			New:              func(*dict.Workspace) keyspace.Collection { return &stack{defect: d} },
			NewLoader:        func(*dict.Workspace) keyspace.Loader { return &stackLoader{stack{defect: d}} },
			NewArrivalLoader: func(*dict.Workspace, int64) keyspace.Loader { return &stackLoader{stack{defect: d}} },
			NewValidator:     func(dict.Hasher) keyspace.Validator { return stackValidator{d} },
		},
		From: feature.Newest,
		Commands: []command.Command{
			push,
			{Command: declare("STACK.POP", "key", spec.RW|spec.Delete), Write: d.pop, Effects: command.AsValues},
			{Command: declare("STACK.LEN", "key", spec.RO), Read: command.Length[*stack]},
		},
		Kind: rdb.Module, Module: stackModule.Name, Restore: d.restore, Estimate: estimateStack,
	}
}

// stack never overwrites an element of items, so that clones and the undo log can share the array.
type stack struct {
	items  []string
	bytes  int
	log    *dict.UndoLog
	defect defect
}

func (s *stack) saveUndo() {
	if items, bytes := slices.Clip(s.items), s.bytes; s.log.Active() && s.defect != "undo" {
		s.log.OnUndo(func() { s.items, s.bytes = items, bytes })
	}
}

func (s *stack) push(item []byte) {
	s.saveUndo()
	s.items, s.bytes = append(s.items, string(item)), s.bytes+len(item)
}

func (s *stack) pop() (item string) {
	s.saveUndo()
	last := len(s.items) - 1
	item = s.items[last]
	s.items, s.bytes = s.items[:last:last], s.bytes-len(item)
	return item
}

func (d defect) push(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	s, exists, err := keyspace.Edit[*stack](t, args[1])
	if err != nil {
		return err
	}
	if !exists {
		s = &stack{defect: d}
		t.Set(args[1], s, 0)
	}
	if s.push(args[2]); d == "replica" && w == nil {
		s.push(nil)
	}
	t.Changed(args[1])
	w.Int(int64(s.Len()))
	return nil
}

func (d defect) pop(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	s, exists, err := keyspace.Edit[*stack](t, args[1])
	if !exists || s.Len() == 0 {
		w.Null()
		return err
	}
	w.BulkString(s.pop())
	t.Changed(args[1])
	return nil
}

func (s *stack) Type() keyspace.Type            { return stackID }
func (s *stack) Len() int                       { return len(s.items) }
func (s *stack) Overhead(int) int               { return 0 }
func (s *stack) CloneCost() (steps, bytes int)  { return len(s.items), s.Size() }
func (s *stack) Track(log *dict.UndoLog)        { s.log = log }
func (s *stack) Patchable() bool                { return true }
func (s *stack) Encoding(*keyspace.View) string { return "raw" }

const itemOverhead = 24

func (s *stack) Size() int {
	if s.defect == "memory accounting" {
		return len(s.items)
	}
	return s.bytes + itemOverhead*len(s.items)
}

func (s *stack) Clone() keyspace.Value {
	if s.defect == "clone isolation" {
		return s
	}
	return &stack{items: slices.Clip(s.items), bytes: s.bytes, defect: s.defect}
}

func (s *stack) Inline() (data []byte, tag int, ok bool) {
	for _, item := range s.items {
		data = pack.Seq(data).Append([]byte(item))
	}
	return data, 0, true
}

func (s *stack) OpenInline(data []byte, _, _ int) {
	*s = stack{defect: s.defect}
	for at := 0; at < len(data); {
		var item []byte
		item, at = pack.Seq(data).Next(at)
		s.push(item)
	}
	if s.defect == "inline storage" {
		slices.Reverse(s.items)
	}
}

// A snapshot part is pushPrefix and an item. An edit is the same, or popEdit.
const (
	pushPrefix = "+"
	popEdit    = "-"
)

func (s *stack) Parts(fn func(part []byte) error) error {
	for i, item := range s.items {
		if s.defect == "snapshots" && i == 1 {
			continue
		}
		if err := fn([]byte(pushPrefix + item)); err != nil {
			return err
		}
	}
	return nil
}

func (s *stack) Diff(base keyspace.Value, emit func(edit []byte)) {
	old, common := base.(*stack).items, 0
	for common < min(len(old), len(s.items)) && old[common] == s.items[common] {
		common++
	}
	for range old[common:] {
		emit([]byte(popEdit))
	}
	for _, item := range s.items[common:] {
		if s.defect == "slot moves" {
			item = strings.ToUpper(item)
		}
		emit([]byte(pushPrefix + item))
	}
}

func (s *stack) Patch(edit []byte, _ int64) error {
	if string(edit) == popEdit && s.Len() > 0 {
		s.pop()
		return nil
	}
	return s.addPart(edit)
}

func (s *stack) addPart(part []byte) error {
	item, ok := bytes.CutPrefix(part, []byte(pushPrefix))
	if !ok {
		return errors.New("invalid stack item")
	}
	s.push(item)
	return nil
}

type stackLoader struct{ next stack }

func (l *stackLoader) Add(part []byte) error { return l.next.addPart(part) }

func (l *stackLoader) Done() (keyspace.Collection, error) {
	s := l.next
	l.next = stack{defect: s.defect}
	return &s, nil
}

type stackValidator struct{ defect defect }

func (v stackValidator) Add(part []byte) error {
	if v.defect == "damaged snapshots" {
		return nil
	}
	return new(stack).addPart(part)
}

func (stackValidator) Done() error { return nil }

func (s *stack) Digest(_ *keyspace.View, d *datatype.Digest) {
	d.MixNumber(5) // OBJ_MODULE
	for _, item := range s.items {
		d.Mix([]byte(item))
	}
}

func (s *stack) Rewrite(t *keyspace.Txn, e keyspace.Entry) {
	if s.defect != "change feed" {
		t.Effect("DEL", e.Key(), stackID)
	}
	for _, item := range s.items {
		t.Effect("STACK.PUSH", e.Key(), stackID).Copy([]byte(item))
	}
	if e.ExpireAt() != 0 {
		t.Effect("PEXPIREAT", e.Key(), stackID).Int(t.ByWall(e.ExpireAt()))
	}
}

func (s *stack) writeFields(w rdb.ModuleWriter) {
	w.Uint(uint64(len(s.items)))
	for _, item := range s.items {
		w.Bytes([]byte(item))
	}
}

func (s *stack) Dump(v *keyspace.View) []byte {
	return rdb.ModulePayload(v.Memory, stackModule, s.writeFields)
}

func (s *stack) Save(f *rdb.File, key rdb.Key, _ datatype.Saving) {
	if s.defect == "backups" {
		key.Name = nil
	}
	f.Module(key, stackModule, s.writeFields)
}

// readFields returns the items of a payload, and reports whether it is valid.
func readFields(v *keyspace.View, o *rdb.Object) (items [][]byte, ok bool) {
	r := o.Module.Reader(v.Memory)
	for n := r.Uint(); n > 0 && r.OK(); n-- {
		items = append(items, r.Bytes())
	}
	return items, r.End() && o.Module.Version == stackModule.Version
}

func estimateStack(v *keyspace.View, o *rdb.Object) datatype.Estimate {
	items, _ := readFields(v, o)
	return datatype.RecordCosts.Estimate(v, &rdb.Object{Items: items})
}

func (d defect) restore(t *keyspace.Txn, o *rdb.Object) datatype.Restorer {
	s := &stack{defect: d}
	add := func() bool {
		items, ok := readFields(&t.View, o)
		for _, item := range items {
			s.push(item)
		}
		return (ok || d == "dump and restore") && len(items) > 0
	}
	return datatype.Restorer{Add: add, Done: func() datatype.Value { return s }}
}
