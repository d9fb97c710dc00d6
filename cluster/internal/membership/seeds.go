package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/transport"
)

// lookupTimeout allows for one lost DNS query; resolvers retry after five seconds.
const lookupTimeout = 6 * time.Second

// seed is a join address and its current DNS resolution.
type seed struct {
	name    string       // host:port, or the join list item if err is set
	ips     []netip.Addr // sorted
	fromSRV bool         // came from an SRV record
	err     error        // why resolution failed
}

// dialAddr returns the address to dial for one of the seed's IP addresses.
func (s seed) dialAddr(ip netip.Addr) string {
	if len(s.ips) == 1 {
		return s.name
	}
	return transport.Pinned(s.name, ip)
}

// resolveSeeds resolves a join list. Results are not cached, because pods come and go.
func resolveSeeds(ctx context.Context, items []string) []seed {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	found := make([][]seed, len(items))
	var lookups sync.WaitGroup
	for i, item := range items {
		switch {
		case strings.HasPrefix(item, api.JoinExpect):
		case strings.HasPrefix(item, api.JoinService):
			lookups.Go(func() { found[i] = resolveService(ctx, item) })
		default:
			lookups.Go(func() { found[i] = []seed{resolveHost(ctx, item)} })
		}
	}
	lookups.Wait()
	return slices.Concat(found...)
}

// seedAddresses returns every dialable address in a join list.
func seedAddresses(ctx context.Context, items []string) (addrs []string) {
	for _, s := range resolveSeeds(ctx, items) {
		for _, ip := range s.ips {
			addrs = append(addrs, s.dialAddr(ip))
		}
	}
	return addrs
}

// resolveService resolves SRV records. Every target is contacted, so priorities and weights are
// ignored.
func resolveService(ctx context.Context, item string) []seed {
	_, records, err := net.DefaultResolver.LookupSRV(ctx, "", "", strings.TrimPrefix(item, api.JoinService))
	if err = lookupError(len(records), err); err != nil {
		return []seed{{name: item, err: err}}
	}
	var targets []string
	for _, r := range records {
		targets = append(targets, net.JoinHostPort(r.Target, strconv.Itoa(int(r.Port))))
	}
	slices.Sort(targets)
	seeds := resolveSeeds(ctx, targets)
	for i := range seeds {
		seeds[i].fromSRV = true
	}
	return seeds
}

func resolveHost(ctx context.Context, addr string) seed {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return seed{name: addr, err: err}
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err = lookupError(len(ips), err); err != nil {
		return seed{name: addr, err: err}
	}
	for i := range ips {
		ips[i] = ips[i].Unmap()
	}
	slices.SortFunc(ips, netip.Addr.Compare)
	return seed{name: addr, ips: slices.Compact(ips)}
}

// lookupError returns an error if a lookup is unusable. The text omits ports, which vary between
// attempts.
func lookupError(records int, err error) error {
	var dns *net.DNSError
	switch {
	case errors.As(err, &dns) && dns.IsNotFound, err == nil && records == 0:
		return errors.New("no such host")
	case err != nil:
		return errors.New("DNS lookup failed")
	case records > api.MaxSeeds:
		return fmt.Errorf("name resolves to more than %d addresses", api.MaxSeeds)
	}
	return nil
}
