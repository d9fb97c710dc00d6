package importer

import (
	"io"
	"os"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/server/backup/agefile"
)

// spool copies in to a temporary file without a name, and returns its content and a function that
// releases it. The file is encrypted with a key that exists only in memory.
func spool(in io.Reader) (_ io.ReadSeeker, done func(), err error) {
	keys, err := keyring.Ephemeral()
	if err != nil {
		return nil, nil, err
	}
	file, err := os.CreateTemp("", "raftkv-")
	if err != nil {
		return nil, nil, err
	}
	defer func() {
		if err != nil {
			file.Close()
		}
	}()
	if err := os.Remove(file.Name()); err != nil {
		return nil, nil, err
	}
	err = agefile.Write(file, keys, func(w io.Writer) error {
		_, err := io.Copy(w, in)
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return nil, nil, err
	}
	plain, err := agefile.NewReader(file, keys)
	return plain, func() { file.Close() }, err
}
