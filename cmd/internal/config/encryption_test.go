package config

import (
	"errors"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/support/keys"
)

func TestEmptyKeyVariableIsRefused(t *testing.T) {
	const name = "RAFTKV_ENCRYPTION_KEY_FILE"
	t.Setenv(name, "")
	args, environ := strings.Fields, []string{name + "="}
	errOf := func(_ any, _ bool, err error) error { return err }
	for command, err := range map[string]error{
		"node":         errOf(parseArgs(args("--node-id n"), environ, nil)),
		"redis-server": errOf(parseArgs(args("redis-server --dir "+t.TempDir()), environ, nil)),
		"recover":      errOf(ParseRecover(args("--data-dir d"), environ, nil)),
		"run-local":    errOf(ParseLocal(nil, nil)),
		"backup":       errOf(ParseBackup(args("f"), nil)),
		"restore":      errOf(ParseRestore(args("f --node-id n"), nil)),
		"migrate":      errOf(ParseMigrate(args("--data-dir d --log-store segments"), nil)),
	} {
		if !errors.Is(err, ErrUsage) || !strings.Contains(err.Error(), name+" in the environment is empty") {
			t.Errorf("%s: got %v", command, err)
		}
	}
	err := errors.Join(
		errOf(parseArgs(args("--node-id n --encryption-key-file k"), environ, nil)),
		errOf(ParseBackup(args("f --encryption-key-file k"), nil)),
		errOf(ParseBackup(args("f --plaintext"), nil)))
	if err != nil {
		t.Errorf("with a flag: %v", err)
	}
}

func TestKeyInPlaceOfItsFileIsNotQuoted(t *testing.T) {
	_, err := Encryption{EncryptionKeyFile: string(keys.New(t))}.LoadKeys()
	if !errors.Is(err, ErrUsage) || strings.Contains(err.Error(), "AGE-SECRET") {
		t.Errorf("got %v", err)
	}
}

func TestBackupNeverReplacesKeyFile(t *testing.T) {
	key := keys.File(t, keys.New(t))
	t.Setenv("RAFTKV_ENCRYPTION_KEY_FILE", key)
	for _, args := range [][]string{{key}, {key, "--encryption-key-file", key}} {
		if _, _, err := ParseBackup(args, nil); !errors.Is(err, ErrUsage) || !strings.Contains(err.Error(), "is the key file") {
			t.Errorf("%q: got %v", args, err)
		}
	}
}
