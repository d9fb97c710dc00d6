package keyring

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"

	"filippo.io/age"
)

// magic is the first line of an age file.
const magic = "age-encryption.org/v1\n"

// MagicSize is the number of bytes that IsEncrypted needs.
const MagicSize = len(magic)

// idStanza is the type of a header stanza whose argument is the key's ID. age's own stanzas do not
// identify their key, and age ignores those that it does not know.
const idStanza = "raftkv-key"

// MissingKeyError reports data that no key of the keyring decrypts.
type MissingKeyError struct {
	ID ID // empty if the data does not name its key, as when the age tool wrote it
}

func (e *MissingKeyError) Error() string {
	if e.ID == "" {
		return "encrypted with a key that was not given"
	}
	return fmt.Sprintf("encrypted with key %s, which was not given", e.ID)
}

// IsEncrypted reports whether prefix is the start of an age file.
func IsEncrypted(prefix []byte) bool { return bytes.HasPrefix(prefix, []byte(magic)) }

// KeyOf returns the ID that the header of a stream or of a wrapped data key names, or "" if it names
// none. The result is not authenticated.
func KeyOf(r io.Reader) (ID, error) {
	_, err := (*Keyring)(nil).Decrypt(r)
	if missing, ok := errors.AsType[*MissingKeyError](err); ok {
		return missing.ID, nil
	}
	return "", err
}

// Encrypt returns a writer that encrypts to w with the primary key. Close writes the last chunk and
// does not close w.
func (k *Keyring) Encrypt(w io.Writer) (io.WriteCloser, error) {
	return age.Encrypt(w, namedRecipient(k.keys[0]))
}

// Decrypt returns the plaintext of an age stream, or a *MissingKeyError. Reading fails where the
// stream was altered or truncated.
func (k *Keyring) Decrypt(r io.Reader) (io.Reader, error) {
	return age.Decrypt(r, anyIdentity(k.all()))
}

// Seal is Encrypt for a text in memory. A nil Keyring returns the text itself.
func (k *Keyring) Seal(text []byte) ([]byte, error) {
	if k == nil {
		return text, nil
	}
	var out bytes.Buffer
	w, err := k.Encrypt(&out)
	if err != nil {
		return nil, err
	}
	_, err = w.Write(text)
	err = errors.Join(err, w.Close())
	return out.Bytes(), err
}

// Open reverses Seal. It returns a text that is not encrypted as it is.
func (k *Keyring) Open(text []byte) ([]byte, error) {
	if !IsEncrypted(text) {
		return text, nil
	}
	r, err := k.Decrypt(bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}

// DecryptAt is Decrypt for random access. It also returns the authenticated size of the plaintext.
func (k *Keyring) DecryptAt(r io.ReaderAt, size int64) (io.ReaderAt, int64, error) {
	return age.DecryptReaderAt(r, size, anyIdentity(k.all()))
}

// namedRecipient adds the key's ID to the header.
type namedRecipient key

func (r namedRecipient) Wrap(fileKey []byte) ([]*age.Stanza, error) {
	stanzas, err := r.recipient.Wrap(fileKey)
	return append(stanzas, &age.Stanza{Type: idStanza, Args: []string{string(r.id)}}), err
}

// anyIdentity decrypts with the key that the header names, or else with the first that fits. A damaged
// name thus fails the header's MAC, and does not pass for a missing key.
type anyIdentity []key

func (keys anyIdentity) Unwrap(stanzas []*age.Stanza) ([]byte, error) {
	id := namedID(stanzas)
	if i := slices.IndexFunc(keys, func(k key) bool { return k.id == id }); i >= 0 {
		fileKey, err := keys[i].identity.Unwrap(stanzas)
		if errors.Is(err, age.ErrIncorrectIdentity) {
			return nil, fmt.Errorf("the header is damaged: it names key %s, which does not decrypt it", id)
		}
		return fileKey, err
	}
	for _, key := range keys {
		if fileKey, err := key.identity.Unwrap(stanzas); !errors.Is(err, age.ErrIncorrectIdentity) {
			return fileKey, err
		}
	}
	return nil, &MissingKeyError{ID: id}
}

// namedID returns the ID in a header. It is validated because it appears in messages.
func namedID(stanzas []*age.Stanza) ID {
	for _, s := range stanzas {
		if s.Type != idStanza || len(s.Args) != 1 {
			continue
		}
		if raw, err := hex.DecodeString(s.Args[0]); err == nil && len(raw) == idBytes {
			return ID(s.Args[0])
		}
	}
	return ""
}
