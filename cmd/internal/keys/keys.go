package keys

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cmd/internal/admin"
	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/terminal"
	"github.com/raftkv/raftkv/server/observe/encryption"
)

// ErrIncomplete means that the report was printed, but some nodes or files could not be checked.
var ErrIncomplete = errors.New("the report is incomplete")

// Flags is the command line of raftkv keys.
type Flags struct {
	config.Remote
	Use               string        `group:"other" xor:"action" placeholder:"ID" type:"plain" help:"Move this key to the top of the key file, where it encrypts. Every node must have loaded it."`
	Remove            string        `group:"other" xor:"action" placeholder:"ID" type:"plain" help:"Move this key from the key file to FILE.retired-ID. Nothing in the cluster or its backup destinations may need it."`
	EncryptionKeyFile string        `group:"other" placeholder:"FILE" type:"plain" help:"The key file that --use or --remove edits."`
	JSON              bool          `group:"other" xor:"action" name:"json" help:"Print the report as JSON."`
	Wait              time.Duration `group:"other" default:"10m" help:"How long to wait for the nodes to read their files."`
	Help              bool          `group:"other" short:"h" help:"Print this help."`
}

// Describe implements config.Declaration.
func (*Flags) Describe() (name, description string) {
	return "keys", "Lists what still needs each encryption key, and what is still plaintext, on all nodes of all groups and in their " +
		"--backup-to destinations. With --use or --remove, it takes the next step of a rotation if that is safe. See raftkv help encryption.\n\n" +
		"Exit status: 0 if everything was checked or the step was taken, 5 if a node or a destination could not be checked, " +
		"7 if the node does not answer, 1 for a refused step or another error, 2 for a usage error."
}

// Check implements config.Declaration.
func (f *Flags) Check() error {
	switch {
	case f.Wait <= 0:
		return config.Usagef("--wait must be positive, not %s", f.Wait)
	case (f.Use != "" || f.Remove != "") != (f.EncryptionKeyFile != ""):
		return config.Usagef("--use and --remove need --encryption-key-file, which has no other use here")
	}
	return nil
}

// Run prints the report, or takes a step of a rotation.
func (f *Flags) Run(ctx context.Context, s *admin.Session, out *terminal.Output) error {
	if id := keyring.ID(cmp.Or(f.Use, f.Remove)); id != "" {
		return f.edit(ctx, s, out, id)
	}
	r, err := f.fetch(ctx, s, out)
	switch {
	case err != nil:
		return err
	case f.JSON:
		err = out.PrintValue(r)
	default:
		err = out.Print(render(r, out.Width())...)
	}
	if err == nil && len(r.Unknown) > 0 {
		return ErrIncomplete
	}
	return err
}

// fetch polls until all nodes have finished their scans, or until f.Wait is over.
func (f *Flags) fetch(ctx context.Context, s *admin.Session, out *terminal.Output) (*encryption.Report, error) {
	status := func(l terminal.Line) {
		if !f.JSON {
			_ = out.SetStatus(l) // printing the result reports a broken output
		}
	}
	defer status(nil)
	for began := time.Now(); ; {
		maxAge := strconv.FormatInt(time.Since(began).Milliseconds(), 10)
		reply, err := s.Do(ctx, encryption.Timeout+admin.QueryTimeout, "RAFT.INSPECT", "ENCRYPTION", maxAge)
		r := new(encryption.Report)
		switch {
		case admin.IsUnknownCommand(err), client.Code(err) == "ERR" && strings.Contains(err.Error(), "unknown subcommand"):
			return nil, errors.New("this node does not support encryption: start all nodes with the new binary first")
		case err != nil:
			return nil, err
		case json.Unmarshal(reply.Str, r) != nil || r.Plaintext.Status == "":
			return nil, errors.New("invalid reply to RAFT.INSPECT ENCRYPTION")
		case !r.Scanning || time.Since(began) >= f.Wait:
			return r, nil
		}
		if status(terminal.Plain.Text("The nodes are reading their files.")); !sleep.For(ctx, admin.PollInterval) {
			return nil, ctx.Err()
		}
	}
}

func (f *Flags) edit(ctx context.Context, s *admin.Session, out *terminal.Output, id keyring.ID) error {
	file, err := readKeyFile(f.EncryptionKeyFile)
	if err != nil {
		return err
	}
	if !file.keys.Has(id) { // id is not quoted, because it could be a secret that was pasted by mistake
		return fmt.Errorf("%s has no key with that ID; it has %v", f.EncryptionKeyFile, file.keys.IDs())
	}
	r, err := f.fetch(ctx, s, out)
	if err != nil {
		return err
	}
	step := file.use
	if f.Remove != "" {
		step = file.remove
	}
	done, err := step(id, r)
	if err != nil {
		return err
	}
	return out.Print(terminal.Plain.Text(done), terminal.Plain.Text("Next: give the file to every node, and restart them one at a time."))
}

// checkComplete rejects a file that lacks a key that the nodes hold and need. Giving it to the nodes
// could overwrite the last copy of that key.
func (f *keyFile) checkComplete(r *encryption.Report) error {
	for _, k := range r.Keys {
		if len(k.Holders) > 0 && k.Status != encryption.Unused && !f.keys.Has(k.ID) {
			return fmt.Errorf("%s lacks key %s, which is loaded on %s and may be needed: edit a copy of the nodes' current file", f.path, k.ID, strings.Join(k.Holders, ", "))
		}
	}
	return nil
}

// use makes a key the first, unless a node could not read what the others then write.
func (f *keyFile) use(id keyring.ID, r *encryption.Report) (done string, err error) {
	if len(r.Unknown) > 0 {
		return "", fmt.Errorf("cannot confirm that every node has key %s: %s", id, strings.Join(r.Unknown, "; "))
	}
	holders := r.Find(id).Holders
	if lacking := slices.DeleteFunc(slices.Clone(r.Nodes), func(n string) bool { return slices.Contains(holders, n) }); len(lacking) > 0 {
		return "", fmt.Errorf("key %s is not loaded on %s: give the file to every node, and restart them first", id, strings.Join(lacking, ", "))
	}
	if err := f.checkComplete(r); err != nil {
		return "", err
	}
	key, rest := f.cut(id)
	return fmt.Sprintf("Key %s is now the first in %s. After the restarts, raftkv keys shows when the other keys can be removed.", id, f.path), f.replace(key + rest)
}

// remove retires a key that nothing needs. It keeps a copy, because the cluster cannot know of all backups.
func (f *keyFile) remove(id keyring.ID, r *encryption.Report) (done string, err error) {
	switch k := r.Find(id); {
	case k.Status == encryption.Unknown:
		return "", fmt.Errorf("key %s may still be needed: %s", id, strings.Join(r.Unknown, "; "))
	case k.Status != encryption.Unused:
		return "", fmt.Errorf("key %s is still needed: %s", id, strings.Join(details(k), "; "))
	case f.keys.Primary() == id:
		return "", fmt.Errorf("key %s is the first in %s, so a node that starts would encrypt with it: choose another with --use first", id, f.path)
	case r.Find(f.keys.Primary()).Status != encryption.Active:
		return "", fmt.Errorf("no node encrypts with the first key in %s: finish the restarts, or check that --node is in that file's cluster", f.path)
	}
	if err := f.checkComplete(r); err != nil {
		return "", err
	}
	key, rest := f.cut(id)
	copied := f.path + ".retired-" + string(id)
	if err = create(copied, []byte(key), nil); errors.Is(err, fs.ErrExist) { // from an interrupted run
		if old, readErr := readKeyFile(copied); readErr == nil && old.keys.Has(id) {
			err = nil
		}
	}
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("Moved key %s to %s. Keep that file for as long as you keep older backups elsewhere.", id, copied), f.replace(rest)
}
