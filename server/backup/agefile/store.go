package agefile

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/server/backup/store"
)

// NewStore returns a view of s that encrypts new files with the primary key, and decrypts the files
// that it opens. With nil keys it writes plaintext, and still recognizes encrypted files. All sizes
// are those of the stored files, so they can exceed the plaintext's.
func NewStore(s store.Store, keys *keyring.Keyring) store.Store { return &keyedStore{s, keys} }

type keyedStore struct {
	store.Store
	keys *keyring.Keyring
}

func (s *keyedStore) Create(ctx context.Context, name string, size int64) (store.File, error) {
	out, err := s.Store.Create(ctx, name, size)
	if err != nil {
		return nil, err
	}
	return Encrypt(out, s.keys)
}

func (s *keyedStore) Put(ctx context.Context, name string, content []byte) error {
	if s.keys == nil {
		return s.Store.Put(ctx, name, content)
	}
	encrypted := bytes.NewBuffer(make([]byte, 0, len(content)+len(content)>>10+4<<10))
	err := Write(encrypted, s.keys, func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	})
	if err != nil {
		return err
	}
	return s.Store.Put(ctx, name, encrypted.Bytes())
}

func (s *keyedStore) Open(ctx context.Context, name string) (io.ReadCloser, int64, error) {
	in, size, err := s.Store.Open(ctx, name)
	if err != nil {
		return nil, 0, err
	}
	plain, err := NewReader(in, s.keys)
	if err != nil {
		in.Close()
		return nil, 0, fmt.Errorf("%s: %w", s.Location(name), err)
	}
	return struct {
		io.Reader
		io.Closer
	}{plain, in}, size, nil
}

// CheckKey returns an error if s, which comes from NewStore, lacks the key of a file, or if the file
// cannot be read. See IsMissingKey.
func CheckKey(ctx context.Context, s store.Store, name string) error {
	in, _, err := s.Open(ctx, name)
	if err == nil {
		in.Close()
	}
	return err
}

// Write encrypts to out what write produces. With nil keys it passes out itself to write.
func Write(out io.Writer, keys *keyring.Keyring, write func(io.Writer) error) error {
	if keys == nil {
		return write(out)
	}
	w, err := keys.Encrypt(out)
	if err == nil {
		err = write(w)
	}
	if err != nil {
		return err
	}
	return w.Close()
}

// Encrypt returns a file that encrypts to out, or out itself if keys is nil. If it fails, it aborts out.
func Encrypt(out store.File, keys *keyring.Keyring) (store.File, error) {
	if keys == nil {
		return out, nil
	}
	w, err := keys.Encrypt(out)
	if err != nil {
		out.Abort()
		return nil, err
	}
	return encryptedFile{out, w}, nil
}

type encryptedFile struct {
	store.File
	plain io.WriteCloser
}

func (f encryptedFile) Write(b []byte) (int, error) { return f.plain.Write(b) }

func (f encryptedFile) Commit() error {
	if err := f.plain.Close(); err != nil {
		return err
	}
	return f.File.Commit()
}

// Header is what the start of a file says about its encryption. It is not authenticated.
type Header struct {
	Encrypted bool
	Key       keyring.ID // empty if the file is plaintext, or if another program encrypted it
	Prefix    []byte     // the first keyring.MagicSize bytes, or all of a shorter file
}

// ReadHeader reads the start of a file. It needs no key.
func ReadHeader(in io.Reader) (h Header, err error) {
	src := &source{in: in}
	h.Prefix = make([]byte, keyring.MagicSize)
	n, _ := io.ReadFull(src, h.Prefix) // a short file is not encrypted
	h.Prefix = h.Prefix[:n]
	if h.Encrypted = keyring.IsEncrypted(h.Prefix); h.Encrypted {
		if h.Key, err = keyring.KeyOf(io.MultiReader(bytes.NewReader(h.Prefix), src)); err != nil {
			err = fmt.Errorf("%w: %.200v", ErrDamaged, err)
		}
	}
	return h, cmp.Or(src.err, err)
}
