package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/raftkv/raftkv/cmd/internal/client"
)

// RollBack removes the fences of a cut-over from a source and from its configuration files. It may be repeated.
func RollBack(ctx context.Context, a client.Address, out io.Writer) error {
	report := newReporter(out)
	s, err := discover(ctx, a)
	if err != nil {
		return err
	}
	if err := s.checkCutOver(); err != nil {
		return err
	}
	for _, m := range s.masters {
		if failure := removeFence(ctx, m.address, true, report); failure != nil {
			err = errors.Join(err, fmt.Errorf("cannot roll back %s: %w", m.address, failure))
		}
	}
	for _, node := range s.nodes { // a fenced master may have become a replica
		if slices.ContainsFunc(s.masters, func(m master) bool { return m.address == node }) {
			continue
		}
		if failure := removeFence(ctx, node, false, report); failure != nil {
			report.printf("Not checked: %s, which is not a master now (%v). If it was one at the cut-over, run this command again later.", node, failure)
		}
	}
	if err == nil {
		report.printf("Rolled back. Point your applications at the source. Writes that RaftKV has accepted since the cut-over were not copied back.")
	}
	return err
}

// removeFence restores one server's settings. On a master, it saves them to the configuration file even if they were
// restored already, because the file may still have the fence.
func removeFence(ctx context.Context, a client.Address, isMaster bool, report *reporter) error {
	c, err := client.Dial(ctx, a)
	if err != nil {
		return err
	}
	defer c.Close()
	f := &fence{c: c}
	if err := f.readSettings(); err != nil {
		return err
	}
	switch {
	case isFence(f.oldCount):
		if err := f.lower(); err != nil {
			return err
		}
		report.printf("%s accepts writes again.", a)
	case isMaster:
		report.printf("%s was not blocked by a cut-over.", a)
	default:
		return nil
	}
	if info, err := c.Info("server"); err == nil && info["config_file"] == "" {
		return nil
	}
	if _, err := c.Do("CONFIG", "REWRITE"); err != nil {
		return fmt.Errorf("CONFIG REWRITE: %w; if its configuration file sets %s to a number that ends in %s, correct that before it restarts", err, f.countSetting, fenceSuffix)
	}
	return nil
}
