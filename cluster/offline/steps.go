package offline

import (
	"errors"
	"fmt"
	"io/fs"
)

// step is one part of a change to a data directory. A crash may occur between any two steps.
type step struct {
	name string
	run  func() error
}

// runSteps runs steps until one fails. crash, if not nil, is called before each step; tests return
// an error from it to simulate a crash.
func runSteps(command string, steps []step, crash func(step string) error) error {
	for _, s := range steps {
		if crash != nil {
			if err := crash(s.name); err != nil {
				return err
			}
		}
		if err := s.run(); err != nil {
			return fmt.Errorf("%s, %s: %w", command, s.name, err)
		}
	}
	return nil
}

// ignoreNotExist makes a step idempotent: an earlier run may have moved or removed the file.
func ignoreNotExist(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
