package commands

import (
	"context"
	"errors"
	"io"
	"math"
	"net"
	"strings"
	"sync"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/export"
)

// The commands of Redis's replication, by which redis-cli fetches an RDB file and a Redis follows
// this node; server/export does the rest. Sources: valkey/src/valkey-cli.c:getRDB,
// valkey/src/replication.c:replconfCommand and syncWithPrimary.

func syncCommands() []command {
	h := &handshakes{wishes: make(map[int64]wish)}
	return []command{declPsync(h), declReplconf(h), declSync(h)}
}

// handshakes is what REPLCONF leaves for SYNC and PSYNC.
type handshakes struct {
	mu     sync.Mutex
	wishes map[int64]wish // guarded by mu: by the ids of the clients that have sent REPLCONF
}

// wish is what a client has said with REPLCONF.
type wish struct {
	export.Wish
	filtered bool
}

// wishOf returns a client's wish. said is false if it has never sent REPLCONF.
func (h *handshakes) wishOf(s caller) (w wish, said bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if w, said = h.wishes[s.ID()]; !said {
		w.Content = fsm.RDBAll
		w.Host, _, _ = net.SplitHostPort(s.Addr())
	}
	return w, said
}

// note keeps a client's wish until its connection ends.
func (h *handshakes) note(s caller, w wish) {
	id := s.ID()
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, said := h.wishes[id]; !said {
		context.AfterFunc(s.Context(), func() {
			h.mu.Lock()
			defer h.mu.Unlock()
			delete(h.wishes, id)
		})
	}
	h.wishes[id] = w
}

const (
	errSyncConnection  resp.Error = "ERR an RDB file can only be fetched over a connection of Redis's protocol"
	errSyncFilter      resp.Error = "ERR Filtered replica requires EOF capability"
	errRDBOnlyRange    resp.Error = "ERR value is out of range, value must between 0 and 1"
	errReplicaAddress  resp.Error = "ERR REPLCONF ip-address provided by replica instance is no host name or address"
	errReplicaVersion  resp.Error = "ERR Unrecognized version format"
	errReplicaChannels resp.Error = "ERR a replica gets the RDB file and the changes over one connection here"
	errPsyncFailover   resp.Error = "ERR PSYNC FAILOVER can't be sent to a master."
)

func declReplconf(h *handshakes) command {
	return command{
		Command: spec.Command{
			Name: "REPLCONF", Arity: -1, Group: spec.Server, Since: "3.0.0", Cost: "O(1)",
			Flags:   spec.Admin | spec.NoScript | spec.Loading | spec.Stale | spec.AllowBusy,
			Summary: "Says who a replica is, and how SYNC or PSYNC sends its RDB file.",
		},
		run: h.cmdReplconf,
	}
}

func (h *handshakes) cmdReplconf(s caller, args [][]byte, w *resp.Writer) error {
	switch {
	case len(args)%2 == 0:
		return resp.ErrSyntax
	case s.ID() == 0:
		return errSyncConnection
	}
	wish, _ := h.wishOf(s)
	h.note(s, wish) // a replica goes on after an error, and SYNC must still know it
	for i := 1; i < len(args); i += 2 {
		if option := spec.Upper(args[i]); option == "ACK" || option == "GETACK" {
			if s.InExec() { // whose reply has an element for each command
				w.OK()
			}
			return nil // Redis never answers those
		}
		if err := wish.set(args[i], args[i+1]); err != nil {
			return err
		}
	}
	h.note(s, wish)
	w.OK()
	return nil
}

// set takes an option of REPLCONF.
func (w *wish) set(option, value []byte) error {
	const shown = 128
	n, isNumber := decimal.ParseInt(value)
	switch spec.Upper(option) {
	case "CAPA":
		w.TellCapability(string(value))
	case "VERSION":
		if !w.TellVersion(string(value)) {
			return errReplicaVersion
		}
	case "LISTENING-PORT":
		if !isNumber || n < 0 || n > math.MaxUint16 {
			return resp.ErrNotInteger
		}
		w.Port = int(n)
	case "IP-ADDRESS":
		if !isHost(string(value)) {
			return errReplicaAddress
		}
		w.Host = string(value)
	case "RDB-ONLY":
		if !isNumber {
			return resp.ErrNotInteger
		}
		if n != 0 && n != 1 {
			return errRDBOnlyRange
		}
		w.RDBOnly = n == 1
	case "RDB-FILTER-ONLY":
		w.filtered, w.Content = true, 0
		for part := range strings.FieldsSeq(string(value)) {
			if !strings.EqualFold(part, "functions") {
				return resp.Error("ERR Unsupported rdb-filter-only option: " + part[:min(len(part), shown)])
			}
			w.Content = fsm.RDBLibraries
		}
	case "RDB-CHANNEL", "SET-RDB-CLIENT-ID", "MAIN-CH-CLIENT-ID":
		return errReplicaChannels
	default:
		return resp.Error("ERR Unrecognized REPLCONF option: " + string(option[:min(len(option), shown)]))
	}
	return nil
}

// isHost refuses what would break a line of INFO.
func isHost(name string) bool {
	const longest = 255
	return len(name) <= longest && !strings.ContainsFunc(name, func(r rune) bool { return r < '!' || r > '~' || r == ',' || r == '=' })
}

const syncFlags = spec.Admin | spec.NoScript | spec.NoAsyncLoading | spec.NoMulti

func declPsync(h *handshakes) command {
	return command{
		Command: spec.Command{
			Name: "PSYNC", Syntax: "replicationid offset", Arity: -3, Group: spec.Server, Since: "2.8.0", Flags: syncFlags,
			Cost:    "O(N), where N is the size of the data",
			Summary: "Sends a replica all data as an RDB file, or what it has missed, and then each change.",
		},
		run: h.cmdPsync,
	}
}

// cmdPsync refuses with NOMASTERLINK. After that word a Redis asks again a second later; after
// any other it forgets its position and tries SYNC.
func (h *handshakes) cmdPsync(s caller, args [][]byte, _ *resp.Writer) error {
	offset, ok := decimal.ParseInt(args[2])
	switch {
	case len(args) > 3 && spec.Upper(args[3]) == "FAILOVER":
		return errPsyncFailover
	case !ok:
		return resp.ErrNotInteger
	}
	wish, _ := h.wishOf(s)
	client, err := s.exportClient(wish, "PSYNC", "?", "-1")
	if err != nil {
		return err
	}
	return refusal("NOMASTERLINK", s.Replicate(s.srv.Exports.NewReplica(client, &export.Position{ID: string(args[1]), Offset: offset})))
}

func declSync(h *handshakes) command {
	return command{
		Command: spec.Command{
			Name: "SYNC", Group: spec.Server, Since: "1.0.0", Cost: "O(N), where N is the size of the data", Flags: syncFlags,
			Summary: "Sends all data as an RDB file, for redis-cli --rdb. A replica then gets each change.",
		},
		run: forAll(h.cmdSync),
	}
}

// cmdSync knows a replica by its REPLCONF without rdb-only. A SYNC without any REPLCONF gets
// only the file: redis-cli --cluster backup sends that.
func (h *handshakes) cmdSync(s caller, _ [][]byte, _ *resp.Writer) error {
	wish, said := h.wishOf(s)
	client, err := s.exportClient(wish, "SYNC")
	if err != nil {
		return err
	}
	if said && !wish.RDBOnly {
		return refusal("ERR", s.Replicate(s.srv.Exports.NewReplica(client, nil)))
	}
	err = s.Download(func(ctx context.Context, w io.Writer) error {
		return s.srv.Exports.SendFile(ctx, w, client, func(snap *fsm.Snapshot) []fsm.AuxField {
			if wish.filtered {
				return nil
			}
			return snap.Extras(s.mayRun("ACL", "LIST") == nil).Aux()
		})
	})
	if errors.Is(err, export.ErrFiles) || errors.Is(err, fsm.ErrFieldExpiry) {
		return refusal("ERR", err)
	}
	return err
}

// exportClient describes the client, which has sent that command, to server/export.
func (s caller) exportClient(w wish, command ...string) (*export.Client, error) {
	switch {
	case s.ID() == 0:
		return nil, errSyncConnection
	case w.filtered && !w.EOF:
		return nil, errSyncFilter
	}
	return &export.Client{
		Wish: w.Wish, Log: s.Log.With("client", s.Addr(), "user", s.Account().Name),
		Permitted: func() error { return s.mayRun(command...) }, Cut: s.Kill,
	}, nil
}

// mayRun asks the newest users of this node. Any goroutine may call it.
func (s caller) mayRun(words ...string) error {
	args := make([][]byte, len(words))
	for i, word := range words {
		args[i] = []byte(word)
	}
	return s.Permits(s.Client.Account().Name, args)
}

// refusal makes a reply of an error.
func refusal(word string, err error) error {
	var reply resp.Error
	if err == nil || errors.As(err, &reply) {
		return err
	}
	return resp.Error(word + " " + err.Error())
}
