// Package configedit makes an edit of a node's configuration a change to the cluster, so that the later change wins,
// whether it was a command or an edit. One rule covers the cluster-wide settings and the users. The package knows nothing
// of the syntax of configurations, or of connections. See DESIGN.md.
package configedit

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/users"
)

const (
	minBackoff, maxBackoff = 50 * time.Millisecond, time.Second
	// recordTimeout limits one attempt to update the cluster's record.
	recordTimeout = 5 * time.Second
	// maxRecordChanges is the number of items in one log entry.
	maxRecordChanges = 1024
)

// Config configures a Tracker.
type Config struct {
	NodeID  string
	Machine *fsm.Machine
	Users   *users.Users
	Log     *slog.Logger
	// Format returns a setting's value as CONFIG GET shows it.
	Format func(system.Value) string
	// Barrier waits until the node has applied what its group has committed, and AwaitCopy until it also has the home
	// group's settings and users. AwaitCopy returns false if the context is done first.
	Barrier   func(context.Context) error
	AwaitCopy func(context.Context) bool
	// CommitCommon commits a system command in all groups, and CommitLocal in the node's own group. Both return the reply.
	CommitCommon, CommitLocal func(context.Context, api.Command) ([]byte, error)
	// Policies returns the configured eviction policies of this node and of at least one other member, as indexes into
	// system.Policies.
	Policies func(context.Context) (own int64, others []int64, err error)
	// HoldEviction stops or resumes the node's evictions.
	HoldEviction func(hold bool)
}

// Tracker commits a node's edits, and keeps the records of its configuration. It is safe for concurrent use.
type Tracker struct {
	cfg     Config
	dir     Directory
	own     *Configuration
	state   atomic.Pointer[system.State] // as of the last change to the settings or records
	changed chan struct{}                // wakes Run; capacity 1

	mu    sync.Mutex
	local localRecord // guarded by mu; its maps are replaced, never changed

	syncMu sync.Mutex // serializes the updates of both records
	saved  []byte     // guarded by syncMu; the content of the file
}

// New compares a configuration with the node's record. If it may have been edited, the node serves no data and evicts
// nothing until Apply returns. New must be called before the node starts.
func New(cfg Config, dir Directory, own *Configuration) *Tracker {
	t := &Tracker{cfg: cfg, dir: dir, own: own, changed: make(chan struct{}, 1)}
	cfg.Machine.OnSettings(func(s *system.State) {
		t.state.Store(s)
		t.Notify()
	})
	last, err := dir.read()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		cfg.Log.Warn("cannot read the record of the last configuration, so edits since then are not recognized", "file", dir.File, "error", err)
	}
	if last != nil && dir.Keys == nil { // with keys, the file is written again, because the first key may be new
		t.saved, _ = json.Marshal(last) // cannot fail for these types
	}
	t.local = dir.atStart(last, own)
	if edits := t.candidates(t.view()); len(edits) > 0 {
		t.failClosed(edits)
	} else if _, ok := own.Settings[system.MaxMemoryPolicy]; t.local.Joining || ok && t.local.Unknown { // the stored policy is not loaded yet
		cfg.HoldEviction(true)
	}
	t.saveOrWarn()
	return t
}

// Run keeps the records up to date until ctx is done. Call it after Apply.
func (t *Tracker) Run(ctx context.Context) {
	for backoff := minBackoff; ; {
		var retry <-chan time.Time
		if err := errors.Join(t.record(ctx, nil), t.adoptPolicy(ctx), t.refreshFile()); err != nil {
			t.cfg.Log.Debug("cannot record the configuration; retrying", "error", err)
			retry, backoff = time.After(backoff), min(2*backoff, maxBackoff)
		}
		select {
		case <-t.changed:
		case <-retry:
		case <-ctx.Done():
			return
		}
		sleep.For(ctx, minBackoff) // coalesces a burst of changes
	}
}

// Notify reports that the users may have changed.
func (t *Tracker) Notify() {
	select {
	case t.changed <- struct{}{}:
	default:
	}
}

// ConfiguresUser reports whether the configuration of a member of this group has a user other than the default user.
func (t *Tracker) ConfiguresUser(name string) bool {
	v, item := t.view(), itemsOf(name)[0]
	return name != users.Default && (t.current().Items[item] != "" || slices.ContainsFunc(v.members, func(m system.Member) bool {
		recorded, _ := v.state.Configs().Of(m.ID)
		return recorded.Get(item).Digest != ""
	}))
}

// Fingerprint identifies the users that c defines.
func (c *Configuration) Fingerprint() string {
	all := make(items)
	for name, definition := range c.Definitions {
		for _, item := range itemsOf(name) {
			all[item] = definition.digest(item)
		}
	}
	text, _ := json.Marshal(all) // cannot fail for this type
	return digest(string(text))
}

// MarkSynced tells all groups that ACL LOAD or ACL SAVE has made the users of c equal to the cluster's, so that no node
// takes them for edits. It does nothing until the cluster version has records.
func (t *Tracker) MarkSynced(ctx context.Context, c *Configuration) error {
	for {
		v := t.view()
		changes := v.users.MarkSynced(c.Fingerprint())
		if !v.hasRecords() || len(changes) == 0 {
			return nil
		}
		err := replyError(t.cfg.CommitCommon(ctx, system.UsersSet(v.users.Revision(), changes...)))
		if err != nil && !strings.Contains(err.Error(), system.ErrUsersChanged.Error()) {
			return err
		}
		if barrierErr := t.cfg.Barrier(ctx); err == nil || barrierErr != nil {
			return barrierErr
		}
		if !sleep.For(ctx, minBackoff) {
			return ctx.Err()
		}
	}
}

// AcceptUsers records that the node's configuration now has the users of c, which ACL LOAD or ACL SAVE has made
// equal to the cluster's. The next start then does not take them for edits.
func (t *Tracker) AcceptUsers(ctx context.Context, c *Configuration) {
	next := c.items()
	maps.DeleteFunc(next, func(item, _ string) bool { return strings.HasPrefix(item, settingPrefix) })
	t.update(func(r *localRecord) {
		for item, d := range r.Items {
			if _, isUser := userOf(item); !isUser {
				next[item] = d
			}
		}
		r.Items, r.Fingerprint, r.Since = next, c.Fingerprint(), t.cfg.Users.Revision()
	})
	t.saveOrWarn()
	_ = t.record(ctx, nil) // Run retries
	t.Notify()
}

func (t *Tracker) view() *view {
	m := t.cfg.Machine
	return &view{node: t.cfg.NodeID, own: t.own, state: t.state.Load(), users: t.cfg.Users.Table(), members: m.Members(), sharded: m.Shards().Sharded()}
}

func (t *Tracker) current() localRecord {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.local
}

func (t *Tracker) update(change func(*localRecord)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	change(&t.local)
}

// candidates returns the items that the local record shows as edited.
func (t *Tracker) candidates(v *view) map[string]edit {
	r, edits := t.current(), make(map[string]edit)
	if r.Unknown {
		for _, item := range v.assumedEdits() {
			edits[item] = edit{}
		}
	}
	maps.Copy(edits, r.Pending)
	return edits
}

func (t *Tracker) failClosed(edits map[string]edit) {
	names := make(map[string]bool)
	for item := range edits {
		if name, isUser := userOf(item); isUser {
			names[name] = true
		}
	}
	t.cfg.Users.BeginEdits(names)
	t.cfg.HoldEviction(true)
}

// record makes the cluster's record of this node equal to the local one. An empty configuration needs no first record.
func (t *Tracker) record(ctx context.Context, edits map[string]edit) error {
	t.syncMu.Lock()
	defer t.syncMu.Unlock()
	v, own := t.view(), t.current().Items
	if !v.hasRecords() {
		return nil
	}
	var changes []system.ConfigChange
	list, _ := v.state.Configs().Of(v.node)
	recorded := make(items, len(list))
	for _, it := range list {
		recorded[it.Name] = it.Digest
	}
	for _, item := range changed(recorded, own) {
		_, edited := edits[item]
		if name, _ := userOf(item); edited && name == users.Default && own[item] != "" {
			changes = append(changes, v.closedMarker(item, own[item]))
		}
		if current, stored := v.inForce(item); stored && describes(own[item], current) && !v.cameFromEdit(item) {
			edited = false // the edit only repeats a command
		}
		changes = append(changes, system.ConfigChange{Item: item, Digest: own[item], Edited: edited})
	}
	return t.commitRecord(ctx, changes)
}

// commitRecord changes the cluster's record of this node. The next call of record removes a marker from the node's
// items, but the cluster keeps it among the latest edits.
func (t *Tracker) commitRecord(ctx context.Context, changes []system.ConfigChange) error {
	if len(changes) == 0 {
		return nil
	}
	slices.SortFunc(changes, func(a, b system.ConfigChange) int { return cmp.Compare(a.Item, b.Item) })
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	for part := range slices.Chunk(changes, maxRecordChanges) {
		if err := replyError(t.cfg.CommitLocal(ctx, system.ConfigRecord(t.cfg.NodeID, part...))); err != nil {
			return err
		}
	}
	return t.cfg.Barrier(ctx)
}

// refreshFile stores the values in force in the local record.
func (t *Tracker) refreshFile() error {
	inForce, member := t.Describe(), t.cfg.Machine.ClusterID() != ""
	t.update(func(r *localRecord) { r.InForce, r.Member = inForce, r.Member || member })
	return t.save()
}

func (t *Tracker) save() error {
	t.syncMu.Lock()
	defer t.syncMu.Unlock()
	text, _ := json.Marshal(t.current()) // cannot fail for these types
	if t.dir.File == "" || bytes.Equal(text, t.saved) {
		return nil
	}
	if err := t.dir.write(text); err != nil {
		return err
	}
	t.saved = text
	return nil
}

// saveOrWarn lets the node go on if its disk is full. The cluster's record keeps an edit from being applied twice.
func (t *Tracker) saveOrWarn() {
	if err := t.save(); err != nil {
		t.cfg.Log.Warn("cannot write the record of the configuration; retrying in the background", "file", t.dir.File, "error", err)
	}
}
