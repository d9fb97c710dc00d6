package index

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/server/search/vector"
)

// A vectorField holds the vectors of one field. They have IDs of their own, because a JSON document
// may have several.
type vectorField struct {
	index  *vector.Index // safe for concurrent use
	owners table[owner]
}

// An owner identifies the nth vector that a document has in a field.
type owner struct {
	doc, nth uint32
	next     vectorRef // the document's next vector, or noVector
}

// A vectorRef is the ID of one of a document's vectors.
type vectorRef struct {
	field int32
	id    uint32
}

// noVector ends the list of a document's vectors.
var noVector = vectorRef{field: -1}

func newVectorField(options schema.VectorOptions) (*vectorField, error) {
	index, err := vector.New(vector.Config(options))
	return &vectorField{index: index}, err
}

// remove removes a vector, and returns the next one of its document.
func (v *vectorField) remove(id uint32) vectorRef {
	next := v.owners.at(id).next
	v.index.Remove(id)
	v.owners.remove(id)
	return next
}

func (ix *Index) owner(ref vectorRef) *owner { return ix.fields[ref.field].vectors.owners.at(ref.id) }

// putVectors replaces the vectors of d. The new ones take over the IDs of the old ones, so an unchanged
// vector keeps its place in the graph.
func (ix *Index) putVectors(d *document, blobs []blob) error {
	var failed error
	old, last := d.vector, noVector
	drop := func(beforeField int) {
		for old != noVector && int(old.field) < beforeField {
			old = ix.fields[old.field].vectors.remove(old.id)
		}
	}
	d.vector = noVector
	nth := uint32(0)
	for i, b := range blobs {
		if nth++; i == 0 || blobs[i-1].field != b.field {
			nth = 0
		}
		drop(b.field)
		v, ref := ix.fields[b.field].vectors, vectorRef{field: int32(b.field)}
		if old.field == ref.field {
			ref, old = old, ix.owner(old).next
			ix.owner(ref).next = noVector
		} else {
			ref.id = v.owners.add(owner{d.id, nth, noVector})
		}
		if last == noVector {
			d.vector = ref
		} else {
			ix.owner(last).next = ref
		}
		last, failed = ref, errors.Join(failed, v.index.Add(ref.id, b.data))
	}
	drop(len(ix.fields))
	return failed
}

// Link does about a millisecond of background work on the vector indexes, and reports whether it
// found any. It needs no lock, and any number of goroutines may call it.
func (ix *Index) Link() bool {
	return slices.ContainsFunc(ix.fields, func(f field) bool { return f.vectors != nil && f.vectors.index.Link() })
}

// Backlog is positive while Link has work. It needs no lock.
func (ix *Index) Backlog() int {
	n := 0
	for _, f := range ix.fields {
		if f.vectors != nil {
			n += f.vectors.index.Backlog()
		}
	}
	return n
}

// SaveGraphs writes the graphs of the HNSW fields. It needs no lock.
//
// Each graph is two sections, the field's name and the vector index's own format. A section is a
// series of chunks, each with its length as a varint, and ends with an empty chunk.
func (ix *Index) SaveGraphs(w io.Writer) error {
	for _, f := range ix.fields {
		if f.vectors == nil || !f.Vector.Algorithm.HasGraph() {
			continue
		}
		name := func(w io.Writer) error {
			_, err := io.WriteString(w, f.Name)
			return err
		}
		if err := errors.Join(writeSection(w, name), writeSection(w, f.vectors.index.Save)); err != nil {
			return fmt.Errorf("saving the graph of field %q: %w", f.Name, err)
		}
	}
	return nil
}

// LoadGraphs restores what SaveGraphs wrote, for the vectors that the index already holds. It skips
// graphs of unknown fields. After an error, Link builds what is missing. It needs no lock.
func (ix *Index) LoadGraphs(r io.Reader) error {
	in := bufio.NewReader(r)
	var failed error
	for {
		if _, err := in.Peek(1); err == io.EOF {
			return failed
		}
		name, err := io.ReadAll(&sectionReader{in: in})
		if err != nil {
			return fmt.Errorf("loading graphs: %w", err)
		}
		graph := &sectionReader{in: in}
		if i := ix.def.Field(string(name)); i >= 0 && ix.fields[i].vectors != nil {
			if err := ix.fields[i].vectors.index.Load(graph); err != nil {
				failed = errors.Join(failed, fmt.Errorf("loading the graph of field %q: %w", name, err))
			}
		}
		if _, err := io.Copy(io.Discard, graph); err != nil {
			return fmt.Errorf("loading graphs: %w", err)
		}
	}
}

func writeSection(w io.Writer, write func(io.Writer) error) error {
	if err := write(chunkWriter{w}); err != nil {
		return err
	}
	_, err := w.Write([]byte{0})
	return err
}

type chunkWriter struct{ out io.Writer }

func (w chunkWriter) Write(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	if _, err := w.out.Write(binary.AppendUvarint(nil, uint64(len(p)))); err != nil {
		return 0, err
	}
	return w.out.Write(p)
}

// A sectionReader reads the content of one section.
type sectionReader struct {
	in   *bufio.Reader
	left uint64 // in the current chunk
	err  error
}

func (r *sectionReader) Read(p []byte) (n int, err error) {
	if r.err != nil {
		return 0, r.err
	}
	if r.left == 0 {
		if r.left, err = binary.ReadUvarint(r.in); err == nil && r.left == 0 {
			r.err = io.EOF
			return 0, io.EOF
		}
	}
	if err == nil {
		n, err = r.in.Read(p[:min(uint64(len(p)), r.left)])
		r.left -= uint64(n)
	}
	if r.err = err; err == io.EOF {
		r.err = io.ErrUnexpectedEOF
	}
	return n, r.err
}
