package pitr

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/pitr/history"
	"github.com/raftkv/raftkv/cmd/internal/progress"
	"github.com/raftkv/raftkv/server/backup/archive"
	"github.com/raftkv/raftkv/server/backup/store"
)

// Verify reads every file of the selected cluster, of the histories that it has replaced and of their groups, and
// describes them on out. It returns the cluster's ID and the number of problems. Unless maxAge is 0, an older
// archive of the cluster is a problem.
func Verify(ctx context.Context, cfg *config.Restore, maxAge time.Duration, out io.Writer) (cluster string, problems int, err error) {
	catalog, err := findHistories(ctx, cfg)
	if err != nil {
		return "", 0, err
	}
	choice, err := catalog.Choose(ctx, archive.Target{})
	if err != nil {
		return "", 0, err
	}
	a := newAuditor(catalog, out, out, false)
	for _, h := range choice.Predecessors() {
		if h.Head.Oldest.Index == 0 && len(h.Files.Bases) == 0 { // it was replaced before it had a base
			continue
		}
		if err := a.verify(ctx, h, 0); err != nil {
			return "", 0, err
		}
	}
	err = a.verify(ctx, choice.History, maxAge)
	return choice.ID, a.problems, err
}

// verify reports on a history, and on those of its groups that it has not described yet.
func (a *auditor) verify(ctx context.Context, h *history.History, maxAge time.Duration) error {
	home, err := a.report(ctx, h.Files)
	if err != nil {
		return err
	}
	a.checkAge(home, maxAge)
	for _, o := range home.head.Groups {
		g := a.audits[o.ID]
		if g.end.Index == 0 {
			continue
		}
		if !g.printed {
			a.printFiles(g)
		}
		if o.To == 0 {
			a.checkAge(g, maxAge)
		}
	}
	return nil
}

// auditor verifies and describes archives.
type auditor struct {
	catalog  *history.Catalog
	out      io.Writer
	line     *progress.Line
	quick    bool              // go by the names alone
	audits   map[string]*audit // by ID
	problems int
}

// audit is the archive of one group, without its lost files.
type audit struct {
	*archive.Listing
	history *history.History
	printed bool
	group   string
	head    archive.Head // read before the listing; zero if there is none
	age     time.Duration
	end     archive.Point
	damaged []error
}

func newAuditor(catalog *history.Catalog, out, status io.Writer, quick bool) *auditor {
	return &auditor{catalog: catalog, out: out, line: progress.New(status), quick: quick, audits: make(map[string]*audit)}
}

// load verifies an archive, unless it has done so before.
func (a *auditor) load(ctx context.Context, s store.Store, id string) (*audit, error) {
	if d := a.audits[id]; d != nil {
		return d, nil
	}
	defer a.line.Clear()
	head, err := archive.ReadHead(ctx, s, id)
	if err != nil && !archive.IsLost(err) {
		return nil, err
	}
	names, err := s.List(ctx, id)
	if err != nil {
		return nil, err
	}
	d := &audit{Listing: archive.NewListing(s, id, names), head: head, age: time.Since(time.UnixMilli(head.Complete()))}
	if d.history, err = a.catalog.Get(ctx, id); err != nil {
		return nil, err
	}
	d.group, d.end = d.Group(ctx), d.End(ctx)
	if head.Base.Index != 0 && head.Expected(time.Now()) { // later files are still being joined up
		d.end = head.Last
		d.Exclude(func(f archive.File) bool { return f.Base && f.Last.Index > max(head.Last.Index, head.Base.Index) })
	}
	if !a.quick {
		d.damaged, err = d.VerifyAll(ctx, func(done, total int) { a.line.Set(fmt.Sprintf("Verifying file %d of %d.", done+1, total)) })
	}
	if later, err := archive.ReadHead(ctx, s, id); err == nil { // files may have been pruned meanwhile
		d.head.Oldest = later.Oldest
	}
	a.audits[id] = d
	return d, err
}

// report describes c and, for a home group, the periods that all groups cover.
func (a *auditor) report(ctx context.Context, c *archive.Listing) (*audit, error) {
	d, err := a.load(ctx, c.Store, c.Cluster)
	if err != nil {
		return nil, err
	}
	if a.printFiles(d); len(d.head.Groups) == 0 {
		return d, nil
	}
	covered := d.periods()
	for _, o := range d.head.Groups {
		g, err := a.load(ctx, c.Store, o.ID)
		if err != nil {
			return nil, err
		}
		own := g.periods()
		if len(own) == 0 {
			a.problem("group %s, ID %s, has owned slots, but has no usable archive here", o.Name, o.ID)
		}
		covered = subtract(covered, subtract([]period{{o.From, cmp.Or(o.To, math.MaxInt64)}}, own))
	}
	for _, g := range d.head.Gaps {
		if g.To.Index == 0 {
			a.problem("gap in another group from %s to %s", archive.FormatTime(g.From.Time), archive.FormatTime(g.To.Time))
		}
	}
	for i, p := range covered {
		if i > 0 {
			a.printf("with all groups: gap")
		}
		a.printf("with all groups: %s from %s to %s", a.claim("restorable"), archive.FormatTime(p.from), archive.FormatTime(p.to))
	}
	return d, nil
}

func (a *auditor) printFiles(d *audit) {
	word := "intact" // one group's files do not make a cluster restorable
	if d.group != "" {
		fmt.Fprintf(a.out, "Group %s, ID %s\n", client.Printable(d.group), d.Cluster)
	} else if fmt.Fprintf(a.out, "Cluster %s\n", d.Cluster); len(d.head.Groups) == 0 {
		word = "restorable"
	}
	d.printed = true
	for _, line := range d.history.Describe() {
		a.printf("%s", line)
	}
	for _, err := range d.damaged {
		a.problem("%v", err)
	}
	var last archive.Point
	gaps := d.Gaps(d.head.Oldest)
	for _, r := range d.Ranges() {
		if i := slices.IndexFunc(gaps, func(g archive.Gap) bool { return g.To == r.From }); i >= 0 {
			a.problem("gap from %s to %s", gaps[i].From, gaps[i].To)
		}
		a.printf("%s from %s to %s", a.claim(word), d.sinceBranch(r.From), d.sinceBranch(r.To))
		last = r.To
	}
	if d.end.Index > last.Index {
		a.problem("not restorable up to %s: a file is missing or damaged, or a base snapshot is still being written", d.end)
	}
	if d.head.Cluster == "" {
		a.problem("the head file is missing or damaged, so newer files may be missing too")
	} else if d.head.Due == 0 && d.group == "" {
		a.printf("an older release wrote the archive, so it does not say whether there are other groups, or whether it is up to date")
	}
}

func (a *auditor) checkAge(d *audit, maxAge time.Duration) {
	if maxAge > 0 && d.head.Due != 0 && d.age > maxAge {
		a.problem("not updated since %s; if the nodes are meant to be stopped, use --max-age 0", archive.FormatTime(d.head.Complete()))
	}
}

func (a *auditor) claim(word string) string {
	if a.quick {
		return "unverified"
	}
	return word
}

func (a *auditor) printf(format string, args ...any) {
	fmt.Fprintln(a.out, "  "+client.Printable(fmt.Sprintf(format, args...)))
}

func (a *auditor) problem(format string, args ...any) {
	a.problems++
	a.printf(format, args...)
}

// sinceBranch dates p no earlier than the start of d's history. Its first states have the time of the last entry that
// it has kept, but a restore to that time uses the previous history.
func (d *audit) sinceBranch(p archive.Point) archive.Point {
	p.Time = max(p.Time, d.history.Branch.Time)
	return p
}

// period is a span of time, in Unix milliseconds.
type period struct{ from, to int64 }

// periods returns the times that d can restore.
func (d *audit) periods() (all []period) {
	for _, r := range d.Ranges() {
		p := period{d.sinceBranch(r.From).Time, r.To.Time}
		if r.To.Index >= d.head.Last.Index {
			p.to = max(p.to, d.head.Complete())
		}
		all = append(all, p)
	}
	return all
}

// subtract returns the parts of periods that lie outside the holes. Both are sorted.
func subtract(periods, holes []period) (rest []period) {
	for _, p := range periods {
		for _, h := range holes {
			if end := min(h.from, p.to); p.from < end {
				rest = append(rest, period{p.from, end})
			}
			p.from = max(p.from, h.to)
		}
		if p.from < p.to {
			rest = append(rest, p)
		}
	}
	return rest
}
