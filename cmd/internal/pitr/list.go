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
	"github.com/raftkv/raftkv/server/backup/archive"
)

// List prints the restorable ranges and the destructive commands of each cluster that cfg selects.
// It finds gaps from the names of the files, and does not verify their content.
func List(ctx context.Context, cfg *config.Restore, out io.Writer) error {
	catalogs, err := find(ctx, cfg)
	hint := "--until INDEX restores the state just before the command."
	if slices.ContainsFunc(catalogs, func(c *archive.Catalog) bool { return c.Group(ctx) != "" }) {
		hint = "--until TIME restores the state before the command. If several groups ran it, use the earliest time."
	}
	for i, c := range catalogs {
		if i > 0 {
			fmt.Fprintln(out)
		}
		err = cmp.Or(err, listCluster(ctx, c, out, hint))
	}
	return err
}

func listCluster(ctx context.Context, c *archive.Catalog, out io.Writer, hint string) error {
	if name := c.Group(ctx); name != "" {
		fmt.Fprintf(out, "Group %s, ID %s\n", client.Printable(name), c.Cluster)
	} else {
		fmt.Fprintf(out, "Cluster %s\n", c.Cluster)
	}
	var last archive.Point
	for i, r := range c.Ranges() {
		if i > 0 {
			fmt.Fprintln(out, "  gap")
		}
		fmt.Fprintf(out, "  restorable from %s to %s\n", r.From, r.To)
		last = r.To
	}
	if end := c.End(ctx); end.Index > last.Index {
		fmt.Fprintf(out, "  not restorable up to %s: a file is missing, or a base snapshot is still being written\n", end)
	}
	marks, err := c.Marks(ctx)
	if len(marks) == 0 {
		if err == nil {
			fmt.Fprintln(out, "\nNo FLUSHALL, FLUSHDB or SWAPDB.")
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
