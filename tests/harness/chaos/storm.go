//go:build linux

package chaos

import (
	"context"
	"fmt"

	"github.com/raftkv/raftkv/tests/harness/chaos/storm"
)

// limitMemory restarts the nodes with the memory limit of Profile.Storm. It must follow the upgrade, because the previous
// release does not survive the storm.
func (c *combined) limitMemory() (err error) {
	if !c.Storm {
		return nil
	}
	c.setNow("limiting the memory")
	if c.storm, err = storm.NewOverlay(c.opts.Seed, c.fleet.Nodes, c.groups, c.logf); err != nil {
		return err
	}
	return c.restartAll()
}

// startStorm runs the storm's loads until stop is called, which waits until their keys are deleted.
func (c *combined) startStorm() (stop func()) {
	if !c.Storm {
		return func() {}
	}
	return background(func(ctx context.Context) {
		if err := c.storm.Run(ctx); err != nil {
			c.violate("the storm: %v", err)
		}
	})
}

// checkStorm checks that no node has exceeded its memory limit, and returns a line for the summary.
func (c *combined) checkStorm() string {
	if c.storm == nil {
		return ""
	}
	if err := c.storm.Check(); err != nil {
		c.violate("the storm: %v", err)
		return ""
	}
	return fmt.Sprintf("storm: %s\n", c.storm)
}

// close stops all processes of the run, and removes their cgroups.
func (c *combined) close() {
	if c.run.close(); c.storm == nil {
		return
	}
	if err := c.storm.Close(); err != nil {
		fmt.Fprintln(c.opts.Out, "removing the cgroups:", err)
	}
}
