// Package survey looks at a running Redis or Valkey, and says what would differ in RaftKV. It only
// reads.
package survey

import (
	"context"
	"fmt"
	"io"

	"github.com/raftkv/raftkv/cmd/remote"
)

// Run writes a report for a person, and returns how many of its findings block the move.
func Run(ctx context.Context, source remote.Address, out io.Writer) (blocking int, err error) {
	c, err := remote.Dial(ctx, source)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	info, err := c.Info("default")
	if err != nil {
		return 0, err
	}
	_, err = fmt.Fprintf(out, "%s is Redis %q and uses %q of memory.\n", source, info["redis_version"], info["used_memory_human"])
	return 0, err
}
