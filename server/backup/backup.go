// Package backup makes backups of a running node: RDB files of one moment, with what Redis has no
// place for in auxiliary fields. It writes them to whoever asks, and on a schedule. It knows no
// connections and no rights: the caller says whether the users may be in a file.
package backup

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"strconv"
	"sync"
	"time"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/backup/store"
)

// MostAtOnce is how many RDB files a node writes at once, in all ways together. For each, it keeps
// the old form of all data that changes meanwhile.
const MostAtOnce = 2

// ErrBusy says that MostAtOnce files are being written.
var ErrBusy = resp.Error(fmt.Sprintf("ERR this node sends %d RDB files already; try again later, or ask another node", MostAtOnce))

// auxTaken is the auxiliary field with a backup's Time, in Unix milliseconds. The file's own time
// is that of the last log entry, which in an idle cluster may be long ago.
const auxTaken = "raftkv-taken-ms"

// Cluster is what a backup needs of the other nodes; see session.Replicator.
type Cluster interface {
	FollowerBarrier(ctx context.Context) (now int64, err error)
	Tick(ctx context.Context, now int64) error
}

// Source makes the backups of a node. The exported fields must not change once it is in use.
type Source struct {
	Machine *fsm.Machine
	Cluster Cluster
	// Snapshot is the Machine's, unless a test plants a bug.
	Snapshot func() *fsm.Snapshot
	// Pace, if set, returns a writer that rests between its writes; haste is the share of the
	// rests that it leaves out.
	Pace func(ctx context.Context, w io.Writer, haste func() float64) io.Writer
	// Spare is how many bytes of a disk a backup leaves free.
	Spare int64

	running chan struct{} // has an element for each file
}

// NewSource returns a Source that does not rest.
func NewSource(m *fsm.Machine, c Cluster) *Source {
	return &Source{Machine: m, Cluster: c, Snapshot: m.Snapshot, running: make(chan struct{}, MostAtOnce)}
}

// Options say what a backup holds, and for whom.
type Options struct {
	For             fsm.RDBTarget
	DropFieldExpiry bool
	// Users puts the users into the file, with the hashes of their passwords.
	Users bool

	wait bool // for its turn, in place of ErrBusy
	// anyhow takes this node's own state if the node cannot learn whether that is current.
	anyhow bool
}

// Summary tells of a backup. Its JSON is the first line of RAFT.BACKUP's reply.
type Summary struct {
	Cluster string `json:"cluster_id"`
	Index   uint64 `json:"index"`
	// Time is a moment at which the cluster had this state.
	Time time.Time `json:"time"`
	Keys int       `json:"keys"`
	// UsersWithheld says that the cluster has users, and the file has not.
	UsersWithheld bool `json:"users_withheld,omitempty"`
	// TimedHashes is how many hashes in the file have fields that expire.
	TimedHashes int `json:"hashes_with_field_expiry,omitempty"`
	// EdgeStreams is how many streams make the file unfit for Redis 8.8 and Valkey 9.1.
	EdgeStreams int `json:"streams_not_for_redis_8_8,omitempty"`
	// Dropped counts and names the hashes whose fields have lost their expiry times.
	Dropped string `json:"dropped,omitempty"`
}

// Backup is the state at one moment. It must be released.
type Backup struct {
	Summary

	source  *Source
	file    *fsm.RDB
	unsure  error // why it may lack acknowledged writes
	release func()
}

// Turns has an element for each file that is being written. Whoever else writes such files counts
// them here too.
func (s *Source) Turns() chan struct{} { return s.running }

// reserve counts a file against MostAtOnce, until release is called. The error is ErrBusy.
func (s *Source) reserve() (release func(), err error) {
	select {
	case s.running <- struct{}{}:
		return func() { <-s.running }, nil
	default:
		return nil, ErrBusy
	}
}

func (s *Source) awaitTurn(ctx context.Context) (release func(), err error) {
	select {
	case s.running <- struct{}{}:
		return func() { <-s.running }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Take returns a backup with every write that was acknowledged before the call. The error may be
// ErrBusy, a *fsm.FieldExpiryError, or that of a barrier.
func (s *Source) Take(ctx context.Context, o Options) (b *Backup, err error) {
	var leave func()
	if o.wait {
		leave, err = s.awaitTurn(ctx)
	} else {
		leave, err = s.reserve()
	}
	if err != nil {
		return nil, err
	}
	now, unsure := s.awaitCurrent(ctx)
	if unsure != nil && (!o.anyhow || ctx.Err() != nil || s.Machine.ClusterID() == "") {
		leave()
		return nil, unsure
	}
	snap, clocks := s.Snapshot(), s.Machine.Clocks()
	b = &Backup{source: s, unsure: unsure, release: sync.OnceFunc(func() { snap.Release(); leave() })}
	b.Cluster, b.Index = s.Machine.ClusterID(), snap.Position().Index
	b.Time = time.UnixMilli(max(now, clocks.Now) + clocks.Ahead).UTC()
	if b.Index == 0 { // a fresh node's log has no time yet
		b.Time = time.Now().Truncate(time.Millisecond).UTC()
	}
	extras := snap.Extras(o.Users)
	aux := append([]fsm.AuxField{{Name: auxTaken, Value: strconv.FormatInt(b.Time.UnixMilli(), 10)}}, extras.Aux()...)
	if b.file, err = snap.RDB(fsm.RDBOptions{Content: fsm.RDBAll, For: o.For, DropFieldExpiry: o.DropFieldExpiry, Aux: aux}); err != nil {
		b.Release()
		return nil, err
	}
	b.file.Once()
	b.Keys, b.UsersWithheld = b.file.Keys(), extras.UsersWithheld
	if o.For.HasOldListpacks() {
		b.EdgeStreams = b.file.EdgeStreams()
	}
	if lost := b.file.Dropped(); lost != nil {
		b.Dropped = lost.Error()
	} else {
		b.TimedHashes = b.file.TimedHashes()
	}
	return b, nil
}

// awaitCurrent waits until this node has every acknowledged write, and the log says of all keys
// whose time is over that they have expired. now is the log's clock.
func (s *Source) awaitCurrent(ctx context.Context) (now int64, err error) {
	now, err = s.Cluster.FollowerBarrier(ctx)
	if due, some := s.Machine.NextDue(); err == nil && some && due <= now {
		err = s.Cluster.Tick(ctx, now)
	}
	return now, err
}

// Release ends the backup. A second call does nothing.
func (b *Backup) Release() { b.release() }

// Write writes the file, until ctx ends, and logs how that went. It may be called only once.
func (b *Backup) Write(ctx context.Context, w io.Writer, log *slog.Logger) error {
	began := time.Now()
	size, err := b.file.WriteTo(b.source.Paced(ctx, w))
	if err != nil {
		log.Warn("a backup was not sent to its end", "error", err)
		return err
	}
	b.tell(log, "a backup was sent", size, began)
	return nil
}

func (b *Backup) tell(log *slog.Logger, what string, size int64, began time.Time) {
	if b.EdgeStreams > 0 {
		log.Warn("this backup does not suit Redis 8.8 or Valkey 9.1, which changed the encoding of a value in a stream; see raftkv help backup", "streams", b.EdgeStreams)
	}
	log.Info(what, "index", b.Index, "keys", b.Keys, "bytes", size, "took", time.Since(began).Round(time.Millisecond))
	if b.unsure != nil {
		log.Warn("that backup is this node's own state, and may lack the newest writes", "reason", b.unsure)
	}
}

// Save replaces a file in a directory by a backup with the users. It waits for its turn. A node
// that cannot reach a leader writes what it has, as a replica of Redis does.
func (s *Source) Save(ctx context.Context, dir, name string, log *slog.Logger) error {
	to := store.Dir{Path: dir, Spare: s.Spare}
	out, err := to.Create(ctx, name, 0)
	if err != nil {
		return err
	}
	defer out.Abort()
	return s.save(ctx, out, Options{anyhow: true}, log.With("file", to.Where(name)))
}

// save writes and commits a file for the node's operator.
func (s *Source) save(ctx context.Context, out store.File, o Options, log *slog.Logger) error {
	o.Users, o.wait = true, true
	b, err := s.Take(ctx, o)
	if err != nil {
		return err
	}
	defer b.Release()
	began := time.Now()
	size, err := b.file.WriteTo(s.Paced(ctx, out))
	if b.Release(); err == nil {
		err = out.Commit()
	}
	if err == nil {
		b.tell(log, "a backup was written", size, began)
	}
	return err
}
