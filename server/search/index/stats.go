package index

// Estimates of what the structures occupy on the heap, including the allocator's rounding and the
// unused parts of maps and tree nodes.
const (
	contentSize   = 80      // the content of a document, without its slices
	hashEntrySize = 16      // an entry in the map of the keys' hashes
	termSize      = 64 + 56 // the term and its entry in the dictionary
	postingsSize  = 56      // the documents of one term in one field, without the records
	recordSize    = 5       // one document among the postings
	numberSize    = 32      // an entry of a numberTree
)

// Stats describes the size of an Index. Sizes in bytes are estimates.
type Stats struct {
	Documents   int
	MaxID       int // the peak number of documents
	Terms       int // distinct words and stems
	Records     int // pairs of a document and a term, tag, number or position
	Vectors     int
	TotalLength float64 // the weighted number of words in all documents

	DocumentBytes int64 // keys, sort keys, and the terms and numbers of each document
	InvertedBytes int64 // dictionaries, postings, number trees and shapes
	VectorBytes   int64
}

// Stats returns the size of the index. Its cost depends only on the number of fields.
func (ix *Index) Stats() Stats {
	s := Stats{
		Documents: ix.docs.len(), MaxID: ix.docs.peak, Terms: ix.words.terms.Len(), Records: ix.vocabulary.records,
		TotalLength: ix.totalLength, DocumentBytes: ix.documentBytes + ix.docs.bytes(),
		InvertedBytes: ix.vocabulary.bytes + int64(ix.vocabulary.records)*recordSize + ix.vocabulary.terms.bytes(),
	}
	if !ix.segmented.IsEmpty() {
		s.DocumentBytes += int64(ix.docs.peak / 8)
	}
	for i := range ix.fields {
		f := &ix.fields[i]
		if f.numbers != nil {
			s.Records += f.numbers.Len()
			s.InvertedBytes += int64(f.numbers.Len()) * numberSize
		}
		if f.shapes != nil {
			s.Records += len(f.shapes.byDoc)
			s.InvertedBytes += f.shapes.bytes
		}
		if f.missing != nil {
			s.InvertedBytes += int64(ix.docs.peak / 8)
		}
		if v := f.vectors; v != nil {
			s.Vectors += v.index.Len()
			s.VectorBytes += v.index.Bytes() + v.owners.bytes()
		}
	}
	return s
}

// Bytes estimates the memory that the index occupies.
func (ix *Index) Bytes() int64 {
	s := ix.Stats()
	return s.DocumentBytes + s.InvertedBytes + s.VectorBytes
}
