package search

import (
	"cmp"
	"context"
	"strconv"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/search/aggregate"
)

// cursorTimeout is how long a node waits for the node that has a cursor.
const cursorTimeout = 10 * time.Second

const (
	errCursorUnreachable resp.Error = "UNKNOWN the node that has the cursor did not answer; repeat the aggregation"
	errPageTooLarge      resp.Error = "ERR these rows are too large for another node to relay; repeat the aggregation with a lower COUNT"
)

// topicCursor uses a cursor at another node. A member answers for itself, and a group's leader for its members. The
// response is the reply, or empty if the cursor is not there.
var topicCursor = api.NewTopic[cursorRequest, []byte]("search.cursor", replyCodec{})

// A cursorRequest is an authorized FT.CURSOR command.
type cursorRequest struct {
	ID           aggregate.CursorID
	Owner        aggregate.Owner
	Delete       bool
	Count, Proto int
}

// cursors serves the cursors of this node, and finds those of others, because a client's pool may continue a cursor
// on any connection.
type cursors struct {
	table   aggregate.Cursors
	node    string
	machine *fsm.Machine
	queries api.Queries // may be nil
	groups  api.Groups  // may be nil
}

func newCursors(cfg Config, room func() int64) *cursors {
	c := &cursors{node: cfg.Node, machine: cfg.Machine, queries: cfg.Queries, groups: cfg.Groups}
	c.table.Room = room
	if c.queries != nil {
		api.Handle(c.queries, topicCursor, func(_ context.Context, r cursorRequest) ([]byte, error) { return c.relay(r), nil })
	}
	if c.groups != nil {
		api.HandleGroups(c.groups, topicCursor, func(ctx context.Context, r cursorRequest) ([]byte, error) {
			if reply := c.relay(r); len(reply) > 0 {
				return reply, nil
			}
			return c.askMembers(ctx, r)
		})
	}
	return c
}

// Cursor answers FT.CURSOR READ, DEL or GC, whose index is its second argument.
func (e *Engine) Cursor(ctx context.Context, call Call, w *resp.Writer) error {
	def, err := e.resolve(e.current(), call.Args, call.Args[2])
	if err == nil {
		err = call.Authorize(def)
	}
	if err != nil {
		return err
	}
	id, err := strconv.ParseInt(string(call.Args[3]), 10, 64)
	if err != nil {
		return resp.Error("Bad cursor ID")
	}
	if spec.Upper(call.Args[1]) == "GC" {
		w.Int(0) // each cursor has its own timer
		return nil
	}
	r := cursorRequest{
		ID: aggregate.CursorID(id), Owner: aggregate.Owner{User: call.User, Revision: def.Revision()},
		Delete: spec.Upper(call.Args[1]) == "DEL", Proto: w.Proto(),
	}
	options := schema.NewWords(call.Args[4:])
	if options.Accept("COUNT") {
		count := options.Text("COUNT")
		if r.Count, err = strconv.Atoi(count); err != nil || r.Count < 0 {
			options.Failf("Bad value for COUNT: `%.128s`", count)
		}
	}
	if options.Len() > 0 {
		options.Failf("Unknown argument `%.128s`", options.Text(""))
	}
	if options.Err() != nil || e.cursors.use(r, w) {
		return options.Err()
	}
	return e.cursors.useElsewhere(ctx, r, w)
}

// qualify returns the name by which cursor IDs identify a member of this group. Groups may share node IDs.
func (c *cursors) qualify(node string) string { return c.machine.ClusterID() + "/" + node }

func (c *cursors) open(owner aggregate.Owner, result *aggregate.Result, o *aggregate.CursorOptions, w *resp.Writer) error {
	page, err := c.table.Open(c.qualify(c.node), owner, result, o)
	if err != nil {
		return err
	}
	c.write(page, owner, w)
	return nil
}

// write writes a page. If there is no memory for it, it writes an error and deletes the cursor, which has passed the rows.
func (c *cursors) write(page *aggregate.Page, owner aggregate.Owner, w *resp.Writer) {
	err := writeGuarded(c.machine, w, func(w *resp.Writer) error {
		page.Write(w)
		return nil
	})
	if err != nil {
		c.table.Delete(page.Next, owner)
		w.Error(resp.Error(err.Error()))
	}
}

// use writes the reply to r, and reports whether this node has the cursor.
func (c *cursors) use(r cursorRequest, w *resp.Writer) bool {
	if r.Delete && c.table.Delete(r.ID, r.Owner) {
		w.OK()
		return true
	}
	if r.Delete {
		return false
	}
	page := c.table.Read(r.ID, r.Owner, r.Count)
	if page != nil {
		c.write(page, r.Owner, w)
	}
	return page != nil
}

// relay is use for another node.
func (c *cursors) relay(r cursorRequest) []byte {
	const framing = 1 << 10
	w := resp.NewWriter(r.Proto, nil)
	if c.use(r, w); w.Mark() > api.MaxQuery-framing {
		c.table.Delete(r.ID, r.Owner) // the next page would skip these rows
		w.Truncate(0)
		w.Error(errPageTooLarge)
	}
	return w.Bytes()
}

func (c *cursors) useElsewhere(ctx context.Context, r cursorRequest, w *resp.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, cursorTimeout)
	defer cancel()
	reply, err := c.askMembers(ctx, r)
	if state := c.machine.Shards(); c.groups != nil && state.Sharded() {
		for i := 0; i < len(state.Groups) && len(reply) == 0; i++ {
			if name := state.Groups[i].Name; name != state.Self {
				var failure error
				reply, failure = topicCursor.Call(ctx, c.groups.Call, name, r)
				err = cmp.Or(err, failure)
			}
		}
	}
	switch {
	case len(reply) > 0:
		w.Raw(reply)
		return nil
	case err != nil:
		return errCursorUnreachable
	case r.Delete:
		return resp.Error("Cursor does not exist")
	}
	return resp.Errorf("Cursor not found, id: %d", r.ID)
}

func (c *cursors) askMembers(ctx context.Context, r cursorRequest) (reply []byte, err error) {
	for _, m := range c.machine.Members() {
		if c.queries != nil && len(reply) == 0 && m.ID != c.node && r.ID.MayBeAt(c.qualify(m.ID)) {
			reply, err = topicCursor.Call(ctx, api.Ask(c.queries), m.ID, r)
		}
	}
	return reply, err
}
