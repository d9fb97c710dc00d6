package routed

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"time"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/router"
)

// Query runs an operation that has a reply, and writes the reply to w. The batch must be empty.
func (p *Peer) Query(args [][]byte, w *resp.Writer) error {
	switch name := string(args[0]); {
	case name == router.OpStats:
		return p.stats(w)
	case name == router.OpRole:
		return p.role(w)
	case name == router.OpSync:
		return p.sync(args, w)
	case len(args) < 2:
	case name == router.OpWatch:
		return p.watch(args[1:], w)
	case name == router.OpResolve:
		return p.resolve(args[1:], w)
	case name == router.OpHeld:
		return p.held(args[1], args[2:], w)
	case name == router.OpScript:
		return p.script(args[len(args)-1], w)
	}
	return errMalformed
}

func (p *Peer) db() int { return int(p.Info.DB.Load()) }

// reauthorize checks a command's permissions again after a read barrier, which may have changed the users.
func (p *Peer) reauthorize(args [][]byte) error {
	decl, ok := p.Catalog.Lookup(args)
	if !ok {
		return resp.UnknownCommand(args)
	}
	return p.Identity.Reauthorize(decl, args)
}

func (p *Peer) watch(keys [][]byte, w *resp.Writer) error {
	command := slices.Concat([][]byte{[]byte("WATCH")}, keys)
	if _, err := p.Batch.SyncKeys(p.Catalog.Find(command), keys); err != nil {
		return err
	}
	versions := p.Machine.Versions(p.db(), keys)
	if err := p.reauthorize(command); err != nil {
		return err
	}
	w.Array(len(keys))
	for _, version := range versions {
		w.BulkString(strconv.FormatUint(version, 10))
	}
	return nil
}

func (p *Peer) resolve(command [][]byte, w *resp.Writer) error {
	decl, err := p.Machine.Lookup(command)
	if err != nil {
		return err
	}
	resolved, err := p.Batch.Resolve(decl, command)
	if err = cmp.Or(err, p.reauthorize(command)); err != nil {
		return err
	}
	w.Array(len(resolved))
	for _, a := range resolved {
		w.Bulk(a)
	}
	return nil
}

func (p *Peer) held(slotArg []byte, command [][]byte, w *resp.Writer) error {
	slot, err := strconv.Atoi(string(slotArg))
	if err != nil || slot >= resp.Slots {
		return errMalformed
	}
	reply := resp.NewWriter(2, nil)
	held, err := p.Batch.ReadHeld(slot, func() (shard.Table, error) {
		if len(command) == 0 {
			reply.OK()
			return p.heldSlots(), nil
		}
		if err := p.reauthorize(command); err != nil {
			return nil, err
		}
		return p.Machine.ReadHeld(p.db(), command, reply)
	})
	if err == nil {
		router.WriteHeld(w, held)
		w.Raw(reply.Bytes())
	}
	return err
}

func (p *Peer) heldSlots() shard.Table {
	if state := p.Machine.Shards(); state == nil || state.Status == shard.Active {
		return state.Held()
	}
	return nil
}

// stats reports the local state without a barrier, as INFO does.
func (p *Peer) stats(w *resp.Writer) error {
	held := p.heldSlots()
	databases, err := json.Marshal(slices.DeleteFunc(p.Machine.Stats().Databases, func(db fsm.DBStats) bool { return db.Keys == 0 }))
	if !slices.Equal(held, p.heldSlots()) {
		held = nil // the router asks again
	}
	router.WriteHeld(w, held)
	w.Bulk(databases)
	return err
}

func (p *Peer) script(name []byte, w *resp.Writer) error {
	const barrierTimeout = 500 * time.Millisecond
	ctx, cancel := context.WithTimeout(p.Session.Context(), barrierTimeout)
	defer cancel()
	_, _ = p.Cluster.FollowerBarrier(ctx) // if the barrier fails, still look among the scripts that this node has
	if text, ok := p.Machine.ScriptText(name); ok {
		w.Bulk(text)
	} else {
		w.Null()
	}
	return nil
}

// role replies with the node's role. It sends the reply at once, because OpSync may follow and wait.
func (p *Peer) role(w *resp.Writer) error {
	role := int64(router.RoleFollower)
	if p.Source.IsStopping() {
		role = router.RoleStopping
	} else if _, leads, _ := p.Cluster.Leader(); leads {
		role = router.RoleLeader
	}
	w.Int(role)
	p.Session.SendNow()
	return nil
}
