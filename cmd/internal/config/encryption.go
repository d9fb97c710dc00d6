package config

import (
	"cmp"
	"os"
	"strings"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/server/textfile"
)

// Encryption holds the setting for encryption at rest.
type Encryption struct {
	EncryptionKeyFile string `group:"node" placeholder:"FILE" type:"plain" help:"File of keys for encryption at rest, made by raftkv keygen. The first key encrypts, and all decrypt."`
}

// LoadKeys reads the key file. It returns nil if there is none.
func (e Encryption) LoadKeys() (keys *keyring.Keyring, err error) {
	if e.EncryptionKeyFile == "" {
		return nil, nil
	}
	text, err := textfile.Read(e.EncryptionKeyFile)
	if err == nil {
		keys, err = keyring.Parse(text)
	}
	if err != nil {
		return nil, Usagef("--encryption-key-file: %q: %v", e.EncryptionKeyFile, err)
	}
	return keys, nil
}

// inheritKeyFile defaults a subcommand's key file to the node's variable, so that the subcommand works in
// the node's container.
func (e *Encryption) inheritKeyFile() {
	e.EncryptionKeyFile = cmp.Or(e.EncryptionKeyFile, strings.TrimSpace(os.Getenv(envName("encryption-key-file"))))
}

// checkEncryptedLog rejects a log format that cannot be encrypted.
func (e Encryption) checkEncryptedLog(kind string) error {
	if e.EncryptionKeyFile != "" && kind == "bolt" {
		return Usagef("--encryption-key-file needs --log-store segments, because the bolt log cannot be encrypted; raftkv migrate converts an existing log")
	}
	return nil
}
