package keys

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cmd/internal/config"
)

// serviceGroup is the group of the Debian package's node, and of its directory in /etc.
const serviceGroup = "raftkv"

// KeygenFlags is the command line of raftkv keygen.
type KeygenFlags struct {
	File string `arg:"" type:"plain" help:"The key file to create."`
	Add  bool   `group:"other" help:"Start a rotation: add the key to the end of an existing file, where it only decrypts."`
	Help bool   `group:"other" short:"h" help:"Print this help."`
}

// Describe implements config.Declaration.
func (*KeygenFlags) Describe() (name, description string) {
	return "keygen", "Generates a key for --encryption-key-file, which is an age identity. It never overwrites a key. See raftkv help encryption."
}

// Check implements config.Declaration.
func (f *KeygenFlags) Check() error {
	if f.File == "" || f.File == "-" {
		return config.Usagef("specify a file: a key is never printed")
	}
	return nil
}

// Run writes the key, and prints its ID and the next steps.
func (f *KeygenFlags) Run(out io.Writer) error {
	text, id, err := keyring.Generate()
	if err != nil {
		return err
	}
	if f.Add {
		return f.add(out, string(text), id)
	}
	if err := create(f.File, text, nil); errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s exists, and is never overwritten: to rotate its key, add --add", f.File)
	} else if err != nil {
		return err
	}
	if os.Geteuid() == 0 {
		if err := shareWithGroup(f.File, serviceGroup); err != nil {
			return fmt.Errorf("%s was written, but the group %s cannot read it: %w", f.File, serviceGroup, err)
		}
	}
	_, err = fmt.Fprintf(out, "Wrote key %s to %s. Keep a copy in a safe place: without it, the data and the backups are lost.\n"+
		"Next: give the file to every node, and restart them one at a time with --encryption-key-file %[2]s.\n", id, f.File)
	return err
}

func (f *KeygenFlags) add(out io.Writer, text string, id keyring.ID) error {
	file, err := readKeyFile(f.File)
	if err != nil {
		return err
	}
	if _, err := keyring.Parse([]byte(file.text + text)); err != nil {
		return fmt.Errorf("cannot add a key to %s: %w", f.File, err)
	}
	if err := file.replace(file.text + text); err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, "Added key %s to %s. Key %s still encrypts. Update your safe copy of the file.\n"+
		"Next: give the file to every node, restart them one at a time, and run raftkv keys --use %[1]s --encryption-key-file %[2]s.\n", id, f.File, file.keys.Primary())
	return err
}
