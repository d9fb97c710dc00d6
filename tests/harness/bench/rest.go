//go:build linux

package bench

import (
	"context"
)

// Rest is what a process uses while no client is there. A system has one for each process, the
// leader first.
type Rest struct {
	System   string  `json:"system"`
	Switches float64 `json:"switches_per_second"`
	Busy     float64 `json:"share_of_a_core"`
}

// rest measures RaftKV and Redis some seconds after their last write.
func (r *runner) rest(ctx context.Context) error {
	l, err := r.startPair(ctx)
	if err != nil {
		return err
	}
	st := &stage{runner: r, servers: l.servers()} // both run: neither has much to do
	defer st.close()
	if err := r.fillPair(ctx, l, r.Scale.Keys); err != nil {
		return err
	}
	var pids []int
	var all []Rest
	for _, s := range l.servers() {
		own, err := leaderFirst(ctx, s)
		if err != nil {
			return err
		}
		for _, pid := range own {
			pids, all = append(pids, pid), append(all, Rest{System: s.Name()})
		}
	}
	long := r.Scale.Idle / 6
	if err := pause(ctx, long); err != nil {
		return err
	}
	used, err := usedBy(pids, func() error { return pause(ctx, long) })
	if err != nil {
		return err
	}
	for i, u := range used {
		all[i].Switches, all[i].Busy = float64(u.Switches)/long.Seconds(), u.CPU.Seconds()/long.Seconds()
	}
	r.res.Rest = all
	return nil
}
