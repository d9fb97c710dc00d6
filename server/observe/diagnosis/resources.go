package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/raftkv/raftkv/cluster/api"
)

// Thresholds of the findings. The manual's runbook repeats them.
const (
	minSyncs       = 3 // fewer samples say little about a disk
	nearlyFull     = 0.9
	certNotice     = 30 * 24 * time.Hour
	certWarning    = 7 * 24 * time.Hour
	maxArchiveLag  = 30 // seconds
	hotKeyShare    = 0.25
	hotKeyMinRate  = 500 // accesses per second
	overdueBackups = 2   // periods without a backup
)

// checkResources reports what one node is running out of.
func checkResources(n *Node, now time.Time, add func(code Code, severity Severity, cause, next string)) {
	free := fmt.Sprintf(" has %s of %s free on its disk", bytes(n.Disk.Free), bytes(n.Disk.Total))
	switch {
	case n.Disk.Low && n.Disk.Exhausted && n.Disk.Reserve > 0 && n.Disk.Free >= n.Disk.Reserve:
		add(DiskFull, Warning, free+", but a write of its log or of the leader's snapshot found no space",
			"Free space or grow the volume, and check its inodes and quota.")
	case n.Disk.Low:
		add(DiskFull, Warning, free+", and lacks its reserve of space or inodes", "Free space or grow the volume.")
	case n.Disk.Total > 0 && float64(n.Disk.Total-n.Disk.Free) > nearlyFull*float64(n.Disk.Total):
		add(DiskFull, Notice, free, "Free space or grow the volume.")
	}
	if c := n.Clients; c.Max > 0 && float64(c.Connected) >= nearlyFull*float64(c.Max) {
		add(MaxClients, Warning, fmt.Sprintf(" has %d clients, and maxclients is %d", c.Connected, c.Max),
			"Look for a connection leak with CLIENT LIST, or raise maxclients.")
	}
	n.AuditLog.check(now, add)
	n.Search.check(add)
	n.Tiering.check(add)
	for _, replica := range n.StalledReplicas {
		replica.check(add)
	}
	if n.SnapshotFailing {
		add(Snapshots, Warning, " cannot write snapshots, so its log keeps growing", "Its log has the error.")
	}
	if left := n.Certificate.Sub(now); !n.Certificate.IsZero() && left < certNotice {
		severity := Notice
		if left < certWarning {
			severity = Warning
		}
		when := "expires in " + roughly(left)
		if left < 0 {
			when = "expired " + roughly(-left) + " ago"
		}
		add(Certificate, severity,
			fmt.Sprintf(" has a certificate that %s (%s)", when, n.Certificate.UTC().Format(time.RFC3339)),
			"Renew it, for example with raftkv certs --renew; see raftkv help renew.")
	}
}

// checkDiskLatency reports slow disks in one finding, because their effect depends on how many there
// are: a write waits for the leader's disk and for the fastest majority.
func (r *Report) checkDiskLatency() {
	var slow, figures []string
	voters, slowVoters := 0, 0
	for _, m := range r.reporting() {
		isSlow := m.Node.Disk.isSlow()
		if isSlow {
			slow, figures = append(slow, m.ID), append(figures, fmt.Sprintf("%s (%.0f ms)", m.ID, m.Node.Disk.SyncP50))
		}
		if m.Voter {
			voters++
		}
		if m.Voter && isSlow {
			slowVoters++
		}
	}
	if len(slow) == 0 {
		return
	}
	f := Finding{
		Code: DiskSlow, Severity: Warning, Nodes: slow,
		Cause: "Slow disk on " + list(figures) + ", by the median time to sync the log. ",
		Next:  "Look for other I/O on that volume, or an exhausted IOPS quota.",
	}
	switch leads := slices.Contains(slow, r.Leader); {
	case voters-slowVoters < newTopology(r.Members).quorum():
		f.Cause += "Every write waits for it."
	case leads:
		f.Cause += "Every write waits for the leader's disk."
		f.Next = "Move leadership with raftkv members transfer. " + f.Next
	default:
		f.Cause += "Writes do not wait for it unless another node fails."
	}
	r.add(f)
}

func (d Disk) isSlow() bool {
	return d.Syncs >= minSyncs && api.Recent{Count: d.Syncs, Median: time.Duration(d.SyncP50 * float64(time.Millisecond))}.IsSlowDisk()
}

// checkMemory reports maxmemory. The leader enforces it, but any node may have relayed the errors.
func (r *Report) checkMemory() {
	var mem Memory
	var rejected, evicted float64
	for _, m := range r.reporting() {
		rejected, evicted = rejected+m.Node.Load.OOM, max(evicted, m.Node.Load.Evictions)
		if m.ID == r.Leader {
			mem = m.Node.Memory
			r.checkDownVoters(m.Node)
		}
	}
	nearsDisk := r.checkDiskCapacity(mem)
	if r.checkMemoryLimits(mem, rejected, evicted) || nearsDisk || mem.Max == 0 {
		return
	}
	f := Finding{
		Code: MemoryFull, Severity: Notice,
		Cause: fmt.Sprintf("The data takes %s, and maxmemory is %s", bytes(mem.Data), bytes(mem.Max)),
		Next:  "Find the largest keys with raftkv top, raise maxmemory, or set a maxmemory-policy that evicts.",
	}
	full := float64(mem.Data) / float64(mem.Max)
	switch evicts := mem.Policy != "noeviction"; {
	case rejected > 0 && full >= nearlyFull, !evicts && full >= 1,
		strings.HasPrefix(mem.Policy, "volatile-") && full > 1 && evicted == 0: // no key has a TTL
		f.Severity, f.Cause = Warning, f.Cause+": writes are rejected with OOM."
	case evicted > 0:
		f.Cause += fmt.Sprintf(": %s is evicting %s keys a second.", mem.Policy, formatRate(evicted))
		f.Next = "Nothing, if this is a cache. Otherwise raise maxmemory."
	case !evicts && full >= nearlyFull:
		f.Cause += ": writes will soon be rejected with OOM."
	default:
		return
	}
	r.add(f)
}

// checkDownVoters warns of each voter that is down and might be unable to load the data when it returns. A down voter's
// capacity limits writes only for a while, after which the data can outgrow it.
func (r *Report) checkDownVoters(leader *Node) {
	data := leader.Memory.Data
	for _, v := range leader.DownVoters {
		up := slices.ContainsFunc(r.Members, func(m Member) bool { return m.ID == v.ID && m.Node != nil })
		if up && data <= v.Capacity || !v.Smaller && float64(data) < nearlyFull*float64(v.Capacity) {
			continue
		}
		f := Finding{
			Code: VoterMemory, Severity: Warning, Nodes: []string{v.ID},
			Cause: fmt.Sprintf("%s does not respond, and can load at most %s of data; there is %s. ", v.ID, bytes(v.Capacity), bytes(data)),
			Next:  fmt.Sprintf("Start %[1]s, with more memory if necessary, or remove it with raftkv members remove %[1]s.", v.ID),
		}
		if v.CountsFor == 0 {
			f.Cause += "It no longer limits writes, so it may need more memory to start."
			r.add(f)
			continue
		}
		f.Cause += fmt.Sprintf("It stops limiting writes in %s, and may then need more memory to start.", seconds(v.CountsFor))
		r.add(f)
		if data > v.Capacity && !strings.HasPrefix(leader.Memory.Policy, "allkeys-") {
			f.Code, f.Cause = MemoryFull, "The data has reached what "+v.ID+" can load: writes are rejected with OOM."
			f.Next += " Or delete keys."
			r.add(f)
		}
	}
}

// checkMemoryLimits reports the voter with the least room, if its memory limit takes effect before
// the leader's maxmemory. It returns true if it adds a finding.
func (r *Report) checkMemoryLimits(leader Memory, rejected, evicted float64) bool {
	var mem Memory
	var id string
	var cold int64
	for _, m := range r.reporting() {
		if own := m.Node.Memory; m.Voter && own.Limit != 0 && (id == "" || own.Room < mem.Room) {
			mem, id, cold = own, m.ID, own.Data-m.Node.inMemory()
		}
	}
	nears := func(size int64) bool {
		return float64(mem.Data-cold) >= nearlyFull*float64(size-cold) && (leader.Max == 0 || leader.Max > size)
	}
	// A leader that runs an older binary evicts only at maxmemory.
	cache := leader.CacheSize != 0 && (strings.HasPrefix(leader.Policy, "allkeys-") || evicted > 0 && rejected == 0)
	f := Finding{
		Code: MemoryFull, Severity: Notice, Nodes: []string{id}, Next: mem.remedy(cache),
		Cause: fmt.Sprintf("%s is near its memory limit of %s, with %s", id, bytes(mem.Limit), mem.holders()),
	}
	switch {
	case id == "":
		return false
	case cache && mem.Critical:
		f.Cause += ": writes are slowed."
	case cache && evicted > 0 && mem.CacheSize != 0 && nears(mem.CacheSize):
		f.Cause += fmt.Sprintf(": %s is evicting %s keys a second.", leader.Policy, formatRate(evicted))
	case cache:
		return false
	case mem.Room < 0:
		f.Severity, f.Cause = Warning, f.Cause+": writes are rejected with OOM."
	case nears(mem.Data + mem.Room):
		f.Cause += ": writes will soon be rejected with OOM."
	default:
		return false
	}
	r.add(f)
	return true
}

// holders lists what takes at least a twentieth of the limit, largest first.
func (m Memory) holders() string {
	var parts []string
	for _, h := range m.Usage.Holders() {
		if h.Bytes > m.Limit/20 {
			parts = append(parts, bytes(h.Bytes)+" of "+strings.NewReplacer("_", " ", "other", "other memory").Replace(h.Name))
		}
	}
	if parts == nil {
		return bytes(m.Data) + " of data"
	}
	return strings.Join(parts, ", ")
}

// remedy addresses the largest holder besides the data, if it takes a tenth of the limit.
func (m Memory) remedy(cache bool) string {
	u := m.Usage
	if largest := max(u.Clients, u.Snapshots, u.Backlog, u.Scripts, u.Fragmentation); largest > m.Limit/10 {
		switch largest {
		case u.Clients:
			return "Find the clients with the largest tot-mem in CLIENT LIST, or add memory."
		case u.Snapshots:
			return "Wait for the snapshot or backup to end. If this recurs, lower maxmemory or add memory."
		case u.Backlog:
			return "Lower repl-backlog-size, or add memory."
		case u.Scripts:
			return "Remove unused scripts and functions, or add memory."
		case u.Fragmentation:
			return "Restart the node to compact its memory, or add memory."
		}
	}
	if cache {
		return "Nothing, if this is a cache. Otherwise add memory."
	}
	return "Delete keys or add memory. For a cache, set a maxmemory-policy that evicts."
}

// checkBackups reports failing backups and archiving. Any node may take a backup, so only the newest
// that any node has seen counts.
func (r *Report) checkBackups() {
	var failing []string
	var newest time.Time
	var period time.Duration
	for _, m := range r.reporting() {
		if b := m.Node.Backup; b != nil {
			period = time.Duration(b.Every * float64(time.Second))
			if b.Last.After(newest) {
				newest = b.Last
			}
			if b.Failing {
				failing = append(failing, m.ID)
			}
			if b.CredentialsError != "" {
				r.add(Finding{
					Code: Backups, Severity: Warning, Nodes: []string{m.ID}, Cause: m.ID + " " + b.CredentialsError + ".",
					Next: "Check the source of --s3-credentials. Backups continue only while the node has unexpired credentials.",
				})
			}
		}
		if a := m.Node.Archive; a != nil && (a.Error != "" || a.Lag > maxArchiveLag) {
			cause := fmt.Sprintf("%s is %s behind in archiving changes", m.ID, seconds(a.Lag))
			if a.Error != "" {
				cause += " (" + a.Error + ")"
			}
			r.add(Finding{
				Code: Archiving, Severity: Warning, Nodes: []string{m.ID},
				Cause: cause + ", so recent writes cannot be restored.", Next: "Check the destination of --backup-to: credentials, network and free space.",
			})
		}
	}
	f := Finding{Code: Backups, Severity: Warning, Nodes: failing, Next: "The nodes' logs have the error. Check the destination of --backup-to."}
	switch {
	case len(failing) > 0:
		f.Cause = "The last scheduled backup failed on " + list(failing) + "."
	case !newest.IsZero() && r.Time.Sub(newest) > overdueBackups*period+time.Minute:
		f.Cause = fmt.Sprintf("The newest backup is %s old, but one is due every %s.", seconds(r.Time.Sub(newest).Seconds()), period)
	default:
		return
	}
	r.add(f)
}

// checkCluster reports what concerns no single member.
func (r *Report) checkCluster() {
	var versions []string
	importing := false
	for _, m := range r.Members {
		switch {
		case m.Node != nil:
			versions, importing = append(versions, m.Node.Version), importing || m.Node.ImportOpen
		case m.Up && m.Error == "":
			versions = append(versions, "an older release that sends no report")
		}
	}
	if importing {
		r.add(Finding{
			Code: ImportOpen, Severity: Warning, Cause: "An import is open, so other clients' writes are rejected with READONLY.",
			Next: "Finish it with raftkv import --cut-over, or abort it; see raftkv help import.",
		})
	}
	if h := r.HotKey; h != nil && h.Share >= hotKeyShare && h.Rate >= hotKeyMinRate {
		r.add(Finding{
			Code: Hot, Severity: Notice, Key: h.Key,
			Cause: fmt.Sprintf("One hot key gets %.0f%% of all accesses, about %s a second.", 100*h.Share, humanize.Comma(int64(h.Rate))),
			Next:  "If it slows other clients, cache it in the application or split it. raftkv top lists the hottest keys.",
		})
	}
	if slices.Sort(versions); len(slices.Compact(slices.Clone(versions))) > 1 {
		r.add(Finding{
			Code: MixedVersion, Severity: Notice, Cause: "The members run different binaries: " + list(slices.Compact(versions)) + ".",
			Next: "Finish the upgrade, one node at a time.",
		})
	}
	if voters := newTopology(r.Members).voters; voters == 1 || voters == 2 {
		next := "Add nodes with raftkv members add."
		if r.Leader == "" {
			next = "Once there is a leader, add nodes with raftkv members add."
		}
		if m := r.Members[0]; IsClosedPort(m.Raft) {
			next = "Restart " + m.ID + " with --raft-addr HOST:PORT, and start two more nodes with --join HOST:PORT."
		}
		r.add(Finding{Code: FewVoters, Severity: Notice, Cause: "With fewer than three voters, the cluster stops if one fails.", Next: next})
	}
}

// roughly rounds d to minutes, hours or days.
func roughly(d time.Duration) string {
	switch {
	case d < 90*time.Minute:
		return fmt.Sprintf("%.0f min", d.Minutes())
	case d < 36*time.Hour:
		return fmt.Sprintf("%.0f hours", d.Hours())
	}
	return fmt.Sprintf("%.0f days", d.Hours()/24)
}

func bytes(n int64) string { return humanize.IBytes(uint64(max(n, 0))) }

// list joins items as in "a, b and c".
func list(items []string) string {
	last := len(items) - 1
	if last < 1 {
		return strings.Join(items, "")
	}
	return strings.Join(items[:last], ", ") + " and " + items[last]
}

// formatRate returns a rate with at most one decimal, such as "1,200" or "0.5".
func formatRate(rate float64) string {
	return strings.TrimSuffix(humanize.CommafWithDigits(rate, 1), ".0")
}
