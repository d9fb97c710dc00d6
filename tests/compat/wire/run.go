package wire

import (
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// run plays one scenario against one deployment.
type run struct {
	*scenario
	servers  *deployment
	progress atomic.Int64 // grows by the bytes that clients transfer at full speed
	findings findings

	controlMu   sync.Mutex
	controlConn *conn // guarded by controlMu
}

// play returns what went wrong for the scenario's clients. An error means that the run could not start.
func play(s *scenario, servers *deployment) ([]finding, error) {
	r := &run{scenario: s, servers: servers}
	var err error
	if r.controlConn, err = r.connect(0, false); err != nil {
		return nil, err
	}
	defer r.controlConn.Close()
	r.controlConn.background = true
	subscribers, err := r.startSubscribers()
	if err != nil {
		return nil, err
	}
	clients, requestBytes := r.newClients()
	lanes := r.playClients(clients, requestBytes)

	var wg sync.WaitGroup
	for _, sub := range subscribers {
		wg.Go(func() { r.findings.add(sub.subject(), sub.finish(lanes[sub.topic])) })
	}
	wg.Wait()
	r.audit(clients)
	r.findings.add("a server", servers.checkProcesses())
	return r.findings.list, nil
}

func (r *run) connect(node int, resp3 bool) (*conn, error) {
	c, err := dial(r.servers.node(node).addr, r.servers.tls, &r.progress)
	if err != nil || !resp3 {
		return c, err
	}
	if _, err := c.do("HELLO", "3"); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// control runs a command on a connection that all clients share.
func (r *run) control(words ...string) (reply, error) {
	r.controlMu.Lock()
	defer r.controlMu.Unlock()
	got, err := r.controlConn.do(words...)
	if kindOf(err) == hang {
		r.controlConn.Close() // the other callers need not wait as long
	}
	return got, err
}

func (r *run) startSubscribers() (subscribers []*subscriber, err error) {
	for _, sub := range r.subscribers {
		s, err := subscribe(r, sub)
		if err != nil {
			return nil, fmt.Errorf("%v: %w", sub, err)
		}
		subscribers = append(subscribers, s)
	}
	return subscribers, nil
}

func (r *run) newClients() (clients []*client, requestBytes int) {
	for i, cohort := range r.cohorts {
		for range cohort.clients {
			c := &client{cohort: cohort, run: r, id: len(clients), subject: fmt.Sprintf("cohort %d, %s", i, cohort.behavior)}
			c.model = newScript(r.seed, c.id, cohort)
			for s := range c.model.all() {
				for _, request := range s {
					requestBytes += request.size()
				}
			}
			clients = append(clients, c)
		}
	}
	return clients, requestBytes
}

// playClients runs the clients, and returns the lanes whose messages must all have been published.
func (r *run) playClients(clients []*client, requestBytes int) map[topic][]*lane {
	var load, background sync.WaitGroup
	done := make(chan struct{})
	var quietLanes []*lane
	if len(r.subscribers) > 0 {
		background.Go(func() {
			var err error
			quietLanes, err = r.publishQuietly(done)
			r.findings.add("the publisher of the quiet topic", err)
		})
	}
	background.Go(func() { r.pauseFollower(r.progress.Load()+int64(r.pause.after*float64(requestBytes)), done) })
	for _, c := range clients {
		load.Go(func() {
			err := c.play()
			c.failed = err != nil
			r.findings.add(c.subject, err)
		})
	}
	load.Wait()
	close(done)
	background.Wait()

	lanes := map[topic][]*lane{quiet: quietLanes}
	for _, c := range clients {
		if !c.failed {
			lanes[c.topic] = append(lanes[c.topic], c.model.lanes...)
		}
	}
	return lanes
}

// publishQuietly sends small messages in every medium and slot while the run makes progress, and
// once more when done is closed.
func (r *run) publishQuietly(done <-chan struct{}) (lanes []*lane, err error) {
	const interval = 10 * time.Millisecond
	conn, err := r.connect(0, false)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	conn.background = true
	for i := range tags {
		lanes = append(lanes, newLane(maxClients, i))
	}
	for seen, last := int64(-1), false; !last; time.Sleep(interval) {
		if last = isClosed(done); !last && r.progress.Load() == seen {
			continue
		}
		seen = r.progress.Load()
		var steps []step
		for _, m := range []medium{channel, shardChannel, keyspace} {
			for _, l := range lanes {
				steps = append(steps, l.publish(m, quiet, 1))
			}
		}
		if err := conn.exchange(steps...); err != nil {
			return nil, err
		}
	}
	return lanes, nil
}

// pauseFollower pauses a follower once the run's progress has reached start.
func (r *run) pauseFollower(start int64, done <-chan struct{}) {
	follower := r.servers.follower(r.pause.node)
	if follower == nil || r.pause.duration == 0 {
		return
	}
	for r.progress.Load() < start && !isClosed(done) {
		time.Sleep(5 * time.Millisecond)
	}
	follower.Signal(syscall.SIGSTOP)
	time.Sleep(r.pause.duration)
	follower.Signal(syscall.SIGCONT)
}

// audit checks the final data of the clients that have not failed.
func (r *run) audit(clients []*client) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, 8)
	for _, c := range clients {
		if !c.failed {
			slots <- struct{}{}
			wg.Go(func() {
				r.findings.add(c.subject, c.audit())
				<-slots
			})
		}
	}
	wg.Wait()
}
