package diagnosis

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftkv/raftkv/fsm/shard"
)

// ArchiveCheck is what the node that writes an archive has found by verifying it. It is zero on other nodes.
type ArchiveCheck struct {
	// Broken is set from the loss of a needed file until a new base is verified.
	Broken bool `json:"broken,omitempty"`
	// Gaps holds the start and end of the periods that cannot be restored, oldest first.
	Gaps [][2]time.Time `json:"gaps,omitempty"`
	// Absent names the groups whose latest state is not in the archive.
	Absent []string `json:"absent_groups,omitempty"`
	// Upkeep is why the archive cannot be verified or pruned.
	Upkeep string `json:"upkeep_error,omitempty"`
}

// checkArchive reports what cannot be restored. A past gap has no remedy, so it is only a notice.
func (r *Report) checkArchive() {
	named := slices.Clone(r.HomeArchive.Absent)
	for _, m := range r.reporting() {
		if a := m.Node.Archive; a != nil {
			r.addArchiveFindings(a.ArchiveCheck, Finding{Nodes: []string{m.ID}})
			named = append(named, a.Absent...)
		}
	}
	r.addArchiveFindings(r.HomeArchive, Finding{Group: shard.Home})
	for _, name := range r.unarchivedGroups() {
		if !slices.Contains(named, name) {
			r.addArchiveFindings(ArchiveCheck{Absent: []string{name}}, Finding{Group: name})
		}
	}
}

// unarchivedGroups returns the groups that a restore needs and that do not archive, if any group does.
func (r *Report) unarchivedGroups() (names []string) {
	archives := false
	for _, g := range r.Groups {
		if g.Name == r.Group {
			g.Health = r.GroupHealth()
		}
		archives = archives || g.Health.ArchiveOn
		if g.Health.ArchiveOff && (g.Slots > 0 || g.Name == shard.Home) {
			names = append(names, g.Name)
		}
	}
	if !archives {
		return nil
	}
	return names
}

func (r *Report) addArchiveFindings(a ArchiveCheck, f Finding) {
	add := func(code Code, severity Severity, cause, next string) {
		f.Code, f.Severity, f.Cause, f.Next = code, severity, cause, next
		r.add(f)
	}
	if a.Broken {
		add(Archiving, Warning, "The archive has lost a file or missed changes, so the latest state cannot be restored.",
			"A new base snapshot is being written. If this lasts, check the destination of --backup-to.")
	}
	if len(a.Absent) > 0 {
		add(Archiving, Warning, fmt.Sprintf("The archive lacks the latest changes of group %s, so the cluster's latest state cannot be restored.", list(a.Absent)),
			"Start the nodes of all groups with the same --backup-to, on storage that they share.")
	}
	if a.Upkeep != "" {
		add(Backups, Warning, "The archiving node "+a.Upkeep+".", "Check that the credentials of --backup-to may list, read and delete files.")
	}
	var periods []string
	for _, g := range a.Gaps {
		periods = append(periods, "from "+g[0].UTC().Format(time.RFC3339Nano)+" to "+g[1].UTC().Format(time.RFC3339Nano))
	}
	if len(periods) > 0 {
		add(ArchiveGap, Notice, "The archive cannot restore the time "+list(periods)+".",
			"The log has the cause, and raftkv restore --list shows what can be restored. This clears after --backup-keep-for.")
	}
}
