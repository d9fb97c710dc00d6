package hash

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/fieldset"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// The other subcommands of HIMPORT do not touch the keyspace, and are in package fieldset.
var declHImport = command.Command{Command: fieldset.Container, From: feature.Redis810, Sub: []command.Command{declHImportSet}}

var declHImportSet = command.Command{
	Command: spec.Command{
		Name: "SET", Syntax: "key fieldset-name value [value ...]",
		Group: spec.Hash, Keys: []spec.KeySpec{spec.KeyAt(2, spec.OW|spec.Update)}, Flags: spec.DenyOOM,
		Prepared: true, FieldsetAt: 3,
		Since: "8.10.0", Cost: "O(N) with N the number of fields",
		Summary: "Creates or replaces a hash, from the fields of a prepared fieldset and one value for each.",
	},
	Write:   cmdHImportSet,
	Effects: command.AsValues,
}

func cmdHImportSet(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	key, fields, values := args[2], args[3], args[4:]
	if e, ok := t.Get(key); ok && e.Type() != TypeID {
		return resp.ErrWrongType
	}
	n := fieldset.Count(fields)
	t.Spend(n + command.CopySteps(len(fields))) // a script has paid only for the fieldset's name
	switch n {
	case 0:
		return errNoFieldset
	case len(values):
	default:
		return errValueCount
	}
	h := Editor{View: View{v: &t.View}, t: t, key: key} // as if the key were absent
	for _, value := range values {
		var name []byte
		name, fields, _ = fieldset.Cut(fields)
		h.Set(Field{Name: name, Value: value})
	}
	h.Done()
	t.NotifyOverwrite(key)
	h.Notify("hset", false)
	w.OK()
	return nil
}
