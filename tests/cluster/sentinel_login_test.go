package cluster

import (
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
)

// The Sentinel port's own login finds the master and gives access to nothing else.
func TestSentinelLogin(t *testing.T) {
	t.Parallel()
	for password, flag := range map[string]string{"": "--sentinel-nopass", "finder": "--sentinel-requirepass=finder"} {
		t.Run(flag, func(t *testing.T) {
			t.Parallel()
			addr := ports.Free(t)
			n := proc.NewNode(t, "node1", "--sentinel-addr", addr, "--requirepass", "secret", flag)
			n.Password = "secret"
			n.Start().WaitReady(proc.Timeout)
			login := func(addr, password string) *redis.Client {
				c := redis.NewClient(&redis.Options{Addr: addr, Password: password, MaxRetries: -1, ReadTimeout: proc.Timeout})
				t.Cleanup(func() { c.Close() })
				return c
			}
			expect := func(c *redis.Client, want string, lines ...string) {
				t.Helper()
				for _, line := range lines {
					if err := has(c.Do(ctx, words(line)...), want); err != nil {
						t.Error(err)
					}
				}
			}

			app := redis.NewFailoverClient(&redis.FailoverOptions{
				MasterName: "mymaster", SentinelAddrs: []string{addr}, SentinelPassword: password, Password: "secret",
			})
			defer app.Close()
			proc.Must(t, app.Set(ctx, "k", "v", 0).Err())

			guest := login(addr, password)
			expect(guest, "NOPERM", "ACL LIST", "ACL LOG", "ACL SETUSER u on", "CLIENT LIST", "CLIENT KILL ID 1", "CLIENT PAUSE 1",
				"CLIENT TRACKING ON BCAST", "SHUTDOWN", "SENTINEL FAILOVER mymaster")
			expect(guest, "unknown command", "GET k", "KEYS *", "MONITOR", "CONFIG GET *", "PUBSUB CHANNELS", "RESET")
			if info := guest.Info(ctx, "everything").Val(); !strings.Contains(info, "# Sentinel") || strings.Contains(info, "db0:") {
				t.Errorf("INFO: %s", info)
			}
			if err := login(n.RESP, password).Get(ctx, "k").Err(); err == nil {
				t.Error("the Sentinel login reads data on the main port")
			}
			expect(login(addr, "secret"), "user default", "ACL LIST")
			if password != "" {
				expect(login(addr, ""), "NOAUTH", "SENTINEL MASTERS")
				expect(login(addr, ""), "WRONGPASS", "AUTH wrong", "AUTH other finder")
				expect(login(addr, ""), "OK", "AUTH finder")
			}

			// A subscriber gets no application messages, and outlives changes to the default user.
			sub := guest.PSubscribe(ctx, "*")
			defer sub.Close()
			_, err := sub.Receive(ctx)
			proc.Must(t, err)
			n.MustDo("CONFIG", "SET", "notify-keyspace-events", "KEA")
			n.MustDo("SET", "k", "w")
			n.MustDo("PUBLISH", "news", "private")
			n.MustDo("ACL", "SETUSER", "default", "resetchannels", "nopass")
			if password != "" {
				expect(login(addr, ""), "NOAUTH", "SENTINEL MASTERS")
				expect(login(addr, ""), "WRONGPASS", "AUTH wrong")
			}
			expect(guest, "NOPERM", "ACL LIST")
			proc.Must(t, sub.Ping(ctx))
			if got, err := sub.Receive(ctx); has(got, "Pong") != nil {
				t.Errorf("the subscriber got %v, %v; want only a pong", got, err)
			}
		})
	}
}
