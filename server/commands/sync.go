package commands

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

// The part of Redis's replication by which redis-cli fetches an RDB file. Sources:
// valkey/src/valkey-cli.c:getRDB, valkey/src/replication.c:replconfCommand.

func syncCommands() []command {
	d := &downloads{wishes: make(map[int64]wish), running: make(chan struct{}, mostDownloads)}
	return []command{declReplconf(d), declSync(d)}
}

// mostDownloads is how many RDB files a node sends at once. For each, it keeps the old form
// of all data that changes meanwhile.
const mostDownloads = 2

// downloads is what REPLCONF and SYNC of one server share.
type downloads struct {
	running chan struct{} // has an element for each

	mu     sync.Mutex
	wishes map[int64]wish // guarded by mu: by the ids of the clients that have sent REPLCONF
}

// wish is what a client has said with REPLCONF.
type wish struct {
	eof      bool // a mark may end the file, so its length need not come first
	rdbOnly  bool // it expects no commands after the file
	filtered bool
	content  fsm.RDBContent
}

// wishOf returns a client's wish. said is false if it has never sent REPLCONF.
func (d *downloads) wishOf(s caller) (w wish, said bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if w, said = d.wishes[s.ID()]; !said {
		w.content = fsm.RDBAll
	}
	return w, said
}

// note keeps a client's wish until its connection ends.
func (d *downloads) note(s caller, w wish) {
	id := s.ID()
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, said := d.wishes[id]; !said {
		context.AfterFunc(s.Context(), func() {
			d.mu.Lock()
			defer d.mu.Unlock()
			delete(d.wishes, id)
		})
	}
	d.wishes[id] = w
}

const (
	errReplconfReplica resp.Error = "ERR REPLCONF is not available: " + insteadSync
	errSyncReplica     resp.Error = "ERR SYNC is not available: " + insteadSync
	errSyncConnection  resp.Error = "ERR an RDB file can only be fetched over a connection of Redis's protocol"
	errSyncFilter      resp.Error = "ERR Filtered replica requires EOF capability"
	errRDBOnlyRange    resp.Error = "ERR value is out of range, value must between 0 and 1"
)

var errSyncBusy = resp.Error(fmt.Sprintf("ERR this node sends %d RDB files already; try again later, or ask another node", mostDownloads))

func declReplconf(d *downloads) command {
	return command{
		Command: spec.Command{
			Name: "REPLCONF", Arity: -1, Group: spec.Server, Since: "3.0.0", Cost: "O(1)",
			Flags:   spec.Admin | spec.NoScript | spec.Loading | spec.Stale | spec.AllowBusy,
			Summary: "Says how SYNC sends its RDB file. The options are capa, rdb-only and rdb-filter-only; those of replicas are refused.",
		},
		run: d.cmdReplconf,
	}
}

func (d *downloads) cmdReplconf(s caller, args [][]byte, w *resp.Writer) error {
	switch {
	case len(args)%2 == 0:
		return resp.ErrSyntax
	case s.ID() == 0:
		return errSyncConnection
	}
	wish, _ := d.wishOf(s)
	d.note(s, wish) // a replica goes on after an error, and SYNC must still know it
	for i := 1; i < len(args); i += 2 {
		if err := wish.set(args[i], args[i+1]); err != nil {
			return err
		}
	}
	d.note(s, wish)
	w.OK()
	return nil
}

// set takes an option of REPLCONF.
func (w *wish) set(option, value []byte) error {
	const shown = 128
	switch spec.Upper(option) {
	case "CAPA": // what else a client can do is no error
		w.eof = w.eof || spec.Upper(value) == "EOF"
	case "RDB-ONLY":
		n, ok := decimal.ParseInt(value)
		if !ok {
			return resp.ErrNotInteger
		}
		if n != 0 && n != 1 {
			return errRDBOnlyRange
		}
		w.rdbOnly = n == 1
	case "RDB-FILTER-ONLY":
		w.filtered, w.content = true, 0
		for part := range strings.FieldsSeq(string(value)) {
			if !strings.EqualFold(part, "functions") {
				return resp.Error("ERR Unsupported rdb-filter-only option: " + part[:min(len(part), shown)])
			}
			w.content = fsm.RDBLibraries
		}
	case "LISTENING-PORT", "IP-ADDRESS", "ACK", "GETACK", "VERSION", "RDB-CHANNEL", "SET-RDB-CLIENT-ID":
		return errReplconfReplica
	default:
		return resp.Error("ERR Unrecognized REPLCONF option: " + string(option[:min(len(option), shown)]))
	}
	return nil
}

func declSync(d *downloads) command {
	return command{
		Command: spec.Command{
			Name: "SYNC", Group: spec.Server, Since: "1.0.0", Cost: "O(N), where N is the size of the data",
			Flags:   spec.Admin | spec.NoScript | spec.NoAsyncLoading | spec.NoMulti,
			Summary: "Sends all data as an RDB file and closes the connection, for redis-cli --rdb. Replicas are refused.",
		},
		run: forAll(d.cmdSync),
	}
}

// cmdSync knows a replica by its REPLCONF without rdb-only. A SYNC without any REPLCONF gets
// the file: redis-cli --cluster backup sends that.
func (d *downloads) cmdSync(s caller, _ [][]byte, _ *resp.Writer) error {
	wish, said := d.wishOf(s)
	switch {
	case s.ID() == 0:
		return errSyncConnection
	case said && !wish.rdbOnly:
		return errSyncReplica
	case wish.filtered && !wish.eof:
		return errSyncFilter
	}
	return s.Download(func(ctx context.Context, w io.Writer) error {
		select {
		case d.running <- struct{}{}:
			defer func() { <-d.running }()
		default:
			return errSyncBusy
		}
		if err := s.awaitCurrent(ctx); err != nil {
			return err
		}
		return s.sendRDB(ctx, w, wish)
	})
}

// awaitCurrent waits until this node has every acknowledged write, and the log says of all keys
// whose time is over that they have expired.
func (s caller) awaitCurrent(ctx context.Context) error {
	now, err := s.Replicator.FollowerBarrier(ctx)
	if due, some := s.Machine.NextDue(); err == nil && some && due <= now {
		return s.Replicator.Tick(ctx, now)
	}
	return err
}

// sendRDB sends the current state.
func (s caller) sendRDB(ctx context.Context, w io.Writer, wish wish) (err error) {
	snap := s.Machine.Snapshot()
	defer snap.Release()
	file, err := snap.RDB(fsm.RDBOptions{Content: wish.content})
	if err != nil {
		return err
	}
	log := s.Log.With("client", s.Addr(), "user", s.Account().Name, "index", snap.Position().Index, "keys", file.Keys())
	if n := file.TimedHashes(); n > 0 {
		log.Warn("only Redis 7.4 and later can load this RDB file, because hashes have fields that expire", "hashes", n)
	}
	if wish.eof {
		err = sendMarked(w, file)
	} else {
		err = sendSized(&keepAlive{ctx: ctx, w: w, now: s.Now, last: s.Now()}, file)
	}
	if err != nil {
		log.Warn("an RDB file was not sent to its end", "error", err)
		return err
	}
	log.Info("an RDB file was sent")
	return nil
}

// sendMarked sends a file between two copies of a random mark.
func sendMarked(w io.Writer, file io.WriterTo) error {
	var random [20]byte         // clients expect 40 characters
	_, _ = rand.Read(random[:]) // never fails
	mark := hex.EncodeToString(random[:])
	if _, err := io.WriteString(w, "$EOF:"+mark+"\r\n"); err != nil {
		return err
	}
	if _, err := file.WriteTo(w); err != nil {
		return err
	}
	_, err := io.WriteString(w, mark)
	return err
}

// sendSized sends a file after its length. To learn that, it makes the file twice, which needs
// neither memory nor room on the disk.
func sendSized(k *keepAlive, file io.WriterTo) error {
	size, err := file.WriteTo(k)
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintf(k.w, "$%d\r\n", size); err != nil {
		return err
	}
	_, err = file.WriteTo(k.w)
	return err
}

// keepAlive drops what it is given. Meanwhile it sends the client a newline each second, as
// Redis does while it makes the file.
type keepAlive struct {
	ctx  context.Context
	w    io.Writer
	now  func() time.Time
	last time.Time
}

func (k *keepAlive) Write(b []byte) (int, error) {
	if now := k.now(); now.Sub(k.last) >= time.Second {
		k.last = now
		if _, err := io.WriteString(k.w, "\n"); err != nil {
			return 0, err
		}
	}
	return len(b), k.ctx.Err()
}
