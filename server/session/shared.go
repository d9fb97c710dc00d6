package session

import (
	"context"
	"log/slog"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp/request"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/eviction"
	"github.com/raftkv/raftkv/server/latency"
	"github.com/raftkv/raftkv/server/notify"
	"github.com/raftkv/raftkv/server/pubsub"
	"github.com/raftkv/raftkv/server/settings"
	"github.com/raftkv/raftkv/server/slowlog"
	"github.com/raftkv/raftkv/server/stats"
	"github.com/raftkv/raftkv/server/tracking"
	"github.com/raftkv/raftkv/server/users"
)

// Shared is what the sessions of one server have in common. The exported fields must not
// be replaced once there is a session.
type Shared struct {
	NodeID     string
	Replicator Replicator
	Machine    *fsm.Machine
	Settings   *settings.Settings
	Users      *users.Users
	Tracking   *tracking.Table
	Evictor    *eviction.Evictor
	PubSub     pubsub.Table
	Notify     notify.Sender
	Stats      *stats.Stats
	Slowlog    *slowlog.Log
	Latency    *latency.Monitor
	Clients    Clients
	Nap        Nap
	Startup    Startup
	Pause      Pause
	Monitors   Monitors
	Log        *slog.Logger
	Now        func() time.Time
	Started    time.Time
	// Face is that of the main port, and of HTTP.
	Face Face
	// Ports returns a member's further addresses for clients; nil: none has any.
	Ports func(id string) api.Ports
	// Referred says as what SENTINEL has just named this node to a client on a host; nil: to none.
	Referred func(host string) api.Referral
	// Debug is enable-debug-command: yes, local, or anything else for no.
	Debug string
	// Wrote, if set, is called with how long the client waited for each write. Writes in a
	// pipeline take as long as the whole pipeline. It is called often.
	Wrote func(took time.Duration)

	Stopping context.Context // ends when the server begins to stop
	Cut      context.Context // ends when connections are cut

	// Catalog is made by Declare.
	Catalog *Catalog

	commands *table
	arrivals arrivals
	courier  courier
	large    *request.Room // the memory for the large commands of all connections
	underway atomic.Int64  // what admitted writes may add to the keyspace, see reserve
	costs    scriptCosts
	// scriptReads has an element for each read that is running a script.
	scriptReads chan struct{}
	warned      atomic.Int64 // Unix nanoseconds of the last warning of cross-protocol scripting, 0: none yet
}

// largeRoom is how much memory all large commands together may use, from their arrival
// until they are answered.
const largeRoom = 1 << 30

// maxScriptReads limits the reads that run a script at the same time. The next entry waits for all
// reads that have begun, and a script may take seconds, so no more begin than there are CPUs.
var maxScriptReads = runtime.NumCPU()

// Declare sets the session commands, which are available in addition to the Machine's
// data commands. Call it before the first session.
func (sh *Shared) Declare(commands []Command) {
	data := sh.Machine.Specs()
	sh.commands = newTable(commands, data)
	sh.arrivals.sh = sh
	sh.Catalog = newCatalog(sh.commands.byName.All(), data)
	sh.scriptReads = make(chan struct{}, maxScriptReads)
	sh.large = request.NewRoom(largeRoom, sh.Now)
}

// called finds the declaration for a command line, or nil.
func (sh *Shared) called(args [][]byte) *spec.Command {
	decl, _ := sh.Catalog.Called(args)
	return decl
}

// newcomersWait is the longest time that a client waits, after the start of a node, until
// the node has caught up with the others. After that the node uses the users that it knew
// last.
const newcomersWait = 3 * time.Second

// AwaitUsers waits, after the start, until the node knows the users: the Machine has caught up
// with the log, or the leader says that they have not changed.
func (sh *Shared) AwaitUsers() {
	if sh.Users.Settled() {
		return
	}
	limit := time.Now().Add(newcomersWait - sh.Now().Sub(sh.Started))
	for !sh.Users.Settled() && sh.Stopping.Err() == nil {
		if told, same := sh.vouched(); same || !told && time.Now().After(limit) {
			return
		}
		ctx, cancel := context.WithTimeout(sh.Stopping, loadLook)
		sh.Users.Await(ctx)
		cancel()
	}
}
