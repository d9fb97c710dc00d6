package importer

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/progress"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// Load imports an RDB or AOF file into a destination. Each key is imported atomically. An
// interrupted load cannot be resumed; it starts over.
type Load struct {
	To  Destination // unused in a dry run
	Out io.Writer
	// Existing keys are kept unless Replace is set. Flush first deletes the keys selected by DB and
	// Prefix or, with no filter, all keys and functions.
	Replace, Flush bool
	// DryRun changes nothing and lists everything that would be skipped.
	DryRun bool
	// DB restricts the import to one database unless it is client.AllDatabases. Prefix restricts it
	// to keys with that prefix. With either filter, functions are not imported.
	DB     int
	Prefix string
	// OnAux, if set, is called for each auxiliary field. Auxiliary fields precede the first key.
	OnAux func(name, value string)

	tell     *teller
	w        *writer
	conv     converter
	size     int64 // total size of the input, or 0 if unknown
	keys     keyTally
	expired  int64
	commands int64
	needs    int64 // memory that the keys would use; dry run only
}

// ErrIncomplete means that the whole file was read and imported, except for the items that the
// wrapping error lists.
var ErrIncomplete = errors.New("not all was taken")

// RDB loads an RDB file of the given size, which is 0 if unknown. If in is seekable, the whole file
// is verified before a running cluster is modified.
func (l *Load) RDB(ctx context.Context, name string, in io.Reader, size int64) error {
	defer l.begin(size)()
	began := time.Now()
	if err := l.connect(ctx, "file "+name); err != nil {
		return err
	}
	if l.changesCluster() {
		if err := l.verify(ctx, in); err != nil {
			return fmt.Errorf("%s: %w; nothing was changed", name, err)
		}
	}
	buffered := bufio.NewReaderSize(in, fileBuffer)
	records, err := rdb.NewReader(buffered)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	records.MaxValue = mostStep
	if _, l.conv.offline = l.To.(Local); l.conv.offline {
		records.MaxValue = math.MaxInt
	}
	if err := l.open(system.SharedImport); err != nil {
		return err
	}
	if err = l.records(records); err == nil {
		err = noCommands(buffered)
	}
	if err != nil {
		return l.brokenOff(name, err)
	}
	return l.end(began)
}

// begin initializes l and returns a cleanup function.
func (l *Load) begin(size int64) (done func()) {
	l.tell, l.size = newTeller(l.Out), size
	l.tell.namesAll, l.conv.tell = l.DryRun, l.tell
	return func() {
		l.tell.done()
		if l.w != nil {
			l.w.hangUp()
		}
	}
}

func (l *Load) connect(ctx context.Context, name string) (err error) {
	to := l.To
	if l.DryRun {
		to = trial(&l.needs)
	}
	l.w, err = connect(ctx, to, l.tell, name[:min(len(name), system.MostImportText)])
	return err
}

// verify reads a seekable file through to its checksum, then rewinds it.
func (l *Load) verify(ctx context.Context, in io.Reader) error {
	file, seeks := in.(io.Seeker)
	if !seeks {
		return nil
	}
	start, err := file.Seek(0, io.SeekCurrent)
	if err != nil {
		return nil // a pipe
	}
	l.tell.show(func(line *progress.Line) { line.Say("Checking the file.") })
	buffered := bufio.NewReaderSize(in, fileBuffer)
	records, err := rdb.NewReader(buffered)
	for err == nil {
		records.SkipValues = true
		if _, err = records.Next(); err == nil {
			err = ctx.Err()
		}
	}
	if err != io.EOF {
		return err
	}
	if err := noCommands(buffered); err != nil {
		return err
	}
	_, err = file.Seek(start, io.SeekStart)
	return err
}

const fileBuffer = 128 << 10

// rejectAOFTail returns an error if commands follow the RDB data. Other trailing bytes are allowed,
// because redis-cli leaves an EOF mark there.
func noCommands(in *bufio.Reader) error {
	if next, _ := in.Peek(1); len(next) > 0 && (next[0] == '*' || next[0] == '#') {
		return errors.New("commands follow the keys, so it is an AOF: import it as a file whose name ends with .aof")
	}
	return nil
}

func (l *Load) changesCluster() bool {
	_, running := l.To.(*Cluster)
	return running && !l.DryRun
}

func (l *Load) whole() bool { return l.DB == client.AllDatabases && l.Prefix == "" }

// open starts the import and, if Flush is set, deletes the selected keys.
func (l *Load) open(mode system.ImportMode) error {
	if err := l.w.open(mode, l.Flush); err != nil || !l.Flush {
		return err
	}
	return l.flush()
}

func (l *Load) flush() error {
	s := scope{databases: allDatabases, slots: allSlots, prefix: l.Prefix}
	if l.DB != client.AllDatabases {
		s.databases &= 1 << l.DB
	}
	if err := l.w.clear(s); err != nil || !l.whole() {
		return err
	}
	return l.w.put(flushFunctions)
}

// sendRecords sends all records of an RDB file.
func (l *Load) records(records *rdb.Reader) error {
	for n, now := 0, time.Now().UnixMilli(); ; n++ {
		r, err := records.Next()
		if err == io.EOF {
			return nil
		}
		if err == nil {
			err = l.record(r, now)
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
	l.tell.show(func(line *progress.Line) { line.Show(l.keys.sent, bytes, part) })
}

// sendRecord sends r, unless it is a key that is filtered out or has expired by now.
func (l *Load) record(r *rdb.Record, now int64) error {
	if r.What == rdb.Aux && l.OnAux != nil {
		l.OnAux(string(r.Key), string(r.Value))
	}
	if c, is := code(r, l.Replace || l.Flush); is && l.whole() {
		if err := l.keys.settle(l.w); err != nil {
			return err
		}
		return l.w.put(c)
	}
	switch {
	case r.What != rdb.Value && r.What != rdb.Foreign:
		return nil
	case !l.whole() && (r.Key == nil || l.DB != client.AllDatabases && r.DB != l.DB || !strings.HasPrefix(string(r.Key), l.Prefix)):
		return nil
	case r.Expires != 0 && r.Expires <= now:
		l.expired++
		return nil
	}
	c, ok := l.conv.key(r)
	if !ok {
		return nil
	}
	c.IfAbsent = !l.Replace && !l.Flush
	return l.keys.put(l.w, c)
}

// partialError wraps err with the state in which a failed load has left the cluster.
func (l *Load) brokenOff(name string, err error) error {
	if !l.changesCluster() {
		return fmt.Errorf("%s: %w", name, err)
	}
	return fmt.Errorf("%s: %w; the cluster has only some of the keys, each of them whole: run this again with --replace or --flush", name, err)
}

// finish waits for the last step, closes the import and prints a summary.
func (l *Load) end(began time.Time) error {
	err := l.keys.settle(l.w)
	if err == nil {
		err = l.w.commit("")
	}
	if err == nil {
		err = l.w.sync()
	}
	kept, failed, failure := number(l.w.reply, "kept"), number(l.w.reply, "failed"), text(l.w.reply, "failure")
	if err == nil {
		err = l.w.endOf(l.w)
	}
	if err != nil {
		return l.brokenOff("the last step", err)
	}
	what := plural(l.keys.accepted()-kept, "key")
	if l.commands > 0 {
		what += " and " + plural(l.commands, "command")
	}
	if l.DryRun {
		l.tell.say("Nothing was changed. The file has %s; the keys count for %s of maxmemory.", what, progress.Size(l.needs))
	} else {
		l.tell.say("Loaded %s in %s.", what, since(began))
	}
	if l.expired > 0 {
		l.tell.say("%s in it had expired.", plural(l.expired, "key"))
	}
	var missing []string
	if lost := losses(l.conv.left, failed, failure); lost != "" {
		missing = append(missing, lost)
	}
	if !l.conv.offline && strings.HasSuffix(failure, string(resp.ErrBadFormat)) {
		missing = append(missing, fmt.Sprintf("that value is damaged, or unpacks to more than %d GB: %s", rdb.Room>>30, onlyOffline))
	}
	if kept > 0 {
		missing = append(missing, fmt.Sprintf("the cluster had %s already and has kept its own (--replace takes those of the file)", plural(kept, "key")))
	}
	if missing != nil {
		return fmt.Errorf("%w: %s", ErrIncomplete, strings.Join(missing, "; "))
	}
	return nil
}

// dryRunDestination returns a state machine that discards its keys after each step, adding their
// memory usage to *memory.
func trial(needs *int64) Destination {
	m := fsm.New()
	run := Applying(m)
	return Local(func(args [][]byte) []byte {
		reply := run(args)
		*needs += m.Bytes()
		run(client.Args("FLUSHALL"))
		return reply
	})
}
