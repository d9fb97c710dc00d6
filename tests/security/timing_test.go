//go:build timing

package security

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// guess is one kind of wrong credentials.
type guess struct{ name, user, password string }

// guesses returns all kinds of wrong credentials. The first two are equivalent and serve as the
// baseline.
func guesses(user, password string) []guess {
	other := strings.Map(func(r rune) rune { return 'a' + (r-'a'+1)%26 }, password) // every character differs
	half := len(password) / 2
	return []guess{
		{"wrong password", user, other},
		{"wrong password again", user, other[1:] + other[:1]},
		{"right first half", user, password[:half] + other[half:]},
		{"all but one character right", user, password[:len(password)-1] + other[len(password)-1:]},
		{"no such user", strings.Repeat("x", len(user)), password},
		{"a user that is off, right password", "off-" + user, password},
	}
}

// tolerance is the relative latency difference below which two guesses count as equal. With these
// password lengths, skipping a hash changes latency by 30% for AUTH and 7% for HTTP.
const tolerance = 0.03

// TestAuthTakesConstantTime checks that latency reveals neither whether a user exists nor how much
// of a password is correct. Passwords are long enough for hashing and comparison to dominate.
// Attempts are interleaved and compared with their neighbors to cancel out external load. To rule
// out noise, a difference counts only if it appears in all five series.
func TestAuthTakesConstantTime(t *testing.T) {
	n := proc.NewNode(t, "node1").Start().WaitReady(proc.Timeout)
	long := func(size int) string {
		rnd := rand.New(rand.NewPCG(3, uint64(size)))
		b := make([]byte, size)
		for i := range b {
			b[i] = 'a' + byte(rnd.IntN(26))
		}
		return string(b)
	}
	redis, web := long(15_000), long(45_000) // below the pre-authentication limits: 16 KiB, and 64 KiB of headers
	for user, password := range map[string]string{"redis": redis, "web": web} {
		n.MustDo("ACL", "SETUSER", user, "on", ">"+password, "+@all", "~*")
		n.MustDo("ACL", "SETUSER", "off-"+user, "off", ">"+password, "+@all", "~*")
	}
	standalone(t, "timing", "AUTH", func(t *testing.T) (string, string) {
		c := bufio.NewReadWriter(both(connect(t, n.RESP)))
		const burst = 8
		return compare(t, bursts{250, burst}, guesses("redis", redis), func(g guess) {
			say(t, c, strings.Repeat(line("AUTH", g.user, g.password), burst))
			for range burst {
				if got, err := c.ReadString('\n'); got != wrongPass {
					t.Fatalf("%s: %q, %v", g.name, got, err)
				}
			}
		})
	})
	standalone(t, "timing", "HTTP Basic", func(t *testing.T) (string, string) {
		c := bufio.NewReadWriter(both(connect(t, n.HTTP)))
		// One request is long enough to be timed, and short enough that most are not interrupted.
		return compare(t, bursts{1200, 1}, guesses("web", web), func(g guess) {
			basic := base64.StdEncoding.EncodeToString([]byte(g.user + ":" + g.password))
			say(t, c, "GET /key/k HTTP/1.1\r\nHost: x\r\nAuthorization: Basic "+basic+"\r\n\r\n")
			res, err := http.ReadResponse(c.Reader, nil)
			proc.Must(t, err)
			_, _ = io.Copy(io.Discard, res.Body)
			if res.StatusCode != http.StatusUnauthorized {
				t.Fatalf("%s: %s", g.name, res.Status)
			}
		})
	})
}

func both(c io.ReadWriter) (*bufio.Reader, *bufio.Writer) {
	return bufio.NewReader(c), bufio.NewWriter(c)
}

func say(t *testing.T, c *bufio.ReadWriter, text string) {
	t.Helper()
	_, err := c.WriteString(text)
	if err == nil {
		err = c.Flush()
	}
	proc.Must(t, err)
}

const series = 5

// bursts holds the rounds per series and the attempts timed together.
type bursts struct{ rounds, tries int }

// compare times one burst of each guess per round. It fails if a guess is consistently slower, or
// consistently faster, than both baselines over several cumulative series.
func compare(t *testing.T, b bursts, all []guess, try func(guess)) (tried, did string) {
	rnd := rand.New(rand.NewPCG(1, 2))
	slower, faster := make([]int, len(all)), make([]int, len(all))
	tried = fmt.Sprintf("%d kinds of wrong, interleaved, passwords of %d characters: ", len(all), len(all[0].password))
	times := make([][]time.Duration, len(all))
	for n := 1; n <= series; n++ {
		usual := timed(times, b, rnd, func(i int) { try(all[i]) })
		suspect := false
		var list []string
		for i, q := range usual {
			switch low, high := min(usual[0], usual[1]), max(usual[0], usual[1]); {
			case float64(q) >= float64(high)*(1+tolerance):
				slower[i]++
			case float64(q) <= float64(low)*(1-tolerance):
				faster[i]++
			}
			off := float64(q)/float64(usual[0]) - 1
			suspect = suspect || max(slower[i], faster[i]) == n
			list = append(list, fmt.Sprintf("%s %+.1f %%", all[i].name, 100*off))
		}
		did = fmt.Sprintf("%s: %s", usual[0].Round(100*time.Nanosecond), strings.Join(list[1:], ", "))
		t.Log(did)
		if !suspect {
			return tried + fmt.Sprintf("%d tries", n*b.rounds*b.tries*len(all)), "one answer, after " + did
		}
	}
	t.Errorf("in each of %d series latency reveals which credential is wrong: %s", series, did)
	return tried, did
}

// timed adds rounds of measurements and returns each guess's typical latency. Machine speed drifts,
// so each sample is taken relative to the middle of its round.
func timed(times [][]time.Duration, b bursts, rnd *rand.Rand, try func(i int)) (usual []time.Duration) {
	for range b.rounds {
		for _, i := range rnd.Perm(len(times)) {
			begin := time.Now()
			try(i)
			times[i] = append(times[i], time.Since(begin)/time.Duration(b.tries))
		}
	}
	middles := make([]time.Duration, len(times[0]))
	for r := range middles {
		var round []time.Duration
		for _, one := range times {
			round = append(round, one[r])
		}
		middles[r] = median(round)
	}
	for _, one := range times {
		var off []time.Duration
		for r, took := range one {
			off = append(off, took-middles[r])
		}
		usual = append(usual, median(middles)+median(off))
	}
	return usual
}

func median(all []time.Duration) time.Duration {
	sorted := slices.Sorted(slices.Values(all))
	return (sorted[(len(all)-1)/2] + sorted[len(all)/2]) / 2
}
