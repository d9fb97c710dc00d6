package cli

import (
	"fmt"
	"log/slog"
	"syscall"
)

const (
	// reservedDescriptors is the number of file descriptors kept back from clients for peer
	// connections, the log and snapshots.
	reservedDescriptors = 256
	// scarceHTTPLimit caps HTTP connections when file descriptors are scarce. Below the cap, HTTP
	// clients get a quarter of the descriptors.
	scarceHTTPLimit = 1000
)

// connLimits holds the maximum numbers of concurrent Redis and HTTP connections.
type connLimits struct{ redis, http int }

// budgetDescriptors divides the process's file descriptors between Redis and HTTP clients, allowing
// up to maxclients of each. Like Redis, it tries to raise the limit if necessary, and otherwise
// lowers maxclients with a warning. The Go runtime has already raised the soft limit to the hard
// limit.
func budgetDescriptors(maxclients int, log *slog.Logger) (connLimits, error) {
	need := uint64(2*maxclients + reservedDescriptors)
	limit, err := raiseFileLimit(need, log)
	if err != nil {
		log.Warn("cannot read the file descriptor limit", "error", err)
		return connLimits{maxclients, maxclients}, nil
	}
	c, err := splitDescriptors(limit, maxclients)
	if err == nil && c.redis < maxclients {
		log.Warn(fmt.Sprintf("You requested maxclients of %d requiring at least %d max file descriptors.", maxclients, need))
		log.Warn(fmt.Sprintf("Current maximum open files is %d. maxclients has been reduced to %d to compensate for low ulimit. "+
			"If you need higher maxclients increase 'ulimit -n'.", limit, c.redis), "maxclients", c.redis, "http-clients", c.http)
	}
	return c, err
}

// raiseFileLimit tries to raise RLIMIT_NOFILE to at least need, and returns the resulting limit.
func raiseFileLimit(need uint64, log *slog.Logger) (uint64, error) {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return 0, err
	}
	if limit.Cur >= need {
		return limit.Cur, nil
	}
	raised := syscall.Rlimit{Cur: need, Max: max(need, limit.Max)}
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &raised); err != nil {
		return limit.Cur, nil
	}
	log.Info("raised the file descriptor limit", "from", limit.Cur, "to", need)
	return need, nil
}

// clientCapacity tries to raise the file limit to fit the given numbers of Redis and HTTP clients,
// and returns how many Redis clients fit.
func clientCapacity(clients int64, http int, log *slog.Logger) int64 {
	taken := int64(http + reservedDescriptors)
	limit, err := raiseFileLimit(uint64(clients+taken), log)
	if err != nil {
		return clients // unknown limit
	}
	return max(0, int64(min(limit, 1<<62))-taken)
}

func splitDescriptors(limit uint64, maxclients int) (connLimits, error) {
	const minFree = 16
	if limit < reservedDescriptors+minFree {
		return connLimits{}, fmt.Errorf("open file limit is %d, but a node needs at least %d: raise the limit (ulimit -n, or LimitNOFILE= in systemd)",
			limit, reservedDescriptors+minFree)
	}
	free := int(min(limit, 1<<30)) - reservedDescriptors
	if free >= 2*maxclients {
		return connLimits{maxclients, maxclients}, nil
	}
	c := connLimits{redis: min(maxclients, free-min(free/4, scarceHTTPLimit))}
	c.http = min(maxclients, free-c.redis)
	return c, nil
}
