package importer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/resp"
)

// checkConflicts returns an error if the cluster's keys or functions would keep a part of the file out. A real
// load then stores the rest and names what it skipped, which is how deleted keys are recovered.
func (c *fileCheck) checkConflicts() error {
	if c.Flush || c.Force || !c.DryRun && !c.KeepExisting {
		return nil
	}
	for _, check := range []func() error{c.checkExistingKeys, c.checkFunctions} {
		if err := check(); isUnavailable(err) {
			c.out.printf("Warning: cannot check for conflicts with the cluster's data: %v.", err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (c *fileCheck) checkExistingKeys() error {
	if c.Replace || c.KeepExisting || !slices.ContainsFunc(c.targets, func(t *target) bool { return !t.empty }) {
		return nil
	}
	var existing int64
	err := c.askEachKey([]string{"EXISTS"}, func(_ *target, found, _ int64) { existing += found })
	if existing > 0 {
		return fmt.Errorf("the load would have kept %s that already existed in the cluster: use --replace to overwrite, or --keep-existing if that is intended",
			plural(existing, "key"))
	}
	return err
}

// checkFunctions loads the cluster's libraries, and then the file's, into an empty state machine.
func (c *fileCheck) checkFunctions() error {
	if len(c.libraries) == 0 {
		return nil
	}
	var live resp.Value
	err := c.targets[0].with(c.ctx, func(conn *client.Conn) (err error) {
		live, err = conn.Do("FUNCTION", "LIST", "WITHCODE")
		return err
	})
	if err != nil {
		return err
	}
	run := NewLocal(fsm.New())
	for _, library := range live.Elems {
		run(client.Args("FUNCTION", "LOAD", stringField(library, "library_code")))
	}
	for _, code := range c.libraries {
		load, _ := loadCodeCommand(&rdb.Record{What: rdb.Library, Value: code}, c.Replace)
		reply := run(load.Args)
		if c.KeepExisting && bytes.HasPrefix(reply, []byte("-ERR Library '")) {
			c.keptLibraries = append(c.keptLibraries, string(code))
		} else if bytes.HasSuffix(reply, []byte(" already exists\r\n")) {
			return fmt.Errorf("a library conflicts with the cluster's (%s): remove that with FUNCTION DELETE, or use --replace or --keep-existing if their names are equal",
				bytes.TrimSpace(reply[1:]))
		}
	}
	return nil
}

// checkEmpty predicts, for a dry run, that an exclusive import cannot open. The keys of an unfinished import do not count.
func (t *target) checkEmpty(ctx context.Context) error {
	if t.hasKeys && t.checkImports(ctx) == nil {
		return errors.New(t.String() + " is not empty: use --flush to delete its keys")
	}
	return nil
}
