package peer

import "time"

// QuorumLacksSpace reports whether every quorum includes another voter whose disk is nearly full.
func (p *Monitor) QuorumLacksSpace() bool {
	others := p.State.OtherVoters()
	return p.Liveness.countFull(others) > len(others)/2
}

func (l *Liveness) countFull(ids []string) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range ids {
		if c := l.contacts[id]; c.diskFull && time.Since(c.at) < livenessTTL {
			n++
		}
	}
	return n
}
