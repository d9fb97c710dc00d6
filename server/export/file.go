package export

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/raftkv/raftkv/fsm"
)

// Wish is what a client has said with REPLCONF.
type Wish struct {
	EOF     bool // a mark may end the file, so its length need not come first
	Psync2  bool // CONTINUE may have an id
	RDBOnly bool // it expects no commands after the file
	Content fsm.RDBContent
	// Told is the server that it certainly is, or a later one; zero if it has not told.
	Told fsm.RDBTarget
	Host string // where it listens
	Port int
}

// Client is one that has sent SYNC or PSYNC.
type Client struct {
	Wish
	Log *slog.Logger
	// Permitted returns an error once its user may no longer run that command.
	Permitted func() error
	// Cut closes its connection.
	Cut func()
}

// ErrFiles refuses a further RDB file.
var ErrFiles = fmt.Errorf("this node sends %d RDB files already; try again later, or ask another node", MostFiles)

// SendFile sends the current state and nothing after it. aux returns further fields for the file.
// Without export-target the file is for the oldest Redis that holds all of the data.
func (x *Exports) SendFile(ctx context.Context, w io.Writer, c *Client, aux func(*fsm.Snapshot) []fsm.AuxField) error {
	release, err := x.takeFile()
	if err != nil {
		return err
	}
	defer release()
	// Afterwards the log says of all keys whose time is over that they have expired.
	now, err := x.cluster.FollowerBarrier(ctx)
	if due, some := x.machine.NextDue(); err == nil && some && due <= now {
		err = x.cluster.Tick(ctx, now)
	}
	if err != nil {
		return err
	}
	snap := x.machine.Snapshot()
	defer snap.Release()
	d := x.dialectOf(c.Told, "")
	file, err := c.file(snap, d, fsm.RDBOptions{Aux: aux(snap)})
	if err != nil {
		return err
	}
	if n := file.TimedHashes(); n > 0 && d.target == 0 {
		c.Log.Warn("only Redis 7.4 and later can load this RDB file, because hashes have fields that expire", "hashes", n)
	}
	if n := file.EdgeStreams(); n > 0 && d.target.HasOldListpacks() {
		c.Log.Warn("this RDB file does not suit Redis 8.8 or Valkey 9.1, which changed the encoding of a value in a stream; see export-target", "streams", n)
	}
	return c.send(ctx, w, file, snap.Position().Index)
}

// ShareFiles makes exports count their files together with others: each holds an element of turns,
// which has room for MostFiles. Call it before the first export.
func (x *Exports) ShareFiles(turns chan struct{}) { x.files = turns }

func (x *Exports) takeFile() (release func(), err error) {
	select {
	case x.files <- struct{}{}:
		return func() { <-x.files }, nil
	default:
		return nil, ErrFiles
	}
}

// file makes the RDB file of a snapshot, and logs what is lost in it. It completes the options.
func (c *Client) file(snap *fsm.Snapshot, d dialect, o fsm.RDBOptions) (*fsm.RDB, error) {
	o.Content, o.For, o.DropFieldExpiry = c.Content, d.target, d.drops
	file, err := snap.RDB(o)
	if errors.Is(err, fsm.ErrFieldExpiry) {
		err = fmt.Errorf("%w; %s", err, waysOut)
		c.Log.Warn("an export is refused", "error", err)
	}
	if err != nil {
		return nil, err
	}
	if lost := file.Dropped(); lost != nil {
		c.Log.Warn("fields lose their expiry in an export", "hashes", lost.Hashes, "which", lost.Error())
	}
	return file, nil
}

// send sends a file in the way that the client knows.
func (c *Client) send(ctx context.Context, w io.Writer, file *fsm.RDB, index uint64) (err error) {
	if c.EOF {
		if !file.Omitted() {
			file.Once()
		}
		err = sendMarked(w, file)
	} else {
		err = sendSized(&keepAlive{ctx: ctx, w: w, now: time.Now, last: time.Now()}, file)
	}
	log := c.Log.With("index", index, "keys", file.Keys())
	if err != nil {
		log.Warn("an RDB file was not sent to its end", "error", err)
		return err
	}
	log.Info("an RDB file was sent")
	return nil
}
