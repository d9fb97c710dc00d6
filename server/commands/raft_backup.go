package commands

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/backup"
	"github.com/raftkv/raftkv/server/observe/auditlog"
)

var declRaftBackup = command{
	Command: spec.Command{
		Name: "RAFT.BACKUP", Syntax: "[FOR target] [DROP-FIELD-EXPIRY]", Group: spec.RaftGroup, Since: "7.2.0",
		Flags: spec.Admin | spec.NoScript | spec.NoAsyncLoading | spec.NoMulti, Cost: "O(N), where N is the size of the data",
		Summary: "Sends a summary line and an RDB backup, then closes the connection. Used by raftkv backup.",
	},
	run: clusterWide(cmdRaftBackup),
}

const errBackupConnection resp.Error = "ERR a backup needs a connection of Redis's protocol; over HTTP, use GET /backup"

// cmdRaftBackup also requires permission to run SYNC, because administrators deny SYNC to stop a
// user from dumping all data. The RDB file needs no length prefix, because it ends with a checksum.
func cmdRaftBackup(s caller, args [][]byte, _ *resp.Writer) error {
	o, err := backupOptions(args[1:])
	if err != nil {
		return err
	}
	if s.ID() == 0 {
		return errBackupConnection
	}
	user, sync := s.Account().Name, [][]byte{[]byte("SYNC")}
	if err := s.shared.Auth.Check(user, sync); err != nil {
		s.shared.Auth.AuditDenial(err, auditlog.Denial{User: user, Address: s.ClientAddress(), Reason: "command", Object: "sync", Context: "toplevel"})
		return err
	}
	o.Users = s.shared.Auth.Check(user, [][]byte{[]byte("ACL"), []byte("LIST")}) == nil
	return s.Download(func(ctx context.Context, w io.Writer) error {
		b, err := s.srv.Backups.Take(ctx, o)
		if partial, is := errors.AsType[*backup.GroupsError](err); is {
			return partial.Reply()
		}
		if errors.Is(err, rdbfile.ErrFieldExpiry) {
			return resp.Error("FIELDEXPIRY " + err.Error())
		}
		if errors.Is(err, rdbfile.ErrModules) {
			return resp.Error("ERR " + err.Error())
		}
		if err != nil {
			return err
		}
		defer b.Release()
		line, err := json.Marshal(b.Summary)
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintf(w, "+%s\r\n", line); err != nil {
			return err
		}
		return b.Write(ctx, w, s.shared.Log.With("client", s.Addr(), "user", user))
	}, sync)
}

func backupOptions(args [][]byte) (o backup.Options, err error) {
	const maxTargetLen = 64
	for i := 0; i < len(args); i++ {
		switch word := spec.Upper(args[i]); {
		case word == "DROP-FIELD-EXPIRY":
			o.DropFieldExpiry = true
		case word == "FOR" && i+1 < len(args):
			i++
			if o.For, err = rdbfile.ParseTarget(string(args[i][:min(len(args[i]), maxTargetLen)])); err != nil {
				return o, resp.Error("ERR " + err.Error())
			}
		default:
			return o, resp.ErrSyntax
		}
	}
	return o, nil
}
