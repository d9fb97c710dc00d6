package export

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/settings"
)

// dialect is what a replica understands. It is fixed for the life of a stream.
type dialect struct {
	target fsm.RDBTarget
	drops  bool // fields may lose their expiry
}

// oldestReplica is assumed of a replica about which nothing is known.
const oldestReplica = "redis-7.0"

const waysOut = "name a later server with export-target, or allow the loss with export-drop-field-expiry"

// dialectOf goes by what a client has told, then by export-target, then by otherwise.
func (x *Exports) dialectOf(told fsm.RDBTarget, otherwise string) dialect {
	chosen := named(*x.settings.ExportTarget.Load())
	if told == named("redis-8.0") && chosen == named("redis-8") { // every Redis 8 identifies itself in the same way
		told = chosen
	}
	d := dialect{target: cmp.Or(told, chosen, named(otherwise))}
	d.drops = !d.target.HoldsFieldExpiry() && x.settings.DropFieldExpiry.Load()
	return d
}

// CheckTarget returns a value of export-target as it is kept, or says what is allowed.
func CheckTarget(value string) (string, error) {
	names := append([]string{settings.AutoTarget}, fsm.RDBTargetNames()...)
	if value = strings.ToLower(value); !slices.Contains(names, value) {
		return "", settings.Error("argument(s) must be one of the following: " + strings.Join(names, ", "))
	}
	return value, nil
}

// named returns the target with a name, or zero.
func named(name string) fsm.RDBTarget {
	target, _ := fsm.ParseRDBTarget(name) // auto is none
	return target
}

// TellVersion takes REPLCONF version, which only Valkey sends, from 8.0 on. It returns false if
// that is no version.
func (w *Wish) TellVersion(version string) bool {
	parts := strings.Split(version, ".")
	for _, part := range parts {
		if _, err := strconv.ParseUint(part, 10, 8); err != nil || len(parts) != 3 {
			return false
		}
	}
	switch major, _ := strconv.Atoi(parts[0]); {
	case major == 9 && parts[1] == "0":
		w.Told = named("valkey-9.0")
	case major >= 9:
		w.Told = named("valkey-9")
	case major == 8:
		w.Told = named("valkey-8")
	}
	return true
}

// TellCapability takes REPLCONF capa. What else a client can do is no error.
func (w *Wish) TellCapability(name string) {
	switch strings.ToLower(name) {
	case "eof":
		w.EOF = true
	case "psync2":
		w.Psync2 = true
	case "rdb-channel-repl": // Redis 8 offers a second connection, which we do not take
		w.Told = cmp.Or(w.Told, named("redis-8.0"))
	}
}

// say returns a change's command as the replica takes it, or nil if it needs none. lost says that
// fields lose their expiry. args is memory for the words.
func (d dialect) say(c *backlog.Change, args [][]byte) (command []byte, lost bool, err error) {
	switch string(nameOf(c.RESP)) {
	case "HPEXPIREAT":
		if !d.target.HoldsFieldExpiry() {
			return nil, true, d.loses(c)
		}
	case "HPERSIST":
		if !d.target.HoldsFieldExpiry() {
			return nil, false, nil
		}
	case "RESTORE":
		return d.restore(c, c.Args(args))
	}
	return c.RESP, false, nil
}

// nameOf returns the first word of a command in RESP.
func nameOf(command []byte) []byte {
	_, command, _ = bytes.Cut(command, []byte("\n"))
	_, command, _ = bytes.Cut(command, []byte("\n"))
	name, _, _ := bytes.Cut(command, []byte("\r"))
	return name
}

// restore converts the payload of RESTORE key ttl payload.
func (d dialect) restore(c *backlog.Change, args [][]byte) (command []byte, lost bool, err error) {
	w := resp.NewWriter(2, nil)
	if replayed, err := fsm.ReplayRestore(args, d.target, func(args [][]byte) { writeCommand(w, args) }); replayed || err != nil {
		return w.Bytes(), false, err
	}
	payload, err := fsm.ConvertPayload(args[3], d.target, false)
	if lost = err == fsm.ErrFieldExpiry; lost {
		if err = d.loses(c); err == nil {
			payload, err = fsm.ConvertPayload(args[3], d.target, true)
		}
	}
	if err != nil {
		return nil, lost, err
	}
	if bytes.Equal(payload, args[3]) {
		return c.RESP, false, nil
	}
	args[3] = payload
	w = resp.NewWriter(2, make([]byte, 0, len(payload)+len(args[1])+128))
	writeCommand(w, args)
	return w.Bytes(), lost, nil
}

func writeCommand(w *resp.Writer, args [][]byte) {
	w.Array(len(args))
	for _, arg := range args {
		w.Bulk(arg)
	}
}

// loses returns an error unless a change's fields may lose their expiry.
func (d dialect) loses(c *backlog.Change) error {
	if d.drops {
		return nil
	}
	return fmt.Errorf("%w: %s, %s; %s", fsm.ErrFieldExpiry, d.target, subjectOf(c), waysOut)
}

func subjectOf(c *backlog.Change) string {
	return fmt.Sprintf("%.100q in database %d", c.Keys[0], c.DB)
}
