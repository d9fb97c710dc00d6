package importer

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/client"
)

// A master refuses writes while it has fewer replicas than this setting asks for: from Redis 7 on, those
// of scripts too. Unlike a pause it lasts, and unlike REPLICAOF it keeps the data as it is.
const (
	minReplicas = "min-replicas-to-write"
	tooMany     = "9999"
)

// longestPause is when a master takes writes again if this process dies during a cut-over.
const longestPause = 10 * time.Second

// fence stops the writes of one master.
type fence struct {
	c *client.Conn
	// The two settings by the names that this server has, and their values before.
	count, lag       string
	oldCount, oldLag string
	replicas         []string
	paused, up       bool

	passesScripts, hasScripts bool
}

// newFence finds out whether the server is a master and lets its settings be changed. It changes nothing.
func newFence(c *client.Conn) (*fence, error) {
	info, err := c.Info("default")
	if err != nil {
		return nil, err
	}
	if info["role"] != "master" {
		return nil, fmt.Errorf("%s is a replica, and writes go to its master: import from that one", c.Address)
	}
	f := fenceFor(c, info)
	for _, word := range []string{"replicas", "slaves"} { // before Redis 5
		if f.oldCount == "" && err == nil {
			f.count, f.lag = "min-"+word+"-to-write", "min-"+word+"-max-lag"
			f.oldCount, err = setting(c, f.count)
		}
	}
	if err == nil {
		f.oldLag, err = setting(c, f.lag)
	}
	if err == nil {
		_, err = c.Do("CONFIG", "SET", f.count, f.oldCount)
	}
	if err != nil {
		return nil, fmt.Errorf("%s does not allow CONFIG SET %s: %w", c.Address, minReplicas, err)
	}
	for i := 0; info["slave"+strconv.Itoa(i)] != ""; i++ {
		fields := strings.FieldsFunc(info["slave"+strconv.Itoa(i)], func(r rune) bool { return r == ',' || r == '=' })
		if len(fields) > 3 && fields[3] != "0" { // this process tells no port
			f.replicas = append(f.replicas, net.JoinHostPort(fields[1], fields[3]))
		}
	}
	return f, nil
}

// fenceFor returns a fence that knows only what INFO says of the server's scripts.
func fenceFor(c *client.Conn, info map[string]string) *fence {
	major, _, _ := strings.Cut(info["redis_version"], ".")
	scripts, _ := strconv.Atoi(info["number_of_cached_scripts"])
	return &fence{c: c, passesScripts: len(major) == 1 && major < "7", hasScripts: scripts > 0}
}

// setting returns a value of CONFIG GET, or "" if the server has no such setting.
func setting(c *client.Conn, name string) (string, error) {
	reply, err := c.Do("CONFIG", "GET", name)
	return text(reply, name), err
}

// wasCutOver says whether a master has the fence of an earlier import.
func wasCutOver(ctx context.Context, m master) bool {
	c, err := client.Dial(ctx, m.address)
	if err != nil {
		return false
	}
	defer c.Close()
	settings, _ := c.Do("CONFIG", "GET", "min-*-to-write")
	return len(settings.Elems) > 1 && settings.Elems[1].Text() == tooMany
}

// pause makes writers wait, so that they notice nothing if the cut-over is given up. A server
// before Redis 6.2 cannot do that, and gets its fence at once.
func (f *fence) pause() error {
	_, err := f.c.Do("CLIENT", "PAUSE", strconv.FormatInt(longestPause.Milliseconds(), 10), "WRITE")
	if f.paused = client.Code(err) == ""; !f.paused {
		return f.raise()
	}
	return err
}

// raise has the master refuse all writes.
func (f *fence) raise() error {
	f.up = true
	_, err := f.c.Do("CONFIG", "SET", f.count, tooMany)
	if err == nil && f.oldLag == "0" { // which switches the other setting off
		_, err = f.c.Do("CONFIG", "SET", f.lag, "10")
	}
	return err
}

// unpause lets the writers go on, or get their errors.
func (f *fence) unpause() {
	if f.paused {
		_, _ = f.c.Do("CLIENT", "UNPAUSE") // otherwise the pause ends by itself
	}
}

// stands returns an error unless the server is still the master, and still refuses writes.
func (f *fence) stands() error {
	info, err := f.c.Info("replication")
	if err != nil {
		return err
	}
	if info["role"] != "master" {
		return fmt.Errorf("%s has failed over", f.c.Address)
	}
	count, err := setting(f.c, f.count)
	if err == nil && count != tooMany {
		return fmt.Errorf("%s takes writes again: somebody has changed %s", f.c.Address, f.count)
	}
	return err
}

// undo has the master take writes as before, unless the fence must stay, and says whether it does. A
// fence that was there before always stays: the cluster may take writes by now.
func (f *fence) undo(tell *teller, stay bool) (open bool) {
	if stay = stay && f.up || f.oldCount == tooMany; stay {
		tell.say("%s still refuses writes, because another cut-over may count on that. If none does, run there: %s", f.c.Address, f.undoing())
	}
	if !f.up && !f.paused {
		return !stay
	}
	// The old connection may be what has failed. If the server takes no new one, it is the only chance.
	if c, err := client.Dial(context.Background(), f.c.Address); err == nil {
		defer c.Close()
		f.c = c
	}
	var err error
	if f.up && !stay {
		if _, err = f.c.Do("CONFIG", "SET", f.count, f.oldCount); err == nil {
			_, err = f.c.Do("CONFIG", "SET", f.lag, f.oldLag)
		}
	}
	if f.unpause(); err != nil {
		tell.say("%s may still refuse writes (%v). To end that, run there: %s", f.c.Address, err, f.undoing())
	}
	return err == nil && !stay
}

func (f *fence) undoing() string {
	if f.oldCount == tooMany {
		return "CONFIG SET " + f.count + " 0"
	}
	return "CONFIG SET " + f.count + " " + f.oldCount
}

// keep makes the fence outlive a restart, and says how to remove it.
func (f *fence) keep(tell *teller) {
	if _, err := f.c.Do("CONFIG", "REWRITE"); err != nil {
		tell.say("%s refuses writes until it is restarted (CONFIG REWRITE: %v): add \"%s %s\" to its configuration, or stop it. To undo that, run there: %s",
			f.c.Address, err, f.count, tooMany, f.undoing())
	} else {
		tell.say("%s refuses writes for good. To undo that, run there: %s, then CONFIG REWRITE", f.c.Address, f.undoing())
	}
	if f.passesScripts {
		tell.say("It is older than Redis 7, so scripts can still write there: stop it once no program reads it.")
	}
	if len(f.replicas) > 0 {
		tell.say("Its replicas would take writes after a failover: stop them, or set the same there: %s", strings.Join(f.replicas, ", "))
	}
}
