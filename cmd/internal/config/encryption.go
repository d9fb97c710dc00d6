package config

import (
	"errors"
	"io"
	"io/fs"
	"os"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/server/textfile"
)

// Encryption holds the setting for encryption at rest.
type Encryption struct {
	EncryptionKeyFile string `group:"node" placeholder:"FILE" type:"plain" help:"File of keys for encryption at rest, made by raftkv keygen. The first key encrypts, and all decrypt."`
}

// maxKeyFile limits the size of a key file.
const maxKeyFile = 1 << 20

// LoadKeys reads the key file. It returns nil if there is none.
func (e Encryption) LoadKeys() (*keyring.Keyring, error) {
	if e.EncryptionKeyFile == "" {
		return nil, nil
	}
	keys, err := loadKeys(e.EncryptionKeyFile)
	if onPath, ok := errors.AsType[*fs.PathError](err); ok {
		err = onPath.Err
	}
	if err != nil {
		return nil, Usagef("--encryption-key-file: %q: %v", e.EncryptionKeyFile, err)
	}
	return keys, nil
}

func loadKeys(path string) (*keyring.Keyring, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxKeyFile+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxKeyFile {
		return nil, errors.New("the file is larger than 1 MiB")
	}
	return keyring.Parse(textfile.Decode(text))
}

// checkEncryptedLog rejects a log format that cannot be encrypted.
func (e Encryption) checkEncryptedLog(kind string) error {
	if e.EncryptionKeyFile != "" && kind == "bolt" {
		return Usagef("--encryption-key-file needs --log-store segments, because the bolt log cannot be encrypted; raftkv migrate converts an existing log")
	}
	return nil
}
