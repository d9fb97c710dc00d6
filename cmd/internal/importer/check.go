package importer

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/progress"
	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
)

// checkRDB checks that a file is intact, and that the cluster can take it. It returns the file's content from
// the start, and a function that releases it.
func (l *Load) checkRDB(ctx context.Context, cluster *Cluster, in io.Reader) (_ io.Reader, done func(), err error) {
	if l.targets, err = findTargets(ctx, cluster, l.out); err != nil {
		return nil, nil, err
	}
	l.out.progress(func(line *progress.Line) { line.Set("Checking the file.") })
	c, done := &fileCheck{Load: l, ctx: ctx}, func() {}
	if file, seeks := in.(io.ReadSeeker); seeks {
		if start, err := file.Seek(0, io.SeekCurrent); err == nil { // it fails for a pipe
			c.file, c.start = file, start
		}
	}
	if c.file == nil && l.Force {
		return in, done, nil
	}
	if c.file == nil {
		if c.file, done, err = spool(in); err != nil {
			return nil, nil, fmt.Errorf("cannot keep a copy to check it: %w; set TMPDIR, or use --force to skip the checks", err)
		}
	}
	if err = c.run(); err == nil {
		_, err = c.file.Seek(c.start, io.SeekStart)
	}
	if err != nil {
		done()
	}
	return c.file, done, err
}

// fileCheck compares an RDB file with the cluster, without changing it.
type fileCheck struct {
	*Load
	ctx   context.Context
	file  io.ReadSeeker
	start int64
	size  func(importstep.Command) int64 // a method of sizer

	libraries [][]byte // the code of those to be loaded; set by eachKey
}

// sizedKey is the command that stores a key, and the key's size in memory and in the file.
type sizedKey struct {
	importstep.Command
	record         *rdb.Record // of a long value, its last part
	memory, stored int64
}

// sampleStep collects the first command of each name for target.checkStep.
type sampleStep struct {
	step  []byte
	names map[string]bool
}

func (s *sampleStep) add(c importstep.Command) {
	const maxArgs, maxArgSize = 256, 1 << 10
	if s.names[string(c.Args[0])] || len(c.Args) > maxArgs {
		return
	}
	if s.names == nil {
		s.names = make(map[string]bool)
	}
	c.Args = slices.Clone(c.Args)
	for i, arg := range c.Args {
		c.Args[i] = arg[:min(len(arg), maxArgSize)]
	}
	s.step, s.names[string(c.Args[0])] = importstep.Append(s.step, c), true
}

func (c *fileCheck) run() error {
	sizes := newSizer()
	c.size = sizes.bound
	var sample sampleStep
	c.held = c.newHeldFile()
	err := c.eachKey(c.held, func(t *target, k sizedKey) error {
		t.add(k)
		t.stored += k.stored
		if sample.add(k.Command); k.record.Part != rdb.Whole {
			for _, c := range longCommands(k.record) {
				sample.add(c)
			}
		}
		return nil
	})
	if err = cmp.Or(err, c.checkPrefix()); err != nil {
		return err
	}
	if c.Flush && c.unfiltered() {
		sample.add(flushFunctions)
	}
	for _, t := range c.targets {
		if err := c.checkTarget(t, sample.step); err != nil {
			return err
		}
	}
	if err := c.checkConflicts(); err != nil {
		return err
	}
	if c.targets.checkMemory() == nil { // even if no key is replaced
		return nil
	}
	c.size = sizes.exact
	return c.checkExactly()
}

func (c *fileCheck) checkExactly() error {
	for _, t := range c.targets {
		t.adds, t.tier.fileSize, t.tier.fileResident = 0, 0, 0
	}
	err := c.eachKey(nil, func(t *target, k sizedKey) error {
		t.add(k)
		return nil
	})
	if err != nil || c.targets.checkMemory() == nil {
		return err
	}
	if err := c.credit(); isUnavailable(err) {
		c.out.printf("Assuming that the cluster's keys stay, because they cannot be measured: %v.", err)
	} else if err != nil {
		return err
	}
	return c.targets.checkMemory()
}

func (c *fileCheck) checkTarget(t *target, sample []byte) error {
	err := t.checkStep(c.ctx, "RUN", string(sample))
	if err == nil && c.DryRun { // otherwise OPEN checks it
		err = t.checkImports(c.ctx)
	}
	if err == nil && c.Flush {
		err = t.checkStep(c.ctx, "CLEAR", fmt.Sprint(c.scope().databases), "0", strconv.Itoa(allSlots[0].last), c.Prefix)
	}
	if err == nil && t.stored > 0 {
		err = t.checkDisks(c.ctx, c.Flush && c.unfiltered())
	}
	return err
}

// eachKey reads the file through to its checksum. Unless Force is set, it calls fn for each key to be loaded.
// It adds the records to held, which may be nil.
func (c *fileCheck) eachKey(held *heldFile, fn func(*target, sizedKey) error) error {
	if _, err := c.file.Seek(c.start, io.SeekStart); err != nil {
		return err
	}
	buffered := bufio.NewReaderSize(c.file, fileBuffer)
	records, err := rdbfile.NewReader(buffered)
	if err != nil {
		return err
	}
	records.MaxValue, records.SkipValues, records.SplitAt = maxStepSize, c.Force, c.conv.splitAt()
	c.libraries = nil
	conv, now := converter{out: newReporter(io.Discard), support: c.conv.support}, time.Now().UnixMilli()
	for k := (sizedKey{}); ; {
		offset := records.Offset()
		r, err := records.Next()
		if err == io.EOF {
			return rejectAOFTail(buffered)
		}
		if err = cmp.Or(err, c.ctx.Err()); err != nil {
			return err
		}
		if r.What == rdb.Library && c.unfiltered() {
			c.libraries = append(c.libraries, slices.Clone(r.Value))
		}
		if cmd, ok := c.convert(r, &conv, now, held); ok {
			k = sizedKey{cmd, r, k.memory + c.size(cmd), k.stored + records.Offset() - offset}
		}
		if k.record == nil || r.Part == rdb.FirstPart || r.Part == rdb.MiddlePart {
			continue
		}
		if err := fn(c.targets.ownerOf(r.Key), k); err != nil {
			return err
		}
		k = sizedKey{}
	}
}

// convert returns the command for r, if r is a key to be loaded, and adds to held what the load needs of r.
func (c *fileCheck) convert(r *rdb.Record, conv *converter, now int64, held *heldFile) (cmd importstep.Command, ok bool) {
	switch {
	case !isKey(r):
		held.addRecord(r)
	case !c.selects(r) || c.Force:
	case r.Expires != 0 && r.Expires <= now:
		if r.Part <= rdb.FirstPart {
			held.addExpired()
		}
	default:
		// Whether the cluster knows a module's type may become clear only once the import is open.
		if cmd, ok = conv.key(r); ok && (r.Kind != rdb.Module || conv.version != 0) {
			cmd.IfAbsent = c.keepsKeys()
			held.addKey(r, cmd)
		} else {
			held.addRecord(r)
		}
	}
	return cmd, ok
}

// credit accounts for the cluster's keys that the load deletes, replaces or keeps.
func (c *fileCheck) credit() error {
	if !c.Flush {
		return c.creditExisting()
	}
	for _, t := range c.targets {
		if c.unfiltered() {
			t.frees = t.used
			continue
		}
		for _, db := range t.databases {
			if !c.scope().databases.Contains(db) {
				continue
			}
			err := t.with(c.ctx, func(conn *client.Conn) error {
				n, err := prefixUsage(conn, db, c.Prefix)
				t.frees += n
				return err
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// keyBatch holds keys of one database, and their sizes according to the file.
type keyBatch struct {
	db    int
	keys  []string
	sizes []int64
}

func (c *fileCheck) creditExisting() error {
	return c.askEachKey(memoryUsage, func(t *target, live, size int64) {
		if c.Replace {
			t.frees += min(live, size) // a key that shrinks may come last
		} else if live > 0 {
			t.adds -= size
		}
	})
}

// askEachKey runs a command on each key of the file, and calls fn with the reply and the key's size according to the file.
func (c *fileCheck) askEachKey(command []string, fn func(t *target, reply, size int64)) error {
	pending := make(map[*target]keyBatch)
	ask := func(t *target) error {
		b := pending[t]
		delete(pending, t)
		return t.with(c.ctx, func(conn *client.Conn) error {
			replies, err := askKeys(conn, command, b.db, b.keys)
			for i, reply := range replies {
				fn(t, reply, b.sizes[i])
			}
			return err
		})
	}
	err := c.eachKey(nil, func(t *target, k sizedKey) (err error) {
		if b := pending[t]; b.db != k.DB || len(b.keys) == usageBatch {
			err = ask(t)
		}
		b := pending[t]
		pending[t] = keyBatch{k.DB, append(b.keys, string(k.Args[1])), append(b.sizes, k.memory)}
		return err
	})
	for i := 0; i < len(c.targets) && err == nil; i++ {
		err = ask(c.targets[i])
	}
	return err
}
