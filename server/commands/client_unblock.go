package commands

import (
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/clusterwide"
)

// cmdClientUnblock validates the TIMEOUT or ERROR option before the client ID, as Redis does. If
// the target is being served at the same moment, it may still receive its element even though the
// reply is 1.
func cmdClientUnblock(s caller, args [][]byte, w *resp.Writer) error {
	withError := false
	if len(args) > 4 {
		return resp.SubcommandSyntax(args[0], args[1])
	}
	if len(args) == 4 {
		switch spec.Upper(args[3]) {
		case "TIMEOUT":
		case "ERROR":
			withError = true
		default:
			return resp.Error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
		}
	}
	id, ok := decimal.ParseInt(args[2])
	if !ok {
		return resp.ErrNotInteger
	}
	var unblocked bool
	err := s.change(args, func(v clusterwide.View) (err error) {
		unblocked, err = v.Unblock(id, withError)
		return err
	})
	w.Int(int64(boolToInt(unblocked)))
	return err
}
