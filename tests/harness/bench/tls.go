//go:build linux

package bench

import (
	"context"
	"errors"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// Encrypted holds throughput with and without TLS and ACLs. TLS is mutual and also covers traffic
// between nodes. The ACL user is restricted in both commands and keys.
type Encrypted struct {
	Shape  Shape   `json:"shape"`
	System string  `json:"system"`
	Plain  []Round `json:"plain"`
	TLS    []Round `json:"tls"`
}

// Ratio returns the throughput with TLS and ACLs divided by that without.
func (e *Encrypted) Ratio() (ratio float64, ok bool) { return ratioOf(e.TLS, e.Plain) }

// tlsShapes returns the loads of the "tls" part.
func (s *Scale) tlsShapes() (all []Shape) {
	for _, shape := range s.shapes() {
		if shape.Part != "set" && shape.Part != "get" || shape.Conns != 50 || shape.Pipeline > 16 {
			continue
		}
		shape.Part = "tls"
		all = append(all, shape)
	}
	return all
}

// tls compares throughput with and without TLS and ACLs, alternating between two instances of each
// system.
func (r *runner) tls(ctx context.Context) (err error) {
	pairs := map[string][2]peers.Server{}
	names := []string{peers.RaftKV, peers.RedisAlways}
	defer func() {
		for _, pair := range pairs {
			for _, s := range pair {
				if s != nil {
					err = errors.Join(err, r.discard(s))
				}
			}
		}
	}()
	dir, err := r.dir()
	if err != nil {
		return err
	}
	if r.certs, err = peers.MakeCerts(ctx, r.RaftKV, dir); err != nil {
		return err
	}
	for _, name := range names {
		var pair [2]peers.Server
		for i, secret := range []bool{false, true} {
			if pair[i], err = r.startWith(ctx, name, startOptions{tls: secret}); err != nil {
				return err
			}
			pairs[name] = pair
			if pair[i] != nil && secret {
				if err := restrict(ctx, pair[i]); err != nil {
					return err
				}
			}
		}
		if pair[0] == nil {
			delete(pairs, name)
		}
	}
	for _, shape := range r.Scale.tlsShapes() {
		for _, name := range names {
			if pair, ok := pairs[name]; ok {
				if err := r.encrypted(ctx, name, pair, shape); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// encrypted measures one shape on both servers of a system. For reads it first stores two
// thirds of the keys.
func (r *runner) encrypted(ctx context.Context, name string, pair [2]peers.Server, shape Shape) error {
	e := Encrypted{Shape: shape, System: name}
	for round := range r.Rounds {
		for i, side := range []struct {
			label string
			into  *[]Round
		}{{" plain", &e.Plain}, {" TLS+ACL", &e.TLS}} {
			labelled := shape
			labelled.Name += side.label // calibrate keys its rates by name
			if round == 0 {
				filling := shape // pipelined, for speed
				filling.Command, filling.Pipeline = "SET", 16
				if _, err := r.redisBenchmark(ctx, pair[i], filling, shape.Keys); err != nil {
					return err
				}
				if err := r.calibrate(ctx, pair[i], labelled); err != nil {
					return err
				}
			}
			got, err := r.measure(ctx, pair[i], labelled)
			if err != nil {
				return err
			}
			*side.into = append(*side.into, got)
		}
	}
	ratio, _ := e.Ratio()
	r.logf("  %s %s: %.2f of the throughput without TLS and ACLs", name, shape.Name, ratio)
	r.res.Encrypted = append(r.res.Encrypted, e)
	return nil
}

// restrict makes the load authenticate as a user with limited permissions.
func restrict(ctx context.Context, s peers.Server) error {
	addr, err := s.Addr(ctx)
	if err != nil {
		return err
	}
	return s.(interface {
		Restrict(ctx context.Context, addr string) error
	}).Restrict(ctx, addr)
}

// userOf returns redis-benchmark's user for a server, or nil for the default user.
func userOf(s peers.Server) *load.User {
	if some, ok := s.(interface{ User() *load.User }); ok {
		return some.User()
	}
	return nil
}

// encryption returns what redis-benchmark needs for a server, nil for plaintext.
func encryption(s peers.Server) *load.TLSFiles {
	if secret, ok := s.(interface{ TLS() *load.TLSFiles }); ok {
		return secret.TLS()
	}
	return nil
}

// encryptedGoal allows TLS and ACLs to cost 10% more than they cost Redis.
func encryptedGoal(shape string) Goal {
	return Goal{
		What: shape + " with TLS and ACLs by without, ratio to Redis's", Limit: 0.9, AtLeast: true,
		measure: func(res *Results) (float64, bool) {
			found := map[string]float64{}
			for i := range res.Encrypted {
				if e := &res.Encrypted[i]; e.Shape.Name == shape {
					if ratio, ok := e.Ratio(); ok {
						found[e.System] = ratio
					}
				}
			}
			ours, redis := found[peers.RaftKV], found[peers.RedisAlways]
			if ours == 0 || redis == 0 {
				return 0, false
			}
			return ours / redis, true
		},
	}
}
