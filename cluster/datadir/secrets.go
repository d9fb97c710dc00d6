package datadir

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/secret"
)

// Secrets returns the node's cluster secrets. For an identity that was read from a file, call OpenSecrets first.
func (id Identity) Secrets() secret.Set { return id.secrets }

// WithSecrets returns id with other cluster secrets, which it stores encrypted unless keys is nil.
func (id Identity) WithSecrets(s secret.Set, keys *keyring.Keyring) (Identity, error) {
	if id.secrets, id.StoredSecrets = s, nil; len(s.Secrets) == 0 {
		return id, nil
	}
	text, err := json.Marshal(s)
	if err == nil {
		id.StoredSecrets, err = keys.Seal(text)
	}
	return id, err
}

// OpenSecrets returns id with its stored secrets decoded. keys may be nil unless they are encrypted.
func (id Identity) OpenSecrets(keys *keyring.Keyring) (Identity, error) {
	if id.StoredSecrets == nil {
		return id, nil
	}
	var s secret.Set
	text, err := keys.Open(id.StoredSecrets)
	if err == nil {
		err = json.Unmarshal(text, &s)
	}
	if err != nil {
		return id, fmt.Errorf("cannot read the cluster secret in %s: %w", IdentityFile, err)
	}
	id.secrets = s
	return id, nil
}

// OpenSecrets decodes the secrets of the directory's identity. It stores them again if they are not encrypted with the
// primary key of keys.
func (d *Dir) OpenSecrets(keys *keyring.Keyring) error {
	id, err := d.Identity().OpenSecrets(keys)
	if err != nil {
		return fmt.Errorf("data dir %s: %w", d.path, err)
	}
	d.SetUnsaved(id)
	if key, _ := keyring.KeyOf(bytes.NewReader(id.StoredSecrets)); id.StoredSecrets == nil || key == keys.Primary() {
		return nil
	}
	if id, err = id.WithSecrets(id.secrets, keys); err == nil {
		err = d.Save(id)
	}
	if err != nil {
		return fmt.Errorf("data dir %s: cannot encrypt the cluster secret with the first key: %w", d.path, err)
	}
	return nil
}
