package commands

import (
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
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
	s.Pause.Begin(duration, all)
	w.OK()
	return nil
}

func cmdClientUnpause(s caller, _ [][]byte, w *resp.Writer) error {
	s.Pause.End()
	w.OK()
	return nil
}
