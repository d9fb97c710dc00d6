package pitr

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/pitr/history"
	"github.com/raftkv/raftkv/server/backup/archive"
)

// List prints the branch points, the restorable ranges and the destructive commands of each history that cfg selects,
// oldest first. Unless cfg.Quick is set, it reads every file.
func List(ctx context.Context, cfg *config.Restore, out, warnings io.Writer) error {
	catalog, err := findHistories(ctx, cfg)
	if err != nil {
		return err
	}
	hint := "--until INDEX restores the state just before the command."
	if slices.ContainsFunc(catalog.Listed, func(h *history.History) bool { return h.Group != "" }) {
		hint = "--until TIME restores the state before the command. If several groups ran it, use the earliest time."
	}
	a := newAuditor(catalog, out, warnings, cfg.Quick)
	for i, h := range catalog.Listed {
		if i > 0 {
			fmt.Fprintln(out)
		}
		found, auditErr := a.report(ctx, h.Files)
		if auditErr != nil {
			return auditErr
		}
		if h.IsCurrent() {
			fmt.Fprintln(out, "  current")
		}
		err = cmp.Or(err, listMarks(ctx, found.Listing, out, hint))
	}
	return err
}

func listMarks(ctx context.Context, c *archive.Listing, out io.Writer, hint string) error {
	marks, err := c.Marks(ctx)
	if len(marks) == 0 {
		if err == nil {
			fmt.Fprintln(out, "\nNo FLUSHALL, FLUSHDB or SWAPDB, and no other destructive command.")
		}
		return err
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\nINDEX\tTIME\tCOMMAND")
	for _, m := range marks {
		fmt.Fprintf(table, "%d\t%s\t%s\n", m.Index, archive.FormatTime(m.Time), client.Printable(m.Text))
	}
	fmt.Fprintln(table, "\n"+hint)
	return cmp.Or(err, table.Flush())
}
