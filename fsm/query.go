package fsm

import (
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
)

// A Part is one group's share of the result of a command whose reach is spec.AllGroups.
type Part struct {
	Slots []shard.Range // that it covers
	Data  []byte
}

// ReadPart runs such a command on this group's keys, with the permissions of its Caller. As in Read, now is the
// leader's clock, and the error may be ErrTickNeeded. Any other error is the command's reply.
func (m *Machine) ReadPart(db int, cmd *entry.Command, now int64) (Part, error) {
	c, err := m.findQuery(cmd.Args)
	if err != nil {
		return Part{}, err
	}
	if m.IsLongRead(&entry.Proposal{DB: db, Commands: []entry.Command{*cmd}}) {
		defer m.BeginLongRead()()
	}
	state := m.PinState(nil)
	defer state.Close()
	if !state.Keys.HasDB(db) {
		return Part{}, resp.ErrDBRange
	}
	v := state.Keys.View(db, keyspace.Instant{Logged: state.Now, Now: max(now, state.Now)})
	v.ClusterVersion, v.Memory = state.System.Effective(), m.NewMeter()
	part := Part{Slots: state.System.Shards().Readable()}
	if err = c.CheckCaller(v, cmd); err == nil && c.CanParse(v, cmd.Args) {
		part.Data, err = c.Query.Part(v, cmd.Args)
	}
	if err = c.CheckMemory(v, nil, err); v.TickNeeded() {
		err = ErrTickNeeded
	}
	return part, err
}

// MergeParts writes the reply of a command from the Data of all groups' parts.
func (m *Machine) MergeParts(args, parts [][]byte, w *resp.Writer) error {
	c, err := m.findQuery(args)
	if err != nil {
		return err
	}
	v := &keyspace.View{Memory: m.NewMeter(), ClusterVersion: m.status.load().system.Effective()}
	w.SetGuard(v.Memory)
	defer w.SetGuard(nil)
	if c.CanParse(v, args) {
		err = c.Query.Merge(v, args, parts, w)
	}
	return c.CheckMemory(v, w, err)
}

func (m *Machine) findQuery(args [][]byte) (*dispatch.Command, error) {
	c, err := m.commands.Find(args, m.status.load().system.Effective())
	if err == nil && c.Query == nil {
		err = resp.UnknownCommand(args)
	}
	return c, err
}

// CrossSlotLinks counts the links between keys of different slots, such as compaction rules, and returns one of them.
// It visits all keys, and lets writes proceed meanwhile.
func (m *Machine) CrossSlotLinks() (count int, example keyspace.Link) {
	const stride = 4096
	var dbs []int
	m.mu.RLock()
	for db := range m.keys.EachDB {
		dbs = append(dbs, db)
	}
	m.mu.RUnlock()
	for _, db := range dbs {
		for cursor, more := uint64(0), true; more; more = cursor != 0 {
			m.mu.RLock()
			cursor = m.view(db).CrossSlotLinks(cursor, stride, func(l keyspace.Link) { count, example = count+1, l })
			m.mu.RUnlock()
		}
	}
	return count, example
}
