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
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/export"
)

// This file implements the Redis replication commands, used by redis-cli --rdb and by Redis
// replicas of this node; server/export does the streaming. See valkey/src/valkey-cli.c:getRDB and
// valkey/src/replication.c:replconfCommand and syncWithPrimary.

func syncCommands() []command {
	h := &handshakes{confs: make(map[int64]replconf)}
	return []command{declPsync(h), declReplconf(h), declSync(h)}
}

// handshakes stores REPLCONF options for the SYNC or PSYNC that follows.
type handshakes struct {
	mu    sync.Mutex
	confs map[int64]replconf // guarded by mu; keyed by client ID
}

// replconf holds the options a client has set with REPLCONF.
type replconf struct {
	export.Handshake
	filtered bool
}

// get returns the client's options, and whether it has ever sent REPLCONF.
func (h *handshakes) get(s caller) (w replconf, sent bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if w, sent = h.confs[s.ID()]; !sent {
		w.Content = rdbfile.All
		w.Host, _, _ = net.SplitHostPort(s.Addr())
	}
	return w, sent
}

// put stores the client's options until it disconnects.
func (h *handshakes) put(s caller, w replconf) {
	id := s.ID()
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, sent := h.confs[id]; !sent {
		context.AfterFunc(s.Context(), func() {
			h.mu.Lock()
			defer h.mu.Unlock()
			delete(h.confs, id)
		})
	}
	h.confs[id] = w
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
			Summary: "Configures a replica connection before SYNC or PSYNC.",
		},
		run: h.cmdReplconf, Ordering: early,
	}
}

func (h *handshakes) cmdReplconf(s caller, args [][]byte, w *resp.Writer) error {
	switch {
	case len(args)%2 == 0:
		return resp.ErrSyntax
	case s.ID() == 0:
		return errSyncConnection
	}
	conf, _ := h.get(s)
	h.put(s, conf) // replicas ignore REPLCONF errors, so record that this client sent it even if it fails
	for i := 1; i < len(args); i += 2 {
		if option := spec.Upper(args[i]); option == "ACK" || option == "GETACK" {
			if s.InExec() { // EXEC needs a reply for every command
				w.OK()
			}
			return nil // Redis never replies to these
		}
		if err := conf.set(args[i], args[i+1]); err != nil {
			return err
		}
	}
	h.put(s, conf)
	w.OK()
	return nil
}

func (w *replconf) set(option, value []byte) error {
	const maxShownBytes = 128
	n, isNumber := decimal.ParseInt(value)
	switch spec.Upper(option) {
	case "CAPA":
		w.SetCapability(string(value))
	case "VERSION":
		if !w.SetVersion(string(value)) {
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
				return resp.Error("ERR Unsupported rdb-filter-only option: " + part[:min(len(part), maxShownBytes)])
			}
			w.Content = rdbfile.Libraries
		}
	case "RDB-CHANNEL", "SET-RDB-CLIENT-ID", "MAIN-CH-CLIENT-ID":
		return errReplicaChannels
	default:
		return resp.Error("ERR Unrecognized REPLCONF option: " + string(option[:min(len(option), maxShownBytes)]))
	}
	return nil
}

// isHost reports whether name is safe to embed in an INFO line.
func isHost(name string) bool {
	const maxLen = 255
	return len(name) <= maxLen && !strings.ContainsFunc(name, func(r rune) bool { return r < '!' || r > '~' || r == ',' || r == '=' })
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

// cmdPsync reports errors as NOMASTERLINK, which makes Redis retry after a second. On any other
// error Redis discards its offset and falls back to SYNC.
func (h *handshakes) cmdPsync(s caller, args [][]byte, _ *resp.Writer) error {
	offset, ok := decimal.ParseInt(args[2])
	switch {
	case len(args) > 3 && spec.Upper(args[3]) == "FAILOVER":
		return errPsyncFailover
	case !ok:
		return resp.ErrNotInteger
	}
	if err := s.AuthorizeLatest(args); err != nil {
		return replyError("NOMASTERLINK", err)
	}
	conf, _ := h.get(s)
	client, err := s.exportClient(conf, "PSYNC", "?", "-1")
	if err != nil {
		return err
	}
	return replyError("NOMASTERLINK", s.Replicate(s.srv.Exports.NewReplica(client, &export.Position{ID: string(args[1]), Offset: offset})))
}

func declSync(h *handshakes) command {
	return command{
		Command: spec.Command{
			Name: "SYNC", Group: spec.Server, Since: "1.0.0", Cost: "O(N), where N is the size of the data", Flags: syncFlags,
			Summary: "Sends all data as an RDB file, for redis-cli --rdb. A replica then gets each change.",
		},
		run: clusterWide(h.cmdSync),
	}
}

// cmdSync treats the client as a replica if it sent REPLCONF without rdb-only. A bare SYNC, as sent
// by redis-cli --cluster backup, gets only the RDB file.
func (h *handshakes) cmdSync(s caller, _ [][]byte, _ *resp.Writer) error {
	conf, sent := h.get(s)
	client, err := s.exportClient(conf, "SYNC")
	if err != nil {
		return err
	}
	if sent && !conf.RDBOnly {
		return replyError("ERR", s.Replicate(s.srv.Exports.NewReplica(client, nil)))
	}
	err = s.Download(func(ctx context.Context, w io.Writer) error {
		return s.srv.Exports.SendFile(ctx, w, client, func(snap *fsm.Snapshot) []rdbfile.AuxField {
			if conf.filtered {
				return nil
			}
			return snap.Extras(s.mayRun("ACL", "LIST") == nil).Aux()
		})
	})
	if errors.Is(err, export.ErrTooManyTransfers) || rdbfile.IsRefusal(err) {
		return replyError("ERR", err)
	}
	return err
}

// exportClient describes the caller to package export. command is the SYNC or PSYNC command line,
// against which the caller's permissions are rechecked.
func (s caller) exportClient(w replconf, command ...string) (*export.Client, error) {
	switch {
	case s.ID() == 0:
		return nil, errSyncConnection
	case w.filtered && !w.EOF:
		return nil, errSyncFilter
	}
	return &export.Client{
		Handshake: w.Handshake, Log: s.shared.Log.With("client", s.Addr(), "user", s.Account().Name),
		Permitted: func() error { return s.mayRun(command...) }, Disconnect: s.Kill,
	}, nil
}

// mayRun checks a command against this node's latest ACL. It is safe for concurrent use.
func (s caller) mayRun(words ...string) error {
	args := make([][]byte, len(words))
	for i, word := range words {
		args[i] = []byte(word)
	}
	return s.shared.Auth.Check(s.Account().Name, args)
}

// replyError converts err to a RESP error with the given code, unless it already is a RESP error.
func replyError(word string, err error) error {
	var reply resp.Error
	if err == nil || errors.As(err, &reply) {
		return err
	}
	return resp.Error(word + " " + err.Error())
}
