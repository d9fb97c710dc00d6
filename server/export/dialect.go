package export

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/settings"
)

// dialect describes the RDB format and commands that a replica supports. It is fixed for the life
// of a stream.
type dialect struct {
	target   rdbfile.Target
	dropTTLs bool          // hash field TTLs may be dropped
	builtIn  bool          // the client is raftkv import, which has the modules and all of their commands
	lacking  backlog.Types // target.LackingTypes()

	uncopyable backlog.Types // the types for which the replica's COPY fails
	machine    *fsm.Machine  // for its current catalog, which may be ahead of the stream
}

// defaultReplicaTarget is the server version assumed for a replica whose version is unknown.
const defaultReplicaTarget = "redis-7.0"

const ttlLossHint = "name a later server with export-target, or allow the loss with export-drop-field-expiry"

// dialectOf returns the dialect for a client. The target server version comes from the client's
// handshake if known, otherwise from the export-target setting, otherwise from fallback.
func (x *Exports) dialectOf(h *Handshake, fallback string) dialect {
	d := dialect{target: chooseTarget(h.MinTarget, targetByName(*x.settings.ExportTarget.Load()), targetByName(fallback))}
	if d.builtIn = h.Modules; d.builtIn {
		d.target = d.target.WithModules()
	} else {
		d.uncopyable = targetByName("redis-7.0+json+timeseries").LackingTypes() // those of the Bloom and search modules
	}
	d.lacking, d.machine = d.target.LackingTypes(), x.machine
	d.dropTTLs = !d.target.HoldsFieldExpiry() && x.settings.DropFieldExpiry.Load()
	return d
}

// chooseTarget combines a handshake with the setting. No server announces its modules, and Redis 8 can be
// built without them, so only a setting for the same product can vouch for a client's modules.
func chooseTarget(announced, chosen, fallback rdbfile.Target) rdbfile.Target {
	switch {
	case announced == rdbfile.Target{}:
		return cmp.Or(chosen, fallback)
	case announced == targetByName("redis-8.0") && chosen.Target == targetByName("redis-8").Target: // all Redis 8 releases send the same handshake
		return chosen
	case product(announced) == product(chosen):
		return announced.WithModulesOf(chosen)
	}
	return announced.WithoutModules()
}

// product returns "redis" or "valkey" for a named target.
func product(t rdbfile.Target) string {
	name, _, _ := strings.Cut(t.String(), "-")
	return name
}

// CheckTarget validates a value of export-target and returns it in canonical form.
func CheckTarget(value string) (string, error) {
	names := append([]string{settings.AutoTarget}, rdbfile.TargetNames()...)
	value = strings.ToLower(value)
	release, _, hasModules := strings.Cut(value, "+")
	if !slices.Contains(names, release) {
		return "", settings.Error("argument(s) must be one of the following: " + strings.Join(names, ", "))
	}
	if _, err := rdbfile.ParseTarget(value); err != nil && hasModules {
		return "", settings.Error("only +json, +bloom, +search, +timeseries and +no-indexes may follow, and only after the name of a server")
	}
	return value, nil
}

// targetByName returns the named target, or zero.
func targetByName(name string) rdbfile.Target {
	target, _ := rdbfile.ParseTarget(name) // "auto" yields zero
	return target
}

// SetVersion handles REPLCONF version, which only Valkey 8.0 and later send. It returns false if
// version is malformed.
func (w *Handshake) SetVersion(version string) bool {
	parts := strings.Split(version, ".")
	for _, part := range parts {
		if _, err := strconv.ParseUint(part, 10, 8); err != nil || len(parts) != 3 {
			return false
		}
	}
	switch major, _ := strconv.Atoi(parts[0]); {
	case major == 9 && parts[1] == "0":
		w.MinTarget = targetByName("valkey-9.0")
	case major >= 9:
		w.MinTarget = targetByName("valkey-9")
	case major == 8:
		w.MinTarget = targetByName("valkey-8")
	}
	return true
}

// SetCapability handles REPLCONF capa. Unknown capabilities are ignored.
func (w *Handshake) SetCapability(name string) {
	switch strings.ToLower(name) {
	case "eof":
		w.EOF = true
	case "psync2":
		w.Psync2 = true
	case "raftkv-modules":
		w.Modules = true
	case "rdb-channel-repl": // only Redis 8 offers this; we decline the second connection
		w.MinTarget = cmp.Or(w.MinTarget, targetByName("redis-8.0"))
	}
}

// translate returns the command to send for c, or nil if the replica needs none. lost reports that
// hash field TTLs were dropped. args is scratch space.
func (d dialect) translate(c *backlog.Change, args [][]byte) (command []byte, lost bool, err error) {
	name := commandName(c.RESP)
	if d.lacking.Contains(c.Type) && len(c.Keys) > 0 && string(name) != "DEL" { // a DEL may be for an expired key that the file omitted
		return nil, false, withSettingHint(d.target.RefuseKey(c.Type, c.DB, c.Keys[0]))
	}
	if d.omitsDefinition(name) {
		return nil, false, nil
	}
	if !d.builtIn && types.IsIndexCommand(name) {
		command, err = d.changeIndex(c.Args(args))
		return command, false, err
	}
	if module, lacks := notInValkey()[string(name)]; lacks && product(d.target) == "valkey" && !d.builtIn {
		return nil, false, fmt.Errorf("the %s module of Valkey lacks %s, so the replica needs a full sync for %s", module, name, describeKey(c))
	}
	switch string(name) {
	case "HPEXPIREAT":
		if !d.target.HoldsFieldExpiry() {
			return nil, true, d.checkTTLLoss(c)
		}
	case "HPERSIST":
		if !d.target.HoldsFieldExpiry() {
			return nil, false, nil
		}
	case "XCFGSET", "XIDMPRECORD", "XNACK":
		if !d.target.HoldsStreamRefs() {
			w := resp.NewWriter(2, nil)
			if older := rdbfile.StreamEffect(c.Args(args)); older != nil {
				writeCommand(w, older)
			}
			return w.Bytes(), false, nil
		}
	case "FLUSHDB", "SWAPDB": // Redis drops its indexes when any database is flushed, and does not rebuild them after a swap
		if (c.DB != 0 || string(name) == "SWAPDB") && !d.builtIn && d.target.Search().Searches() && d.machine.Catalog() != nil {
			return nil, false, fmt.Errorf("%s would damage the search indexes of the replica, so it needs a full sync", name)
		}
	case "COPY":
		if d.uncopyable.Contains(c.Type) {
			return nil, false, fmt.Errorf("the Bloom module cannot COPY its types, so the replica needs a full sync for %s", describeKey(c))
		}
	case "RESTORE":
		return d.restore(c, c.Args(args))
	}
	return c.RESP, false, nil
}

// notInValkey maps the name of each command that is declared NotInValkey to its group, in upper case.
var notInValkey = sync.OnceValue(func() map[string]string {
	groups := map[string]string{}
	for _, c := range types.Table().Commands() {
		if c.NotInValkey {
			groups[c.Name] = strings.ToUpper(string(c.Group))
		}
	}
	return groups
})

// omitsDefinition reports whether the named command changes a search index that the replica does not have. It gets
// indexes only if its target names the search module.
func (d dialect) omitsDefinition(name []byte) bool {
	return !d.builtIn && !d.target.Search().Searches() && types.IsIndexCommand(name)
}

// changeIndex returns the command that changes an index or spelling dictionary in the replica's search module.
func (d dialect) changeIndex(args [][]byte) ([]byte, error) {
	command, ok := d.target.Search().Translate(args)
	if !ok {
		return nil, fmt.Errorf("the search module of %s lacks an option of the index %.100q, so the replica needs a full sync", d.target, args[1])
	}
	w := resp.NewWriter(2, nil)
	writeCommand(w, command)
	return w.Bytes(), nil
}

// withSettingHint adds the setting that resolves a refusal.
func withSettingHint(refusal error) error {
	if errors.Is(refusal, rdbfile.ErrModules) {
		return fmt.Errorf("%w. The setting is export-target", refusal)
	}
	return fmt.Errorf("%w; %s", refusal, ttlLossHint)
}

// commandName returns the name of a RESP-encoded command.
func commandName(command []byte) []byte {
	_, command, _ = bytes.Cut(command, []byte("\n"))
	_, command, _ = bytes.Cut(command, []byte("\n"))
	name, _, _ := bytes.Cut(command, []byte("\r"))
	return name
}

// restore converts the payload of a RESTORE command to a format that the replica can load.
func (d dialect) restore(c *backlog.Change, args [][]byte) (command []byte, lost bool, err error) {
	w := resp.NewWriter(2, nil)
	if replayed, err := rdbfile.ReplayRestore(args, d.target, func(args [][]byte) { writeCommand(w, args) }); replayed || err != nil {
		return w.Bytes(), false, err
	}
	payload, err := rdbfile.ConvertPayload(args[3], d.target, false)
	if lost = err == rdbfile.ErrFieldExpiry; lost {
		if err = d.checkTTLLoss(c); err == nil {
			payload, err = rdbfile.ConvertPayload(args[3], d.target, true)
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

// checkTTLLoss returns an error unless dropping hash field TTLs is allowed.
func (d dialect) checkTTLLoss(c *backlog.Change) error {
	if d.dropTTLs {
		return nil
	}
	return fmt.Errorf("%w: %s, %s; %s", rdbfile.ErrFieldExpiry, d.target, describeKey(c), ttlLossHint)
}

func describeKey(c *backlog.Change) string {
	return fmt.Sprintf("%.100q in database %d", c.Keys[0], c.DB)
}
