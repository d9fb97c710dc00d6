// Package keyring holds the operator's encryption keys, which are age identities. It encrypts
// streams in age's format, and wraps AES-GCM data keys for files that are written record by record.
// It does not know what is encrypted or where it is stored.
package keyring

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"filippo.io/age"
)

// maxKeys limits the keys in a file. A rotation needs two, and old backups may need a few more.
const maxKeys = 1000

// ID is a key's fingerprint. It is not secret.
type ID string

// idBytes is the length of an ID before it is encoded in hexadecimal.
const idBytes = 8

// Keyring is an immutable list of keys. The first encrypts, and all decrypt. A nil Keyring holds no
// keys, and must not be asked to encrypt.
type Keyring struct {
	keys []key
}

type key struct {
	id        ID
	identity  age.Identity
	recipient age.Recipient
}

// Generate returns the content of a key file with one new key, and that key's ID.
func Generate() (text []byte, id ID, err error) {
	//lint:ignore SA1019 age before 1.3, as in Debian, cannot decrypt a backup with a post-quantum key
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		return nil, "", fmt.Errorf("generate a key: %w", err)
	}
	id = fingerprint(identity.Recipient())
	return fmt.Appendf(nil, "# key %s\n%s\n", id, identity), id, nil
}

// Ephemeral returns a keyring whose only key is never stored, for files that no later process reads.
func Ephemeral() (*Keyring, error) {
	text, _, err := Generate()
	if err != nil {
		return nil, err
	}
	return Parse(text)
}

// Parse reads the content of a key file: one age identity per line, blank lines and # comments. Its
// errors never quote the text.
func Parse(text []byte) (*Keyring, error) {
	k := new(Keyring)
	for i, line := range strings.Split(string(text), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		parsed, err := parseKey(line)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
		if k.Has(parsed.id) {
			continue
		}
		if len(k.keys) == maxKeys {
			return nil, fmt.Errorf("more than %d keys", maxKeys)
		}
		k.keys = append(k.keys, parsed)
	}
	if len(k.keys) == 0 {
		return nil, errors.New("the file holds no key; raftkv keygen makes one")
	}
	return k, nil
}

func parseKey(line string) (key, error) {
	switch {
	case strings.HasPrefix(line, "AGE-SECRET-KEY-1"):
		if identity, err := age.ParseX25519Identity(line); err == nil {
			return key{fingerprint(identity.Recipient()), identity, identity.Recipient()}, nil
		}
	case strings.HasPrefix(line, "AGE-SECRET-KEY-PQ-1"):
		if identity, err := age.ParseHybridIdentity(line); err == nil {
			return key{fingerprint(identity.Recipient()), identity, identity.Recipient()}, nil
		}
	case strings.HasPrefix(line, "age1"):
		return key{}, errors.New("this is a public key, but the secret key (AGE-SECRET-KEY-1...) is needed")
	case IsEncrypted([]byte(line + "\n")), strings.HasPrefix(line, "-----BEGIN AGE ENCRYPTED FILE"):
		return key{}, errors.New("the key file is itself encrypted; decrypt it with age -d")
	default:
		return key{}, errors.New("not an age secret key (AGE-SECRET-KEY-1...); raftkv keygen makes one")
	}
	return key{}, errors.New("the key is incomplete or mistyped")
}

func fingerprint(recipient fmt.Stringer) ID {
	sum := sha256.Sum256([]byte(recipient.String()))
	return ID(hex.EncodeToString(sum[:idBytes]))
}

// Primary returns the ID of the key that encrypts, or "" for a nil Keyring.
func (k *Keyring) Primary() ID {
	if k == nil {
		return ""
	}
	return k.keys[0].id
}

// IDs returns the IDs of all keys, the primary first.
func (k *Keyring) IDs() []ID {
	var ids []ID
	for _, key := range k.all() {
		ids = append(ids, key.id)
	}
	return ids
}

// Has reports whether the keyring holds the key.
func (k *Keyring) Has(id ID) bool {
	return slices.ContainsFunc(k.all(), func(key key) bool { return key.id == id })
}

// String lists the IDs, so that formatting a Keyring reveals no secret.
func (k *Keyring) String() string { return fmt.Sprint(k.IDs()) }

func (k *Keyring) all() []key {
	if k == nil {
		return nil
	}
	return k.keys
}
