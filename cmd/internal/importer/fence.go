package importer

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/client"
)

// The source is fenced by raising min-replicas-to-write. A master refuses writes while it has fewer
// replicas than that; since Redis 7 this includes writes from scripts. Unlike CLIENT PAUSE the
// setting does not expire, and unlike REPLICAOF it leaves the data intact.
//
// The raised values encode the original ones, so that a rollback needs nothing but the source. A count of N becomes
// N9999, and 0 becomes 9999. A min-replicas-max-lag of 0, which would disable the count, becomes lagForZero.
const (
	minReplicas = "min-replicas-to-write"
	fenceSuffix = "9999"
	lagForZero  = "99990"
)

// rollBackCommand is the command that removes a fence.
const rollBackCommand = "raftkv import --roll-back SOURCE-URL"

func isFence(count string) bool { return strings.HasSuffix(count, fenceSuffix) }

// pauseTimeout is the duration of the CLIENT PAUSE. If this process dies mid-pause, the master
// resumes writes after that time.
const pauseTimeout = 10 * time.Second

// fence blocks writes on one master.
type fence struct {
	c *client.Conn
	// The server's names for min-replicas-to-write and min-replicas-max-lag, and their values
	// before this process changed them.
	countSetting, lagSetting string
	oldCount, oldLag         string
	replicas                 []string
	paused, raised           bool

	scriptsBypass, hasScripts bool
}

// newFence checks that the server is a master and permits CONFIG SET. It changes nothing.
func newFence(c *client.Conn) (*fence, error) {
	info, err := c.Info("default")
	if err != nil {
		return nil, err
	}
	if info["role"] != "master" {
		return nil, fmt.Errorf("%s is a replica, so writes cannot be blocked there: import from its master", c.Address)
	}
	f := fenceFor(c, info)
	if err = f.readSettings(); err == nil {
		_, err = c.Do("CONFIG", "SET", f.countSetting, f.oldCount)
	}
	if err != nil {
		return nil, fmt.Errorf("%s does not allow CONFIG SET %s: %w", c.Address, minReplicas, err)
	}
	for i := 0; info["slave"+strconv.Itoa(i)] != ""; i++ {
		fields := strings.FieldsFunc(info["slave"+strconv.Itoa(i)], func(r rune) bool { return r == ',' || r == '=' })
		if len(fields) > 3 && fields[3] != "0" { // port 0 is the importer itself
			f.replicas = append(f.replicas, net.JoinHostPort(fields[1], fields[3]))
		}
	}
	return f, nil
}

// fenceFor returns a fence with only the script-related fields filled in from info.
func fenceFor(c *client.Conn, info map[string]string) *fence {
	scripts, _ := strconv.Atoi(info["number_of_cached_scripts"])
	return &fence{c: c, scriptsBypass: isBeforeRedis7(info), hasScripts: scripts > 0}
}

// readSettings fills in the names and values of the settings.
func (f *fence) readSettings() (err error) {
	for _, word := range []string{"replicas", "slaves"} { // "slaves" before Redis 5
		if f.oldCount == "" && err == nil {
			f.countSetting, f.lagSetting = "min-"+word+"-to-write", "min-"+word+"-max-lag"
			f.oldCount, err = configGet(f.c, f.countSetting)
		}
	}
	if err == nil {
		f.oldLag, err = configGet(f.c, f.lagSetting)
	}
	return err
}

// raisedCount returns the value of min-replicas-to-write while the fence is in place.
func (f *fence) raisedCount() string {
	if isFence(f.oldCount) {
		return f.oldCount
	}
	return strings.TrimPrefix(f.oldCount, "0") + fenceSuffix
}

func isBeforeRedis7(info map[string]string) bool {
	major, _, _ := strings.Cut(info["redis_version"], ".")
	return len(major) == 1 && major < "7"
}

// configGet returns the value of a setting, or "" if the server does not have it.
func configGet(c *client.Conn, name string) (string, error) {
	reply, err := c.Do("CONFIG", "GET", name)
	return stringField(reply, name), err
}

// wasCutOver reports whether an earlier import has fenced m.
func wasCutOver(ctx context.Context, m master) bool {
	c, err := client.Dial(ctx, m.address)
	if err != nil {
		return false
	}
	defer c.Close()
	settings, _ := c.Do("CONFIG", "GET", "min-*-to-write")
	return len(settings.Elems) > 1 && isFence(settings.Elems[1].Text())
}

// pause makes writers wait instead of failing, so that they do not notice an aborted cut-over.
// Servers before Redis 6.2 lack CLIENT PAUSE WRITE and are fenced immediately instead.
func (f *fence) pause() error {
	_, err := f.c.Do("CLIENT", "PAUSE", strconv.FormatInt(pauseTimeout.Milliseconds(), 10), "WRITE")
	if f.paused = client.Code(err) == ""; !f.paused {
		return f.raise()
	}
	return err
}

// raise makes the master refuse all writes.
func (f *fence) raise() error {
	f.raised = true
	_, err := f.c.Do("CONFIG", "SET", f.countSetting, f.raisedCount())
	if err == nil && f.oldLag == "0" {
		_, err = f.c.Do("CONFIG", "SET", f.lagSetting, lagForZero)
	}
	return err
}

// unpause releases the blocked writers, which then succeed or hit the fence.
func (f *fence) unpause() {
	if f.paused {
		_, _ = f.c.Do("CLIENT", "UNPAUSE") // on failure the pause simply expires
	}
}

// verify checks that the server is still a master and still fenced.
func (f *fence) verify() error {
	info, err := f.c.Info("replication")
	if err != nil {
		return err
	}
	if info["role"] != "master" {
		return fmt.Errorf("%s has failed over", f.c.Address)
	}
	count, err := configGet(f.c, f.countSetting)
	if err == nil && count != f.raisedCount() {
		return fmt.Errorf("%s accepts writes again: %s was changed by another client", f.c.Address, f.countSetting)
	}
	return err
}

// undo lifts the pause and, unless keepFence is set, the fence. It reports whether the master
// accepts writes again. A fence from an earlier cut-over is never removed, because the cluster may
// already be accepting writes.
func (f *fence) undo(out *reporter, keepFence bool) (open bool) {
	if keepFence = keepFence && f.raised || isFence(f.oldCount); keepFence {
		out.printf("%s still refuses writes, because another cut-over may depend on it. If there is none, run %s.", f.c.Address, rollBackCommand)
	}
	if !f.raised && !f.paused {
		return !keepFence
	}
	// Prefer a new connection, since the old one may be the cause of the failure.
	if c, err := client.Dial(context.Background(), f.c.Address); err == nil {
		defer c.Close()
		f.c = c
	}
	var err error
	if f.raised && !keepFence {
		err = f.lower()
	}
	if f.unpause(); err != nil {
		out.printf("%s may still refuse writes (%v). To allow them, run %s.", f.c.Address, err, rollBackCommand)
	}
	return err == nil && !keepFence
}

// lower restores the settings that the master had before any cut-over. The count is last, because it marks the fence.
func (f *fence) lower() error {
	count, lag := cmp.Or(strings.TrimSuffix(f.oldCount, fenceSuffix), "0"), f.oldLag
	if lag == lagForZero {
		lag = "0"
	}
	_, err := f.c.Do("CONFIG", "SET", f.lagSetting, lag)
	if err == nil {
		_, err = f.c.Do("CONFIG", "SET", f.countSetting, count)
	}
	return err
}

// persist makes the fence survive a restart and prints how to remove it.
func (f *fence) persist(out *reporter) {
	if _, err := f.c.Do("CONFIG", "REWRITE"); err != nil {
		out.printf("%s refuses writes until it is restarted (CONFIG REWRITE: %v): add \"%s %s\" to its configuration, or stop it. To undo this, run %s.",
			f.c.Address, err, f.countSetting, f.raisedCount(), rollBackCommand)
	} else {
		out.printf("%s now refuses writes permanently. To undo this, run %s.", f.c.Address, rollBackCommand)
	}
	if f.scriptsBypass {
		out.printf("It is older than Redis 7, so scripts can still write there: shut it down once no application reads from it.")
	}
	if len(f.replicas) > 0 {
		out.printf("Its replicas would accept writes after a failover; stop them, or apply the same setting to them: %s", strings.Join(f.replicas, ", "))
	}
}
