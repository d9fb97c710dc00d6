// Package json is the type of JSON documents, with the commands of RedisJSON. The data structure is in package
// document, whose DESIGN.md covers this package too.
package json

import (
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/document"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
)

// TypeID is the type's number in snapshots.
const TypeID keyspace.Type = 6

// MaxSize is the largest Size of a document that a command creates.
const MaxSize = 256 << 20

// Type returns the type's row of the table.
func Type() datatype.Type {
	return datatype.Type{
		Storage: keyspace.Storage{
			ID: TypeID, Name: moduleName, KeepEmpty: true, Inlines: true, Spills: true,
			New:              func(*dict.Workspace) keyspace.Collection { return &Document{root: document.NewNull()} },
			NewLoader:        func(*dict.Workspace) keyspace.Loader { return new(loader) },
			NewArrivalLoader: func(*dict.Workspace, int64) keyspace.Loader { return new(loader) },
			NewValidator:     func(dict.Hasher) keyspace.Validator { return &validator{document.Loader{Discard: true}} },
		},
		From:     feature.Documents,
		Commands: commands(),
		Kind:     rdb.Module, Module: moduleName, Restore: restore, Estimate: estimate,
	}
}

// Document is the value of a key: a mutable reference to an immutable document.
type Document struct {
	root document.Value

	log      *dict.UndoLog
	logMark  uint64
	unlogged int // the bytes of the root in the log that have not been charged to it
}

// documentOverhead is the memory of a Document.
const documentOverhead = 64

// Root implements document.Holder.
func (d *Document) Root() document.Value { return d.root }

// set replaces the root. The new root shares all but about the given bytes of the old root.
func (d *Document) set(root document.Value, dropped int) {
	if old := d.root; d.log.FirstChange(&d.logMark) {
		d.unlogged = old.Size()
		d.log.OnUndo(func() { d.root = old })
	}
	if d.log.Active() {
		dropped = min(dropped, d.unlogged)
		d.unlogged -= dropped
		d.log.Charge(dropped)
	}
	d.root = root
}

// Type implements keyspace.Value.
func (d *Document) Type() keyspace.Type { return TypeID }

// Len returns the number of the root's children.
func (d *Document) Len() int { return d.root.Len() }

// Size implements keyspace.Value.
func (d *Document) Size() int { return documentOverhead + d.root.Size() }

// Overhead implements keyspace.Value. It covers tree nodes and the rounding of allocations.
func (d *Document) Overhead(int) int {
	if _, packed := d.root.Packed(); packed {
		return d.root.Size() / 16
	}
	return d.root.Size() / 6
}

// Clone implements keyspace.Value.
func (d *Document) Clone() keyspace.Value { return &Document{root: d.root} }

// CloneCost implements keyspace.Value. A write copies its path in any case.
func (d *Document) CloneCost() (steps, bytes int) {
	const cloneSteps, pathBytes = 5, 8 << 10
	return cloneSteps, min(d.Size(), pathBytes)
}

// Track implements keyspace.Value.
func (d *Document) Track(log *dict.UndoLog) { d.log = log }

// Inline implements keyspace.Inlinable.
func (d *Document) Inline() (data []byte, tag int, ok bool) {
	data, ok = d.root.Packed()
	return data, 0, ok
}

// OpenInline implements keyspace.Inlinable.
func (d *Document) OpenInline(data []byte, _, _ int) { *d = Document{root: document.FromPacked(data)} }

// Patchable implements keyspace.Value.
func (d *Document) Patchable() bool { return true }

// Diff implements keyspace.Value.
func (d *Document) Diff(base keyspace.Value, emit func(edit []byte)) {
	d.root.Diff(base.(*Document).root, emit)
}

// Patch implements keyspace.Value.
func (d *Document) Patch(edit []byte, _ int64) error {
	root, err := d.root.Patch(edit)
	if err == nil {
		d.root = root
	}
	return err
}

// Parts implements keyspace.Collection.
func (d *Document) Parts(fn func(part []byte) error) error { return d.root.Parts(fn) }

type loader struct{ document.Loader }

// Done implements keyspace.Loader.
func (l *loader) Done() (keyspace.Collection, error) {
	root, err := l.Loader.Done()
	if err != nil {
		return nil, err
	}
	return &Document{root: root}, nil
}

type validator struct{ document.Loader }

// Done implements keyspace.Validator.
func (v *validator) Done() error {
	_, err := v.Loader.Done()
	return err
}

// Encoding implements datatype.Value.
func (d *Document) Encoding(*keyspace.View) string { return "raw" }

// Digest implements datatype.Value. It covers the text, although Redis ignores the content of a document.
func (d *Document) Digest(_ *keyspace.View, digest *datatype.Digest) {
	const objModule = 5
	digest.MixNumber(objModule)
	digest.MixChunks(d.root.EachChunk)
}

// Rewrite implements command.Rewriter.
func (d *Document) Rewrite(t *keyspace.Txn, e keyspace.Entry) {
	t.Effect("DEL", e.Key(), TypeID)
	appendText(t.Effect("JSON.SET", e.Key(), TypeID).Word("$"), d.root)
	if e.ExpireAt() != 0 {
		t.Effect("PEXPIREAT", e.Key(), TypeID).Int(t.ByWall(e.ExpireAt()))
	}
}
