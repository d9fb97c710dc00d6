package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/fsm/rdb/indexes"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/fsm/search/schema"
)

// backupIndexes collects what a backup says about search indexes and spelling dictionaries.
type backupIndexes struct {
	commands []string // that create them
	copied   bool     // the file also has them in the format of Redis's search module
	losses   string   // a line for each index that differs in that format
}

func (b *backupIndexes) add(r *rdbfile.Record) {
	if r.What == rdbfile.RecordAux && string(r.Key) == rdbfile.AuxSearchCopied {
		b.copied, b.losses = true, string(r.Value)
	}
	list, _ := indexes.FromRecord(r) // a newer node's definition is still part of the backup
	for _, x := range list {
		b.commands = append(b.commands, schema.Quote(x.Commands)...)
	}
}

func (b *backupIndexes) report(out io.Writer, cfg *config.Backup) {
	switch {
	case len(b.commands) == 0:
	case b.copied:
		fmt.Fprintf(out, "The backup needs Redis's search module. For a server without it, add %s to --for.\n", rdbfile.NoIndexes)
		for loss := range strings.Lines(b.losses) {
			fmt.Fprintf(out, "Warning: %s.\n", strings.TrimSpace(loss))
		}
	case cfg.For == "":
		fmt.Fprintln(out, "Only RaftKV loads this backup's search indexes. For Redis, name a server with the search module, as in --for redis-8.")
	default:
		fmt.Fprintf(out, "Warning: only RaftKV loads this backup's search indexes. Create them with:\n%s\n", strings.Join(b.commands, "\n"))
	}
}
