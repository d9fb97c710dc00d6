package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/server/backup"
	"github.com/raftkv/raftkv/server/commands"
)

// occupy takes every RDB transfer slot.
func occupy(t *testing.T, s *backup.Source) (release func()) {
	t.Helper()
	for range backup.MaxConcurrent {
		b, err := s.Take(t.Context(), backup.Options{})
		if err != nil {
			t.Fatal(err)
		}
		release = b.Release
		t.Cleanup(release)
	}
	return release
}

func TestRefusedBackupKeepsTheConnection(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	c.roundTrip("RAFT.BACKUP FOR\r\n", "-ERR syntax error\r\n")
	c.roundTrip("RAFT.BACKUP FOR x\r\n", "-ERR the target \"x\" is none of "+strings.Join(rdbfile.TargetNames(), ", ")+"\r\n")
	occupy(t, s.commands.Backups)
	c.roundTrip("RAFT.BACKUP\r\n", "-"+string(backup.ErrBusy)+"\r\n")
	c.roundTrip("SYNC\r\n", "-"+string(backup.ErrBusy)+"\r\n")
	c.roundTrip("PING\r\n", "+PONG\r\n")
}

// Scripts copy the file as soon as LASTSAVE moves.
func TestLastsaveWaitsForTheFile(t *testing.T) {
	dir := t.TempDir()
	s := newTestServer(t, func(o *Options) { o.DataDir = dir })
	release, c := occupy(t, s.commands.Backups), s.dial()
	s.fake.snapshotAt.Store(100)
	c.roundTrip("BGSAVE\r\n", "+Background saving started\r\n")
	s.fake.snapshotAt.Store(200)
	c.roundTrip("LASTSAVE\r\n", ":100\r\n")
	release()
	until(t, "LASTSAVE", func() bool { return infoFields(t, s, "persistence")["rdb_last_save_time"] != "100" })
	if _, err := os.Stat(filepath.Join(dir, commands.DumpFile)); err != nil {
		t.Error(err)
	}
	if s.fake.snapshotTimeout.Load() > 0 {
		t.Error("BGSAVE would give up on a large snapshot")
	}
}
