package pubsub

// MayReceive reports whether a message on the channel may reach c. It does not match patterns, so it errs toward true.
func (t *Table) MayReceive(c *Client, shard bool, channel []byte) bool {
	kind := Shard
	if !shard {
		if kind = Channel; c.Count(Pattern) > 0 {
			return true
		}
	}
	if c.Count(kind) == 0 {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	_, has := c.names[kind][string(channel)]
	return has
}
