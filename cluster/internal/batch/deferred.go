package batch

import "slices"

// Defer requeues, in order, items that were not executed because their entry ran out of its
// execution budget. last is the item that exhausted the budget; it may be items[0], or nil.
//
// Deferred items go to the front of the queue, so each makes progress eventually. The group that
// contains last goes to the back, so that a long pipeline of expensive commands takes turns with
// other clients.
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
