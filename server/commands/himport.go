package commands

import (
	"strings"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/fieldset"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

func himportCommands() []command { return []command{declHimport()} }

// declHimport declares the subcommands of HIMPORT that concern the connection. HIMPORT SET is a data command.
func declHimport() command {
	all := command{Command: fieldset.Container}
	for _, c := range fieldset.Commands() {
		run := func(s caller, args [][]byte, w *resp.Writer) error {
			// Clients probe for HIMPORT with these commands, so they must not work before HIMPORT SET does.
			if v := s.shared.Machine.Version(); v != 0 && v < feature.Redis810 {
				unknown := strings.TrimSpace(resp.UnknownCommand(args).Error())
				return resp.Error(unknown + " (" + feature.Unavailable(feature.Redis810, v) + ")")
			}
			return s.ChangeFieldsets(c.Run, args, w)
		}
		all.sub = append(all.sub, command{Command: c.Command, Ordering: early, run: run, fieldsets: c.Run})
	}
	all.sub = append(all.sub, helpCommand(all.Name, spec.Hash, spec.Loading|spec.Stale, all.Since))
	return all
}
