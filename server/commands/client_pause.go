package commands

import (
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/clusterwide"
)

const errPauseMode resp.Error = "ERR CLIENT PAUSE mode must be WRITE or ALL"

func cmdClientPause(s caller, args [][]byte, w *resp.Writer) error {
	all := true
	switch {
	case len(args) > 4:
		return resp.SubcommandSyntax(args[0], args[1])
	case len(args) < 4 || spec.Upper(args[3]) == "ALL":
	case spec.Upper(args[3]) == "WRITE":
		all = false
	default:
		return errPauseMode
	}
	duration, err := s.waitTimeout(args[2])
	if err != nil {
		return err
	}
	return replyOKOnSuccess(w, s.change(args, func(v clusterwide.View) error { return v.Pause(duration, all) }))
}

func cmdClientUnpause(s caller, args [][]byte, w *resp.Writer) error {
	return replyOKOnSuccess(w, s.change(args, clusterwide.View.Unpause))
}
