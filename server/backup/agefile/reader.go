// Package agefile keeps backups and the archive as age files. It encrypts what is written to a store,
// and detects and decrypts what is read, so that one store may mix plaintext and several keys. It
// does not interpret the plaintext.
package agefile

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/raftkv/raftkv/cluster/keyring"
)

// ErrDamaged means that an encrypted file is truncated or fails authentication. Neither a missing key
// nor a failure to read causes it.
var ErrDamaged = errors.New("the file is damaged")

// IsMissingKey reports whether err means that a file needs a key that was not given.
func IsMissingKey(err error) bool { return errors.As(err, new(*keyring.MissingKeyError)) }

// Reader yields the plaintext of a file, whether or not the file is encrypted.
type Reader struct {
	keys   *keyring.Keyring
	source source
	start  int64 // of the file in its source; negative if the source cannot seek

	plain  io.Reader
	offset int64 // in plain
}

// NewReader reads the start of in. It returns a *keyring.MissingKeyError if keys, which may be nil,
// cannot decrypt the file.
func NewReader(in io.Reader, keys *keyring.Keyring) (*Reader, error) {
	r := &Reader{keys: keys, source: source{in: in}, start: -1}
	if file, seeks := in.(io.Seeker); seeks {
		if start, err := file.Seek(0, io.SeekCurrent); err == nil { // it fails for a pipe
			r.start = start
		}
	}
	if err := r.begin(); err != nil {
		return nil, err
	}
	return r, nil
}

func (r *Reader) begin() error {
	prefix := make([]byte, keyring.MagicSize)
	n, _ := io.ReadFull(&r.source, prefix) // a short file is not encrypted
	if r.source.err != nil {
		return r.source.err
	}
	r.plain, r.offset = io.MultiReader(bytes.NewReader(prefix[:n]), &r.source), 0
	if !keyring.IsEncrypted(prefix[:n]) {
		return nil
	}
	plain, err := r.keys.Decrypt(r.plain)
	if err != nil {
		return r.explain(err)
	}
	r.plain = plain
	return nil
}

// Read implements io.Reader. It returns only authenticated bytes of an encrypted file.
func (r *Reader) Read(b []byte) (int, error) {
	n, err := r.plain.Read(b)
	if r.offset += int64(n); err != nil && err != io.EOF {
		err = r.explain(err)
	}
	return n, err
}

// Seek returns the position or rewinds the file, if the source can seek. It supports nothing else.
func (r *Reader) Seek(offset int64, whence int) (int64, error) {
	switch {
	case r.start < 0 || offset != 0 || whence == io.SeekEnd:
		return 0, errors.ErrUnsupported
	case whence == io.SeekCurrent || r.offset == 0:
		return r.offset, nil
	}
	if _, err := r.source.in.(io.Seeker).Seek(r.start, io.SeekStart); err != nil {
		return 0, err
	}
	r.source.err = nil
	return 0, r.begin()
}

// explain distinguishes a failure to read, a missing key and damage.
func (r *Reader) explain(err error) error {
	if r.source.err != nil {
		return r.source.err
	}
	if missing, ok := errors.AsType[*keyring.MissingKeyError](err); ok {
		return missing
	}
	return fmt.Errorf("%w: %.200v", ErrDamaged, err)
}

// source remembers a read error.
type source struct {
	in  io.Reader
	err error
}

func (s *source) Read(b []byte) (int, error) {
	n, err := s.in.Read(b)
	if err != nil && err != io.EOF {
		s.err = err
	}
	return n, err
}
