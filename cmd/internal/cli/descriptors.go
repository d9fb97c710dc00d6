package cli

import (
	"fmt"
	"log/slog"
	"syscall"
)

const (
	// reservedDescriptors are for the other nodes, the log and snapshots, and clients
	// cannot use them. Without them a node cannot work.
	reservedDescriptors = 256
	// scarceHTTP is how many descriptors HTTP clients get if there are too few for all
	// clients, or a quarter of the free ones if that is less.
	scarceHTTP = 1000
)

// connections says how many Redis and HTTP clients may be connected at once.
type connections struct{ redis, http int }

// shareDescriptors divides this process's file descriptors between Redis and HTTP
// clients, at most maxclients for each. If there are too few, it asks the system for
// more. If that fails, the node serves fewer clients and logs a warning, as Redis does.
// (Go's runtime has already raised the soft limit to the hard one.)
func shareDescriptors(maxclients int, log *slog.Logger) (connections, error) {
	need := uint64(2*maxclients + reservedDescriptors)
	limit, err := raiseDescriptors(need, log)
	if err != nil {
		log.Warn("cannot read the limit of file descriptors", "error", err)
		return connections{maxclients, maxclients}, nil
	}
	c, err := share(limit, maxclients)
	if err == nil && c.redis < maxclients {
		log.Warn(fmt.Sprintf("You requested maxclients of %d requiring at least %d max file descriptors.", maxclients, need))
		log.Warn(fmt.Sprintf("Current maximum open files is %d. maxclients has been reduced to %d to compensate for low ulimit. "+
			"If you need higher maxclients increase 'ulimit -n'.", limit, c.redis), "maxclients", c.redis, "http-clients", c.http)
	}
	return c, err
}

// raiseDescriptors returns the limit of file descriptors. If it is lower than need, it
// first tries to raise it.
func raiseDescriptors(need uint64, log *slog.Logger) (uint64, error) {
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
	log.Info("raised the limit of file descriptors", "from", limit.Cur, "to", need)
	return need, nil
}

// roomFor makes room for that many Redis clients, besides the HTTP clients. It returns
// for how many there is room.
func roomFor(clients int64, http int, log *slog.Logger) int64 {
	taken := int64(http + reservedDescriptors)
	limit, err := raiseDescriptors(uint64(clients+taken), log)
	if err != nil {
		return clients // the limit is unknown
	}
	return max(0, int64(min(limit, 1<<62))-taken)
}

// share divides limit descriptors.
func share(limit uint64, maxclients int) (connections, error) {
	const least = 16
	if limit < reservedDescriptors+least {
		return connections{}, fmt.Errorf("this process may open only %d files, but a node needs %d: raise the limit (ulimit -n, or LimitNOFILE= in systemd)",
			limit, reservedDescriptors+least)
	}
	free := int(min(limit, 1<<30)) - reservedDescriptors
	if free >= 2*maxclients {
		return connections{maxclients, maxclients}, nil
	}
	c := connections{redis: min(maxclients, free-min(free/4, scarceHTTP))}
	c.http = min(maxclients, free-c.redis)
	return c, nil
}
