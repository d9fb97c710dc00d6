package rdb

import "io"

// WritePart writes the records that fill produces, without a header or checksum, for use with Join.
func WritePart(out io.Writer, t Target, fill func(*File)) error {
	f := NewFile(out, t, false)
	f.w.b = f.w.b[:0]
	fill(f)
	f.flush()
	return f.err
}

// Join writes a file whose content is the parts that copyParts writes. The format allows a database to be
// selected more than once. If copyParts fails, the file gets no checksum, so readers reject it.
func Join(out io.Writer, t Target, timedHashes bool, copyParts func(io.Writer) error) (int64, error) {
	f := NewFile(out, t, timedHashes)
	if err := copyParts(rawWriter{f}); err != nil {
		return f.written, err
	}
	return f.Close()
}

type rawWriter struct{ f *File }

func (w rawWriter) Write(b []byte) (int, error) {
	if w.f.raw(b); w.f.err != nil {
		return 0, w.f.err
	}
	return len(b), nil
}
