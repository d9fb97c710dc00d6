package importer

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/progress"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/backup/agefile"
)

// Load imports an RDB or AOF file into a destination. Each key is imported atomically. An
// interrupted load cannot be resumed; it starts over.
type Load struct {
	To  Destination // may be nil in a dry run
	Out io.Writer
	// Replace overwrites existing keys. Flush first deletes the keys selected by DB and
	// Prefix or, with no filter, all keys and functions.
	Replace, Flush bool
	// KeepExisting skips the keys and libraries that exist, which are otherwise an error.
	KeepExisting bool
	// DryRun changes nothing and lists everything that would be skipped.
	DryRun bool
	// Scratch is the state machine behind To, if a dry run is to load the file into it as a real run would.
	// Otherwise a dry run keeps no keys in memory.
	Scratch *fsm.Machine
	// Force skips the checks that the data fits into a running cluster, and has no conflicts with its data.
	Force bool
	// DB restricts the import to one database unless it is client.AllDatabases. Prefix restricts it
	// to keys with that prefix. With either filter, functions are not imported. Search indexes belong to
	// database 0, and are not imported with a Prefix.
	DB     int
	Prefix string
	// NoKeys skips all keys of an RDB file.
	NoKeys bool
	// RejectTruncated fails the load of an AOF whose last write is incomplete, after the rest was sent.
	RejectTruncated bool
	// Keys decrypts an RDB file that is encrypted. It may be nil.
	Keys *keyring.Keyring
	// Spare is the memory in bytes that the load may use to be faster. A running cluster loads an RDB
	// file fastest if all of it fits.
	Spare int64
	// ScratchDir is the preferred directory for temporary files; see tempfile.Dir.
	ScratchDir string
	// OnAux, if set, is called for each auxiliary field. Auxiliary fields precede the first key.
	OnAux func(name, value string)
	// OnLoaded, if set, gets the line that reports the loaded keys, in place of Out. It is for a caller that
	// may still discard them.
	OnLoaded func(line string)

	out       *reporter
	w         *fanout
	conv      converter
	size      int64     // total size of the input, or 0 if unknown
	targets   targets   // set by the checks of a running cluster
	held      *heldFile // set by the same checks; may be nil
	exclusive bool      // the import blocks other writes
	matched   bool      // a key has passed the filters
	expired   int64
	commands  int64
	memory    int64 // memory that the keys would use; dry run only

	keptLibraries []string // the code of the file's libraries that KeepExisting skips

	replies heldReplies
}

// ErrIncomplete means that the whole file was read and imported, except for the items that the
// wrapping error lists.
var ErrIncomplete = errors.New("import incomplete")

// RDB loads an RDB file of the given size, which is 0 if unknown. The whole file is checked before
// a running cluster is modified. For that, input that cannot seek is copied to a temporary file, unless Force is set.
func (l *Load) RDB(ctx context.Context, name string, in io.Reader, size int64) error {
	defer l.begin(size)()
	start := time.Now()
	if err := l.connect(ctx, "file "+name); err != nil {
		return err
	}
	in, err := agefile.NewReader(in, l.Keys)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if cluster, running := l.To.(*Cluster); running {
		rewound, done, err := l.checkRDB(ctx, cluster, in)
		if err != nil {
			return fmt.Errorf("%s: %w; nothing was changed", name, err)
		}
		defer done()
		// Ask the real targets whether they are sharded, because in a dry run the fanout does not lead to the cluster.
		in, l.conv.sharded = rewound, l.conv.sharded || l.targets.sharded()
	}
	buffered := bufio.NewReaderSize(in, fileBuffer)
	if l.Flush && l.targets.sharded() && holdsOneGroup(buffered) {
		return fmt.Errorf("%s holds only one group's keys, but --flush would empty all groups: use --replace; nothing was changed", name)
	}
	records, err := rdbfile.NewReader(buffered)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	records.MaxValue = maxStepSize
	if _, l.conv.offline = l.To.(Local); l.conv.offline {
		records.MaxValue = math.MaxInt
	}
	records.SplitAt = l.conv.splitAt()
	if err := l.w.open(system.SharedImport, l.Flush); err != nil {
		return err
	}
	if l.conv.learnVersion(l.w); l.Flush {
		err = l.flush()
	}
	switch {
	case err != nil:
	case l.held.complete() && !l.w.sharded(): // a group may have been added since the check
		err = l.sendHeld(l.held, time.Now().UnixMilli())
	default:
		if err = l.sendRecords(records); err == nil {
			err = rejectAOFTail(buffered)
		}
	}
	if err != nil {
		return l.partialError(name, err)
	}
	return l.finish(start)
}

// holdsOneGroup reports whether an RDB file has the field rdbfile.AuxGroup, without consuming any input.
func holdsOneGroup(in *bufio.Reader) bool {
	head, _ := in.Peek(512) // the field is among the first
	records, err := rdbfile.NewReader(bytes.NewReader(head))
	if err != nil {
		return false
	}
	for {
		r, err := records.Next()
		if err != nil || r.What != rdb.Aux {
			return false
		}
		if string(r.Key) == rdbfile.AuxGroup {
			return true
		}
	}
}

// begin initializes l and returns a cleanup function.
func (l *Load) begin(size int64) (done func()) {
	l.out, l.size = newReporter(l.Out), size
	l.out.listAll, l.conv.out, l.conv.scratchDir = l.DryRun, l.out, l.ScratchDir
	return func() {
		l.out.done()
		l.replies.release()
		if l.w != nil {
			l.w.disconnect()
		}
	}
}

func (l *Load) connect(ctx context.Context, name string) (err error) {
	to := l.To
	if cluster, running := to.(*Cluster); running {
		if l.conv.support, err = cluster.support(ctx); err != nil {
			return err
		}
	}
	if l.DryRun && l.Scratch == nil {
		to = dryRunDestination(&l.memory)
	}
	l.w, err = newFanout(ctx, to, l.out, name[:min(len(name), system.MaxImportText)])
	l.w.beginKeys(sortWindow())
	l.conv.sharded = err == nil && l.w.sharded()
	return err
}

const fileBuffer = 128 << 10

// rejectAOFTail returns an error if commands follow the RDB data. Other trailing bytes are allowed,
// because redis-cli leaves an EOF mark there.
func rejectAOFTail(in *bufio.Reader) error {
	if next, _ := in.Peek(1); len(next) > 0 && (next[0] == '*' || next[0] == '#') {
		return errors.New("commands follow the RDB data, so this is an AOF: rename it to end in .aof")
	}
	return nil
}

func (l *Load) changesCluster() bool {
	_, running := l.To.(*Cluster)
	return running && !l.DryRun
}

func (l *Load) unfiltered() bool { return l.DB == client.AllDatabases && l.Prefix == "" }

func (l *Load) scope() scope {
	s := scope{databases: importstep.AllDatabases, slots: allSlots, prefix: l.Prefix}
	if l.DB != client.AllDatabases {
		s.databases = importstep.OnlyDatabase(l.DB)
	}
	return s
}

// isKey reports whether r is data that the filters apply to.
func isKey(r *rdb.Record) bool { return r.What == rdb.Value || r.What == rdb.Foreign }

// selects reports whether r is a key that passes the filters.
func (l *Load) selects(r *rdb.Record) bool {
	switch {
	case !isKey(r), l.NoKeys:
		return false
	case !l.unfiltered() && (r.Key == nil || l.DB != client.AllDatabases && r.DB != l.DB || !strings.HasPrefix(string(r.Key), l.Prefix)):
		return false
	}
	l.matched = true
	return true
}

// checkPrefix rejects a prefix that has matched nothing and looks like a pattern.
func (l *Load) checkPrefix() error {
	if i := strings.IndexAny(l.Prefix, "*?"); i >= 0 && !l.matched {
		return fmt.Errorf("no key starts with %q: --prefix is not a pattern, so try %q", l.Prefix, l.Prefix[:i])
	}
	return nil
}

// flush deletes the selected keys.
func (l *Load) flush() error {
	if err := l.w.clear(l.scope()); err != nil || !l.unfiltered() {
		return err
	}
	return l.w.home().put(flushFunctions)
}

// sendRecords sends all records of an RDB file.
func (l *Load) sendRecords(records *rdb.Reader) error {
	for n, now := 0, time.Now().UnixMilli(); ; n++ {
		r, err := records.Next()
		if err == io.EOF {
			return nil
		}
		if err == nil {
			err = l.sendRecord(r, now)
		}
		if err == nil {
			err = l.w.keepAlive()
		}
		if err != nil {
			return err
		}
		if n%1024 == 0 || r.Size > stepSize {
			l.show(records.Offset())
		}
	}
}

func (l *Load) show(bytes int64) {
	part := 0.0
	if l.size > 0 {
		part = float64(bytes) / float64(l.size)
	}
	sent, _ := l.w.keyCounts()
	l.out.progress(func(line *progress.Line) { line.Show(sent, bytes, part) })
}

// sendRecord sends r, unless it is a key that is filtered out or has expired by now.
func (l *Load) sendRecord(r *rdb.Record, now int64) error {
	if isReplies(r) {
		return l.holdReplies(r.Value)
	}
	if r.What == rdb.Aux && l.OnAux != nil {
		l.OnAux(string(r.Key), string(r.Value))
	}
	if r.What == rdb.Aux && (l.DB == client.AllDatabases || l.DB == 0) { // indexes belong to database 0
		if err := l.loadIndexes(r); err != nil {
			return err
		}
	}
	if c, is := loadCodeCommand(r, l.Replace || l.Flush); is && l.unfiltered() && !slices.Contains(l.keptLibraries, string(r.Value)) {
		if err := l.w.flushKeys(); err != nil {
			return err
		}
		return l.w.home().put(c)
	}
	switch {
	case !l.selects(r):
		return nil
	case r.Expires != 0 && r.Expires <= now:
		if r.Part <= rdb.FirstPart {
			l.expired++
		}
		return nil
	case r.Part != rdb.Whole && (!l.DryRun || l.Scratch != nil):
		return l.w.putPart(r, &l.conv, l.keepsKeys())
	case r.Part > rdb.FirstPart:
		return l.tryPart(r)
	}
	c, ok := l.conv.key(r)
	if !ok {
		return nil
	}
	c.IfAbsent = l.keepsKeys()
	return l.w.putKey(c)
}

// tryPart checks and measures a later part of a long value in a dry run, which keeps no key between two steps.
func (l *Load) tryPart(r *rdb.Record) error {
	quiet := converter{out: newReporter(io.Discard), offline: l.conv.offline, support: l.conv.support}
	c, ok := quiet.key(r)
	if !ok {
		return nil
	}
	if err := l.w.flushKeys(); err != nil {
		return err
	}
	return l.w.home().put(c)
}

func (l *Load) keepsKeys() bool { return !l.Replace && !l.Flush }

// partialError wraps err with the state in which a failed load has left the cluster.
func (l *Load) partialError(name string, err error) error {
	if !l.changesCluster() {
		return fmt.Errorf("%s: %w", name, err)
	}
	if !l.exclusive && !isTransient(err) { // an open import would delay moves
		_ = l.w.abandon()
	}
	if l.Flush {
		err = fmt.Errorf("%w; --flush may already have deleted the old keys", err)
	}
	if l.exclusive {
		return fmt.Errorf("%s: %w; %s", name, err, partialAOF)
	}
	return fmt.Errorf("%s: %w; only some of the keys were imported, each completely: rerun with --replace or --flush", name, err)
}

// finish waits for the last step, closes the import and prints a summary.
func (l *Load) finish(start time.Time) error {
	err := l.w.flushKeys()
	if err == nil {
		err = l.w.flush()
	}
	if err == nil {
		err = l.sendReplies()
	}
	kept, failed, failure := l.w.total("kept"), l.w.total("failed"), l.w.failure()
	if err == nil {
		err = l.w.awaitFunctions()
	}
	if err == nil {
		err = l.w.closeImport(l.w)
	}
	if err != nil {
		return l.partialError("the last step", err)
	}
	if err := l.checkPrefix(); err != nil {
		return err
	}
	_, accepted := l.w.keyCounts()
	what := plural(accepted-kept, "key")
	if l.commands > 0 {
		what += " and " + plural(l.commands, "command")
	}
	if l.Scratch != nil {
		l.memory = l.Scratch.Bytes()
	}
	switch loaded := fmt.Sprintf("Loaded %s in %s.", what, elapsedSince(start)); {
	case l.DryRun:
		l.out.printf("Nothing was changed. The file has %s; the keys would use %s of maxmemory.", what, progress.Size(l.memory))
	case l.OnLoaded != nil:
		l.OnLoaded(loaded)
	default:
		l.out.printf("%s", loaded)
	}
	if l.expired > 0 {
		l.out.printf("Skipped %s that had expired.", plural(l.expired, "key"))
	}
	if l.Prefix != "" && !l.matched {
		l.out.printf("No key starts with %q.", l.Prefix)
	}
	var missing []string
	if l.changesCluster() {
		if n := l.targets.evictions(l.w.home().ctx); n > 0 && l.Force {
			l.out.printf("Warning: the cluster evicted %s meanwhile.", plural(n, "key"))
		} else if n > 0 {
			missing = append(missing, fmt.Sprintf("the cluster filled up meanwhile, and evicted %s", plural(n, "key")))
		}
	}
	if lost := describeLosses(l.conv.skipped, failed, failure); lost != "" {
		missing = append(missing, lost)
	}
	if !l.conv.offline && strings.HasSuffix(failure, string(resp.ErrBadFormat)) {
		missing = append(missing, fmt.Sprintf("that value is corrupt, or expands to more than %d GB: %s", rdb.MaxDecoded>>30, offlineHint))
	}
	if kept > 0 && l.KeepExisting {
		l.out.printf("Kept %s that already existed.", plural(kept, "key"))
	} else if kept > 0 {
		missing = append(missing, fmt.Sprintf("kept %s that already existed in the cluster (use --replace to overwrite)", plural(kept, "key")))
	}
	if missing != nil {
		return fmt.Errorf("%w: %s", ErrIncomplete, strings.Join(missing, "; "))
	}
	return nil
}

// dryRunDestination returns a state machine that discards its keys after each step, adding their
// memory usage to *memory.
func dryRunDestination(memory *int64) Destination {
	m := newTrial()
	run := NewLocal(m)
	return Local(func(args [][]byte) []byte {
		reply := run(args)
		*memory += m.Bytes()
		run(client.Args("FLUSHALL"))
		return reply
	})
}
