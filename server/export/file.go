package export

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
)

// Handshake holds the options that a client has set with REPLCONF.
type Handshake struct {
	EOF     bool // accepts an EOF marker instead of a length prefix
	Psync2  bool // accepts an ID in +CONTINUE
	Modules bool // has all module types; only raftkv import announces this
	RDBOnly bool // wants no commands after the file
	Content rdbfile.Content
	// MinTarget is the oldest server version that the client can be; zero if unknown.
	MinTarget rdbfile.Target
	Host      string // the replica's listening address
	Port      int
}

// Client is a connection that has sent SYNC or PSYNC.
type Client struct {
	Handshake
	Log *slog.Logger
	// Permitted returns an error if the user has lost permission to run SYNC or PSYNC.
	Permitted func() error
	// Disconnect closes the connection.
	Disconnect func()
}

// ErrTooManyTransfers is returned when MaxFiles transfers are in progress.
var ErrTooManyTransfers = fmt.Errorf("this node sends %d RDB files already; try again later, or ask another node", MaxFiles)

// SendFile sends an RDB file of the current state, with the auxiliary fields returned by aux. If there are any,
// the file is a backup, and also has the sessions and idempotency keys.
// Unless export-target is set, the file targets the oldest Redis that can hold all the data.
func (x *Exports) SendFile(ctx context.Context, w io.Writer, c *Client, aux func(*fsm.Snapshot) []rdbfile.AuxField) error {
	release, err := x.acquireFile()
	if err != nil {
		return err
	}
	defer release()
	// If any keys have expired, advance the replicated clock so that the file omits them.
	now, err := x.cluster.FollowerBarrier(ctx)
	if due, hasDue := x.machine.NextDue(); err == nil && hasDue && due <= now {
		err = x.cluster.Tick(ctx, now)
	}
	if err != nil {
		return err
	}
	snap := x.machine.Snapshot()
	defer snap.Release()
	defer x.trackTransfer(c)()
	d := x.dialectOf(&c.Handshake, "")
	fields := aux(snap)
	file, err := c.prepareRDB(snap, d, rdbfile.Options{Aux: fields, Replies: len(fields) > 0})
	if err != nil {
		return err
	}
	if n := file.TimedHashes(); n > 0 && d.target == (rdbfile.Target{}) {
		c.Log.Warn("only Redis 7.4 and later can load this RDB file, because it contains hash field TTLs", "hashes", n)
	}
	if n := file.ModuleKeys(); n > 0 && d.target == (rdbfile.Target{}) {
		c.Log.Warn("only a server with modules, such as Redis 8, can load this RDB file, because it contains JSON documents, time series or probabilistic types", "keys", n)
	}
	if n := file.EdgeStreams(); n > 0 && d.target.HasOldListpacks() {
		c.Log.Warn("RDB file is incompatible with Redis 8.8 and Valkey 9.1, which changed the encoding of stream values; see export-target", "streams", n)
	}
	return c.send(ctx, w, file, snap.Position().Index)
}

// ShareFiles replaces the semaphore that limits RDB transfers, so that backups can count toward the
// same limit. sem must have capacity MaxFiles. ShareFiles must be called before the first export.
func (x *Exports) ShareFiles(sem chan struct{}) { x.fileSlots = sem }

// AbandonFiles disconnects the clients that are receiving an RDB file, which frees its snapshot.
func (x *Exports) AbandonFiles() {
	x.mu.Lock()
	clients := slices.Collect(maps.Keys(x.transfers))
	x.mu.Unlock()
	for _, c := range clients {
		c.Log.Warn("abandoning an RDB transfer, because this node is short of memory")
		c.Disconnect()
	}
}

// trackTransfer registers c with AbandonFiles until done is called.
func (x *Exports) trackTransfer(c *Client) (done func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.transfers[c] = true
	return func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		delete(x.transfers, c)
	}
}

func (x *Exports) acquireFile() (release func(), err error) {
	select {
	case x.fileSlots <- struct{}{}:
		return func() { <-x.fileSlots }, nil
	default:
		return nil, ErrTooManyTransfers
	}
}

// indexesOmitted is logged with the commands as a []byte, which marks them as user data: they include synonyms and the words
// of dictionaries.
const indexesOmitted = "the export omits search indexes and spelling dictionaries; set export-target to a Redis with the search module, or run these commands there (hide-user-data-from-log no shows them)"

// prepareRDB prepares the RDB file for snap and logs any data loss.
func (c *Client) prepareRDB(snap *fsm.Snapshot, d dialect, o rdbfile.Options) (*rdbfile.File, error) {
	o.Content, o.For, o.DropFieldExpiry = c.Content, d.target, d.dropTTLs
	if d.builtIn { // it reads RaftKV's own form of indexes
		o.For = o.For.WithoutIndexes()
	}
	file, err := snap.RDB(o)
	if rdbfile.IsRefusal(err) {
		err = withSettingHint(err)
		c.Log.Warn("export rejected", "error", err)
	}
	if err != nil {
		return nil, err
	}
	if lost := file.Dropped(); lost != nil {
		c.Log.Warn("dropping hash field TTLs from export", "hashes", lost.Hashes, "which", lost.Error())
	}
	if lines := file.IndexCommands(); len(lines) > 0 && !d.builtIn {
		c.Log.Warn(indexesOmitted, "commands", []byte(strings.Join(lines, "\n")))
	}
	needsSearch, losses := file.NeedsSearch()
	if needsSearch {
		c.Log.Info("the RDB file needs the search module; for a server without it, add " + rdbfile.NoIndexes + " to export-target")
	}
	for _, loss := range losses {
		c.Log.Warn("the export changes or omits a search index", "which", loss)
	}
	return file, nil
}

// send transfers file with the framing that the client supports.
func (c *Client) send(ctx context.Context, w io.Writer, file *rdbfile.File, index uint64) (err error) {
	if c.EOF {
		if !file.Omitted() {
			file.SinglePass()
		}
		err = sendWithEOFMarker(w, file)
	} else {
		err = sendWithLength(&keepAlive{ctx: ctx, w: w, now: time.Now, last: time.Now()}, file)
	}
	log := c.Log.With("index", index, "keys", file.Keys())
	if err != nil {
		log.Warn("RDB transfer failed", "error", err)
		return err
	}
	log.Info("RDB transfer complete")
	return nil
}
