package commands

import (
	"cmp"
	"context"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/backup"
	"github.com/raftkv/raftkv/server/backup/shipper"
	"github.com/raftkv/raftkv/server/session"
)

// DumpFile is the RDB file that SAVE and BGSAVE write into the data directory.
const DumpFile = "dump.rdb"

// RedisFiles writes the files of the Redis server that this node has replaced.
type RedisFiles interface {
	// Save waits for a save in progress, and then writes the files again.
	Save(ctx context.Context) error
	Status() backup.FileStatus
	// SkipDumpOnStop keeps the shutdown from writing the RDB file.
	SkipDumpOnStop()
}

// saver serializes SAVE and BGSAVE and records their outcome.
type saver struct {
	running      atomic.Bool
	failed       atomic.Bool  // the last save failed
	lastSaveTime atomic.Int64 // when the last save succeeded; while a save runs or after it fails, the LASTSAVE value from before it
}

func saveCommands() []command { return []command{declBgsave, declLastsave, declSave, declShutdown} }

const errSaving resp.Error = "ERR Background save already in progress"

// lastSave returns when the last snapshot or DumpFile was completed, or the node's start time if
// there was none. Backup scripts copy DumpFile as soon as this value changes, so it does not change
// while a save is running or after one has failed.
func (s caller) lastSave() int64 {
	saver := &s.srv.saver
	snapshot, at := s.srv.maintenance.LastSnapshot(), saver.lastSaveTime.Load()
	if files := s.srv.Files; files != nil { // only the file counts, not a snapshot
		if at != 0 && saver.running.Load() {
			return at
		}
		return files.Status().Saved.Unix()
	}
	if at != 0 && (saver.running.Load() || saver.failed.Load()) {
		return at
	}
	return cmp.Or(max(snapshot, at), s.shared.Started.Unix())
}

// beginSave marks a save as running, or returns false if one already is. After a true result the
// caller must call save or saveFile.
func (s caller) beginSave() bool {
	last := s.lastSave()
	if s.srv.saver.running.Load() {
		return false
	}
	s.srv.saver.lastSaveTime.Store(last)
	return s.srv.saver.running.CompareAndSwap(false, true)
}

// save writes a snapshot.
func (srv *Server) save(ctx context.Context) error {
	return srv.saver.end(srv.maintenance.Snapshot(ctx))
}

// saveFile writes a snapshot, which may free disk space, and then DumpFile. It has no timeout but
// is canceled by shutdown.
func (srv *Server) saveFile(sh *session.Shared) error {
	err := srv.maintenance.Snapshot(sh.Aborted)
	if srv.Files != nil {
		if err := srv.Files.Save(sh.Stopping); err != nil {
			return srv.saver.end(&api.RefusedError{Reason: srv.Files.Status().Path + " was not written: " + err.Error()})
		}
		return srv.saver.end(err)
	}
	if err != nil || srv.DataDir == "" {
		return srv.saver.end(err)
	}
	if err := srv.Backups.Save(sh.Stopping, srv.DataDir, DumpFile, sh.Log); err != nil {
		return srv.saver.end(&api.RefusedError{Reason: "the snapshot was made, but " + DumpFile + " was not written: " + err.Error()})
	}
	srv.saver.lastSaveTime.Store(srv.Wall().Unix())
	return srv.saver.end(nil)
}

func (s *saver) end(err error) error {
	s.failed.Store(err != nil)
	s.running.Store(false)
	return err
}

// saves returns the statistics behind the rdb fields of INFO persistence.
func (r *infoReport) saves() (_ api.Snapshots, failed bool) {
	saves := r.local().Snapshots
	if r.srv.Files == nil {
		return saves, r.srv.saver.failed.Load() || saves.Unloadable
	}
	st := r.srv.Files.Status()
	return api.Snapshots{Changes: st.Changes, Writing: st.Writing, Last: st.Took, Written: st.Saves}, st.Failed || saves.Unloadable
}

// backups writes the backup fields of INFO persistence.
func (r *infoReport) backups() {
	if r.srv.Files != nil {
		r.field("rdb_file", r.srv.Files.Status().Path)
	} else if r.srv.DataDir != "" {
		r.field("rdb_file", filepath.Join(r.srv.DataDir, DumpFile))
	}
	key := r.srv.Backups.Keys.Primary()
	if r.field("encryption_enabled", boolToInt(key != "")); key != "" {
		r.field("encryption_key", string(key))
	}
	r.archive(r.srv.Archiver.Status())
	r.field("backup_scheduled", boolToInt(r.srv.Schedule != nil))
	if r.srv.Schedule == nil {
		return
	}
	st, status := r.srv.Schedule.Status(), "ok"
	if st.Failing {
		status = "err"
	}
	r.field("backup_in_progress", boolToInt(st.Running))
	r.field("backup_last_time", st.Last)
	r.field("backup_last_status", status)
	r.field("backup_failures", st.Failures)
	if c := st.Credentials; c.Source != "" {
		r.field("s3_credentials_source", c.Source)
		r.field("s3_credentials_expire_time", max(c.Expires.Unix(), 0))
		r.field("s3_credentials_last_error", strings.Join(strings.Fields(c.Error), " "))
	}
}

// archive writes the archive fields of INFO persistence.
func (r *infoReport) archive(st shipper.Status) {
	if r.field("archive_enabled", boolToInt(st.Enabled)); !st.Enabled {
		return
	}
	status, last := "ok", int64(0)
	if st.Error != "" {
		status = "err"
	}
	if !st.Time.IsZero() {
		last = st.Time.Unix()
	}
	r.field("archive_writer", st.Writer)
	r.field("archive_restorable", boolToInt(st.Restorable))
	r.field("archive_last_index", st.Index)
	r.field("archive_last_time", last)
	r.field("archive_lag_ms", st.Lag.Milliseconds())
	r.field("archive_pending_bytes", st.Pending)
	r.field("archive_last_status", status)
	r.field("archive_last_error", strings.Join(strings.Fields(st.Error), " "))
	r.field("archive_failures", st.Failures)
	r.field("archive_gaps", st.Gaps)
	r.field("archive_verified_time", st.History.Verified/1000)
}

var declBgsave = command{
	Command: spec.Command{
		Name: "BGSAVE", Differs: true, Syntax: "[SCHEDULE]", Group: spec.Server, Since: "1.0.0", Cost: "O(1)",
		Flags:   spec.Admin | spec.NoScript | spec.NoAsyncLoading,
		Summary: "Like SAVE, but runs in the background.",
	},
	run: cmdBgsave,
}

func cmdBgsave(s caller, args [][]byte, w *resp.Writer) error {
	if len(args) == 2 && strings.EqualFold(string(args[1]), "CANCEL") {
		return errBgsaveCancel
	}
	if len(args) > 2 || len(args) == 2 && !strings.EqualFold(string(args[1]), "SCHEDULE") {
		return resp.ErrSyntax
	}
	srv, shared := s.srv, s.shared
	if !s.beginSave() {
		return errSaving
	}
	if !srv.Background(func() {
		if err := srv.saveFile(shared); err != nil {
			shared.Log.Error("BGSAVE failed", "error", err)
		}
	}) {
		srv.saver.running.Store(false)
		return resp.Error("ERR This node is shutting down")
	}
	w.Simple("Background saving started")
	return nil
}

var declLastsave = command{
	Command: spec.Command{
		Name: "LASTSAVE", Group: spec.Server, Flags: spec.Loading | spec.Stale | spec.Fast, Since: "1.0.0", Cost: "O(1)",
		Categories: spec.CatAdmin | spec.CatDangerous, Tips: []string{"nondeterministic_output"},
		Summary: "Returns when this node's last snapshot or dump.rdb was finished, in Unix seconds.",
	},
	run: cmdLastsave, Ordering: early,
}

func cmdLastsave(s caller, _ [][]byte, w *resp.Writer) error {
	w.Int(s.lastSave())
	return nil
}

var declSave = command{
	Command: spec.Command{
		Name: "SAVE", Differs: true, Group: spec.Server, Since: "1.0.0", Cost: "O(N), where N is the size of the data",
		Flags:   spec.Admin | spec.NoScript | spec.NoAsyncLoading | spec.NoMulti,
		Summary: "Writes a snapshot, compacts this node's log, and writes the backup dump.rdb into its data directory, or into dir if the node keeps Redis's files. Other clients are served meanwhile.",
	},
	run: cmdSave,
}

func cmdSave(s caller, _ [][]byte, w *resp.Writer) error {
	if !s.beginSave() {
		return errSaving
	}
	return s.awaitOK(w, func(context.Context) error { return s.srv.saveFile(s.shared) })
}

var declShutdown = command{
	Command: spec.Command{
		Name: "SHUTDOWN", Differs: true, Syntax: "[NOSAVE | SAVE] [NOW] [FORCE] [ABORT]", Group: spec.Server, Since: "1.0.0",
		Flags:   spec.Admin | spec.NoScript | spec.Loading | spec.Stale | spec.NoMulti | spec.AllowBusy,
		Cost:    "O(N) with SAVE, where N is the size of the data",
		Summary: "Shuts this node down gracefully. No acknowledged write is lost.",
	},
	run: cmdShutdown,
}

const (
	errNoShutdown resp.Error = "ERR No shutdown in progress."
	errShutdown   resp.Error = "ERR Errors trying to SHUTDOWN. Check logs."
	errCannotStop resp.Error = "ERR SHUTDOWN is not available: this server cannot end its process"
)

// shutdownOptions parses the options of SHUTDOWN. NOW has no effect, because a node never waits for
// lagging followers. FORCE exits even if SAVE fails.
func shutdownOptions(args [][]byte) (seen map[string]bool, err error) {
	seen = make(map[string]bool)
	for _, a := range args {
		switch option := spec.Upper(a); option {
		case "SAVE", "NOSAVE", "NOW", "FORCE", "ABORT":
			seen[option] = true
		case "SAFE", "FAILOVER":
			return nil, errShutdownModifier
		default:
			return nil, resp.ErrSyntax
		}
	}
	if seen["ABORT"] && len(seen) > 1 || seen["SAVE"] && seen["NOSAVE"] {
		return nil, resp.ErrSyntax
	}
	return seen, nil
}

// cmdShutdown closes the connection without a reply on success. A shutdown cannot be aborted.
func cmdShutdown(s caller, args [][]byte, _ *resp.Writer) error {
	options, err := shutdownOptions(args[1:])
	switch {
	case err != nil:
		return err
	case options["ABORT"]:
		return errNoShutdown
	case s.srv.Stop == nil:
		return errCannotStop
	}
	switch files := s.srv.Files; {
	case files != nil && options["NOSAVE"]:
		files.SkipDumpOnStop()
	case files != nil && s.shared.Loading():
	case files != nil: // the shutdown saves again only if more writes arrive, but can no longer refuse
		err = s.awaitBulk(func(context.Context) error { return files.Save(s.shared.Stopping) })
	case options["SAVE"]:
		if !s.beginSave() {
			return errSaving
		}
		err = s.awaitBulk(s.srv.save)
	}
	if err != nil {
		s.shared.Log.Error("cannot write snapshot before SHUTDOWN", "error", err)
		if !options["FORCE"] {
			return errShutdown
		}
	}
	s.Quit()
	s.srv.Stop()
	return nil
}
