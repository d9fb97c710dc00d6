package configedit

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/users"
)

// Apply commits the node's edits, and then lets it serve. It retries until it succeeds, and returns false if ctx is done
// first. The caller must have passed a read barrier.
func (t *Tracker) Apply(ctx context.Context) bool {
	if edits := t.realEdits(); len(edits) > 0 {
		t.failClosed(edits)
		if !t.cfg.AwaitCopy(ctx) {
			return false
		}
	}
	if edits := t.confirm(); len(edits) > 0 {
		t.failClosed(edits)
		t.saveOrWarn()
		for backoff := minBackoff; ; backoff = min(2*backoff, maxBackoff) {
			err := t.commit(ctx, edits)
			if err == nil {
				break
			}
			if backoff == 4*minBackoff && ctx.Err() == nil { // an election is no cause for a warning
				t.cfg.Log.Warn("cannot commit the edits of the configuration, so this node serves no data; retrying", "error", err)
			}
			if !sleep.For(ctx, backoff) {
				return false
			}
		}
	}
	if t.current().Unknown {
		t.warnOfUnlistedUsers()
	}
	member := t.cfg.Machine.ClusterID() != ""
	fingerprint, revision := t.own.Fingerprint(), t.cfg.Users.Revision()
	t.update(func(r *localRecord) {
		r.Pending, r.Unknown, r.Member = nil, false, r.Member || member
		if r.Fingerprint != fingerprint && !t.dir.Reopened {
			r.Fingerprint, r.Since = fingerprint, revision
		}
		r.Since = min(r.Since, revision) // a recovery may have lost revisions
	})
	t.saveOrWarn()
	t.cfg.HoldEviction(t.current().Joining)
	t.cfg.Users.EndEdits()
	_, _ = t.record(ctx, nil), t.adoptPolicy(ctx) // Run retries
	return true
}

// realEdits returns the candidates that are edits. A value that the cluster has already seen on this node is not one: the
// disk, and with it the local record, was restored to an earlier state. Nor are the users of a file that ACL LOAD or
// ACL SAVE has synced since this node's users last changed.
func (t *Tracker) realEdits() map[string]edit {
	v, r, fingerprint := t.view(), t.current(), t.own.Fingerprint()
	edits, synced := t.candidates(v), !r.Unknown && r.Fingerprint != fingerprint && v.users.SyncedAt(fingerprint) > r.Since
	for item, e := range edits {
		_, isUser := userOf(item)
		seen := v.isRecorded(item, r.Items[item]) || synced && isUser && !e.RequirePass
		if v.users.Standing() == users.Waiting || !e.Confirmed && seen { // a waiting group is new
			delete(edits, item)
		}
	}
	return edits
}

// confirm marks the real edits as confirmed, and returns them.
func (t *Tracker) confirm() map[string]edit {
	edits := t.realEdits()
	for item, e := range edits {
		e.Confirmed = true
		edits[item] = e
	}
	t.update(func(r *localRecord) { r.Pending = maps.Clone(edits) })
	return edits
}

// commit makes one attempt, and deletes the finished settings from edits. It updates the cluster's record first, so that
// if several nodes drop an item at once, at least one of them sees that no member has it any more.
func (t *Tracker) commit(ctx context.Context, edits map[string]edit) error {
	if err := t.cfg.Barrier(ctx); err != nil {
		return err
	}
	if err := t.record(ctx, edits); err != nil {
		return err
	}
	if !t.cfg.AwaitCopy(ctx) {
		return ctx.Err()
	}
	v := t.view()
	p := v.plan(edits)
	if err := t.commitSettings(ctx, v, p.settings); err != nil {
		return err
	}
	maps.DeleteFunc(edits, func(item string, _ edit) bool { return strings.HasPrefix(item, settingPrefix) })
	if err := t.commitUsers(ctx, v, p.users); err != nil {
		return err
	}
	if p.opens {
		t.cfg.Log.Warn("the edited configuration opens the cluster: clients no longer need a password", "user", users.Default)
	}
	for _, item := range p.kept {
		t.logKept(v, item)
	}
	clear(edits)
	var markers []system.ConfigChange // a command may later set the same password again
	for _, item := range p.lifted {
		if v.hasRecords() {
			markers = append(markers, v.closedMarker(item, ""))
		}
	}
	if err := t.commitRecord(ctx, markers); err != nil {
		return err
	}
	return t.cfg.Barrier(ctx)
}

// commitSettings changes the settings together. If the cluster rejects that, it skips the values that are the cause,
// because no retry would help.
func (t *Tracker) commitSettings(ctx context.Context, v *view, values []system.Value) error {
	if len(values) == 0 {
		return nil
	}
	change := system.SettingsSet(values...)
	rejection := t.cfg.Machine.CheckSupported(change.Args)
	if rejection == nil {
		rejection = replyError(t.cfg.CommitCommon(ctx, change))
		if _, isReply := errors.AsType[resp.Error](rejection); rejection != nil && !(isReply && strings.HasPrefix(rejection.Error(), "ERR ")) {
			return rejection
		}
	}
	for _, value := range values {
		was, _ := v.state.Value(value.Name)
		log := t.cfg.Log.With("setting", value.Name, "value", t.cfg.Format(value))
		switch s, configured := t.own.Settings[value.Name]; {
		case rejection == nil && configured:
			log.Info("the edited configuration changes a setting of the cluster", "was", t.cfg.Format(was), "source", s.Source)
		case rejection == nil:
			log.Info("a setting of the cluster returns to its default, because it was removed from the configuration", "was", t.cfg.Format(was))
		case len(values) == 1:
			log.Error("the cluster rejects a value of the edited configuration", "error", rejection)
		default:
			if err := t.commitSettings(ctx, v, []system.Value{value}); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *Tracker) commitUsers(ctx context.Context, v *view, changes []system.UserChange) error {
	if len(changes) == 0 {
		return nil
	}
	if err := replyError(t.cfg.CommitCommon(ctx, system.UsersSet(v.users.Revision(), changes...))); err != nil {
		return err
	}
	for _, c := range changes {
		if c.Rules != "" { // an empty change only clears a tombstone
			t.cfg.Log.Info("the edited configuration changes a user of the cluster", "user", c.Name, "deleted", c.Rules == users.Tombstone)
		}
	}
	return nil
}

func (t *Tracker) logKept(v *view, item string) {
	switch name, isUser := userOf(item); {
	case item == passwordItem:
		t.cfg.Log.Warn(`the cluster keeps the password that was removed from this node's configuration; to remove it now, run CONFIG SET requirepass ""`, "user", name)
	case item == permissionsItem, item == disabledItem:
		t.cfg.Log.Warn("the cluster keeps the restrictions that were removed from this node's configuration; to lift them now, run ACL SETUSER", "user", name)
	case isUser:
		t.cfg.Log.Warn("the cluster keeps a user of the ACL file that this node no longer has; to delete it now, run ACL DELUSER", "user", name)
	default:
		value, _ := v.state.Value(strings.TrimPrefix(item, settingPrefix))
		t.cfg.Log.Warn("the cluster keeps a value that was removed from this node's configuration, because other nodes may have it; to change it now, run CONFIG SET",
			"setting", value.Name, "value", t.cfg.Format(value))
	}
}

// warnOfUnlistedUsers names the users that may have been removed from the ACL file while the node had no record. They
// are indistinguishable from users that ACL SETUSER has created.
func (t *Tracker) warnOfUnlistedUsers() {
	const maxNames = 20
	names := slices.DeleteFunc(t.cfg.Users.Table().Names(), func(name string) bool { return t.own.Users[name] != nil })
	if t.own.HasACLFile && len(names) > 0 {
		t.cfg.Log.Warn("the cluster has users that the ACL file lacks; if you have removed them from the file, run ACL LOAD",
			"count", len(names), "users", strings.Join(names[:min(len(names), maxNames)], " "))
	}
}

// replyError returns the error of a commit, which is a resp.Error if the reply has one.
func replyError(reply []byte, err error) error {
	if err != nil {
		return err
	}
	v, err := resp.Parse(reply)
	if err != nil {
		return err
	}
	return v.Err()
}
