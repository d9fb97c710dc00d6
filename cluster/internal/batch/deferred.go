package batch

import "slices"

// Defer returns to the queue the items that did not fit into their entry's budget, in their order.
// last is the item whose commands used up the budget, which may be the first of them, or nil.
//
// The deferred items go to the front, so each makes progress eventually. The connection of last
// goes to the back, so a long pipeline of expensive commands takes turns with other clients.
func (q *Queue) Defer(items []*Item, last *Item) {
	scripted := last != nil && last.cost > 0
	for _, it := range items {
		it.Size, it.cost = Size(&it.Proposal.Proposal), it.Cost()
	}
	q.mu.Lock()
	if closed := q.closed; closed != nil {
		q.mu.Unlock()
		q.Refuse(items, closed)
		return
	}
	defer q.mu.Unlock()
	q.putBackLocked(items)
	if last == nil {
		return
	}
	q.scriptsLast = scripted
	var moved []*Item
	q.items = slices.DeleteFunc(q.items, func(it *Item) bool {
		if it.group == last.group {
			moved = append(moved, it)
		}
		return it.group == last.group
	})
	q.items = append(q.items, moved...)
}
