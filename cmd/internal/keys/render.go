package keys

import (
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/raftkv/raftkv/cmd/internal/terminal"
	"github.com/raftkv/raftkv/server/observe/encryption"
)

var (
	keyVerdicts = map[encryption.Status]string{
		encryption.Active: "in use", encryption.Needed: "still needed", encryption.Unknown: "unknown, so keep it", encryption.Unused: "not needed, and can be removed",
	}
	plaintextVerdicts = map[encryption.Status]string{
		encryption.Active: "in use", encryption.Needed: "remains", encryption.Unknown: "unknown", encryption.Unused: "none",
	}
	// remedies applies to a key that no node uses for new files. For each kind of file, it tells the operator how to
	// get rid of the old files that still need the key.
	remedies = map[encryption.Kind]string{
		encryption.Data:    "The nodes are rewriting their data.",
		encryption.Other:   "Delete the other files when you no longer need them. SAVE rewrites dump.rdb.",
		encryption.Backups: "Backups and the archive expire by --backup-keep and --backup-keep-for. Delete those of former clusters, and your own files, yourself.",
	}
)

func render(r *encryption.Report, columns int) (lines []terminal.Line) {
	item := func(text string) {
		lines = append(lines, terminal.Wrap(terminal.Space(2), terminal.Plain.Text(text), columns)...)
	}
	section := func(title, verdict string, k encryption.Key) {
		lines = append(lines, terminal.Join(terminal.Bold.Text(title+": "), terminal.Plain.Text(verdict)))
		for _, text := range details(k) {
			item(text)
		}
		advised := map[encryption.Kind]bool{}
		for _, u := range k.Uses {
			if k.Status == encryption.Needed && !advised[u.Kind] {
				advised[u.Kind] = true
				item(remedies[u.Kind])
			}
		}
	}
	for _, k := range r.Keys {
		section("Key "+string(k.ID), keyVerdicts[k.Status], k)
		if len(k.Holders) == 0 {
			item("no node that answered has this key")
		} else if len(k.Holders) > len(k.Writers) {
			item("loaded on " + strings.Join(k.Holders, ", "))
		}
	}
	section("Plaintext", plaintextVerdicts[r.Plaintext.Status], r.Plaintext)
	if len(r.Unknown) > 0 {
		lines = append(lines, terminal.Yellow.Strong().Text("Not checked:"))
	}
	for _, reason := range r.Unknown {
		item(reason)
	}
	return lines
}

// details describes what needs a key.
func details(k encryption.Key) (texts []string) {
	if len(k.Writers) > 0 {
		texts = append(texts, "new files on "+strings.Join(k.Writers, ", "))
	}
	for _, u := range k.Uses {
		files := humanize.Comma(int64(u.Files)) + " files"
		if u.Files == 1 {
			files = "1 file"
		}
		text := fmt.Sprintf("%s: %s in %s on %s", u.Kind, files, u.Place, strings.Join(u.Nodes, ", "))
		if u.Kind == encryption.Other && u.Files == 1 {
			text = fmt.Sprintf("%s: %s on %s", u.Kind, u.Place, strings.Join(u.Nodes, ", "))
		}
		if !u.Newest.IsZero() {
			text += ", the newest from " + u.Newest.UTC().Format(time.RFC3339)
		}
		texts = append(texts, text)
	}
	return texts
}
