// Command timeseries sends random TS commands to a Machine and to Redis 8.8 with RedisTimeSeries 8.10, which the
// project does not install. It exits with 1 if a reply differs.
//
//	go run ./tests/compat/timeseries -module /path/to/redistimeseries.so
//
// The servers also exchange DUMP payloads, and RDB files with open buckets. The generator avoids the differences that
// fsm/types/timeseries/DESIGN.md lists.
package main

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/fsm/types/timeseries/config"
	"github.com/raftkv/raftkv/server/settings"
	"github.com/raftkv/raftkv/tests/support/peer"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

func main() {
	module := flag.String("module", "", "the path of redistimeseries.so")
	commands := flag.Int("commands", 1_000_000, "how many commands to run")
	seed := flag.Uint64("seed", 1, "random seed")
	episode := flag.Int("episode", -1, "run only this episode, stop at the first write with another effect, and print all writes")
	flag.Parse()
	differing, err := run(*module, *commands, *seed, *episode)
	if err != nil {
		fmt.Fprintln(os.Stderr, "timeseries:", err)
		os.Exit(2)
	}
	if differing > 0 {
		os.Exit(1)
	}
}

// run returns how many episodes ended with a difference.
func run(module string, commands int, seed uint64, only int) (differing int, err error) {
	const maxDiffering = 10
	dir, err := os.MkdirTemp("", "timeseries")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir)
	server, err := realredis.Redis8.Start("--loadmodule", module, "--dir", dir, "--enable-debug-command", "yes")
	if err != nil {
		return 0, err
	}
	defer server.Stop()
	p := &pair{file: filepath.Join(dir, "dump.rdb")}
	if p.redis, err = server.Dial(); err != nil {
		return 0, err
	}
	defer p.redis.Close()
	if p.ours, err = peer.NewMachine(); err != nil {
		return 0, err
	}
	if seed%2 == 0 { // the module cannot change back
		p.set(config.Encoding, "uncompressed")
	}
	for episode := uint64(max(only, 0)); p.compared < commands && differing < maxDiffering && p.err == nil; episode++ {
		g := generator{Rand: rand.New(rand.NewPCG(seed, episode)), pair: p, thorough: only >= 0}
		if g.episode(); p.difference != "" {
			fmt.Printf("episode %d: %s\n", episode, p.difference)
			differing++
		}
		if only >= 0 {
			fmt.Println(strings.Join(p.history, "\n"))
			break
		}
	}
	if p.err != nil {
		p.err = fmt.Errorf("%w after %.600q", p.err, p.history[max(len(p.history)-12, 0):])
	}
	fmt.Printf("seed %d: %d commands compared, %d of them errors; %d payloads and %d files exchanged; %d differences\n",
		seed, p.compared, p.errors, p.payloads, p.files, differing)
	fmt.Printf("faults of the module: %d replies with surplus parts, %d outdated newest samples, %d reversed ranges without their buckets\n",
		p.surplus, p.repaired, p.emptied)
	return differing, p.err
}

const now = 1_700_000_000_000

// pair is the two servers. After a difference or an error, it runs no commands.
type pair struct {
	redis *realredis.Conn
	ours  *peer.Machine
	file  string // Redis's RDB file
	proto int

	pending    []comparison
	history    []string // the writes of the episode
	difference string
	abandoned  bool // Redis has a fault that cannot be repaired
	err        error

	compared, errors, payloads, files int
	surplus, repaired, emptied        int
}

func (p *pair) stopped() bool { return p.difference != "" || p.abandoned || p.err != nil }

func (p *pair) reset(proto int) {
	p.difference, p.abandoned, p.proto, p.history = "", false, proto, nil
	p.onRedis("HELLO", strconv.Itoa(proto))
	p.compare("FLUSHALL")
}

func toBytes(words []string) (args [][]byte) {
	for _, word := range words {
		args = append(args, []byte(word))
	}
	return args
}

// send queues a command for Redis. The PING after it marks the end of its reply.
func (p *pair) send(words ...string) {
	if !p.stopped() {
		p.err = errors.Join(p.redis.Send(toBytes(words)...), p.redis.Send([]byte("PING")))
	}
}

// receive returns all that Redis has sent for the next command, and in how many replies.
func (p *pair) receive() (all []byte, replies int) {
	for p.err == nil {
		var reply []byte
		if reply, p.err = p.redis.Receive(); string(reply) == "+PONG\r\n" {
			break
		}
		all, replies = append(all, reply...), replies+1
	}
	return all, replies
}

// onRedis runs a command on Redis alone.
func (p *pair) onRedis(words ...string) (reply []byte) {
	if p.flush(); !p.stopped() {
		p.send(words...)
		reply, _ = p.receive()
	}
	return reply
}

func (p *pair) onOurs(words ...string) (reply []byte) {
	if !p.stopped() {
		reply, p.err = p.ours.Do(peer.Call{Proto: p.proto, Now: now, Args: toBytes(words)})
	}
	return reply
}

var layoutFields = regexp.MustCompile(`(memoryUsage|chunkCount)\r\n:\d+`)

// A comparison awaits the reply of Redis.
type comparison struct {
	words   []string
	got     []byte
	history []string
}

// compare runs a command on both servers. flush compares the replies.
func (p *pair) compare(words ...string) {
	if !p.stopped() {
		p.send(words...)
		p.pending = append(p.pending, comparison{words, p.onOurs(words...), p.history})
	}
}

func (p *pair) flush() {
	history := p.history
	for _, c := range p.pending {
		want, replies := p.receive()
		if p.stopped() {
			continue
		}
		if replies > 1 { // the module also replies for a destination that refuses or ignores a bucket
			p.surplus++
			continue
		}
		if losesBuckets(c.words) && string(want) == "*0\r\n" && c.got[0] == '*' && !bytes.Equal(c.got, want) {
			p.emptied++
			continue
		}
		if c.words[0] == "TS.INFO" {
			c.got, want = layoutFields.ReplaceAll(c.got, nil), layoutFields.ReplaceAll(want, nil)
		}
		p.history = c.history
		p.expect(c.words, c.got, want)
		if p.compared++; want[0] == '-' {
			p.errors++
		}
	}
	p.history, p.pending = history, p.pending[:0]
}

// losesBuckets reports whether the module returns nothing for a call if the open bucket is outside its range.
func losesBuckets(words []string) bool {
	return words[0] == "TS.REVRANGE" && slices.Contains(words, "LATEST") && (slices.Contains(words, "AGGREGATION") || slices.Contains(words, "FILTER_BY_TS"))
}

// set changes a setting on both servers.
func (p *pair) set(name, value string) {
	p.history = append(p.history, "CONFIG SET "+name+" "+value)
	p.expect([]string{"CONFIG SET", name, value}, p.onRedis("CONFIG", "SET", name, value), replyOK)
	d := settings.Find(name)
	canonical, err := d.Parse(value)
	p.err = errors.Join(p.err, err, p.ours.SetValue(d.Logged(canonical), now))
}

// write is compare for a command that may change the data.
func (p *pair) write(words ...string) {
	if !p.stopped() {
		p.history = append(p.history, strings.Join(words, " "))
		p.compare(words...)
	}
}

func (p *pair) expect(words []string, got, want []byte) {
	if p.stopped() || bytes.Equal(got, want) {
		return
	}
	same := 0
	for same < min(len(got), len(want)) && got[same] == want[same] {
		same++
	}
	same = max(same-60, 0)
	p.difference = fmt.Sprintf("RESP%d %.300q\n   got %.200q\n  want %.200q\n after %.600q", p.proto, strings.Join(words, " "),
		got[same:], want[same:], p.history[max(len(p.history)-8, 0):])
}

// bulk returns the content of a bulk string, or "" for any other reply.
func bulk(reply []byte) string {
	head, rest, _ := strings.Cut(string(reply), "\r\n")
	if !strings.HasPrefix(head, "$") {
		return ""
	}
	return strings.TrimSuffix(rest, "\r\n")
}

var replyOK = []byte("+OK\r\n")

// exchangeDumps restores each server's payload of a key on the other.
func (p *pair) exchangeDumps(key string) {
	theirs, ours := bulk(p.onRedis("DUMP", key)), bulk(p.onOurs("DUMP", key))
	if theirs == "" || ours == "" {
		p.compare("EXISTS", key)
		return
	}
	p.history = append(p.history, "DUMP and RESTORE "+key)
	p.expect([]string{"RESTORE", key, theirs}, p.onOurs("RESTORE", key, "0", theirs, "REPLACE"), replyOK)
	p.expect([]string{"RESTORE in Redis", key, ours}, p.onRedis("RESTORE", key, "0", ours, "REPLACE"), replyOK)
	p.payloads += 2
}

// exchangeFiles loads each server's RDB file on the other.
func (p *pair) exchangeFiles() {
	p.onRedis("DEBUG", "RELOAD") // reverses the rules, as the next load does again
	p.onRedis("SAVE")
	if p.stopped() {
		return
	}
	p.history = append(p.history, "exchange files")
	var ours bytes.Buffer
	theirs, err := os.ReadFile(p.file)
	if p.err = errors.Join(err, p.ours.WriteRDB(&ours)); p.err != nil {
		return
	}
	p.onRedis("FLUSHALL") // the module keeps its label index otherwise
	p.err = errors.Join(p.err, os.WriteFile(p.file, ours.Bytes(), 0o600))
	p.expect([]string{"load in Redis"}, p.onRedis("DEBUG", "RELOAD", "NOSAVE"), replyOK)
	p.onOurs("FLUSHALL")
	records, err := rdbfile.NewReader(bytes.NewReader(theirs))
	for err == nil {
		r, next := records.Next()
		if err = next; err == nil && r.What == rdb.Value && r.Kind == rdb.Module {
			p.expect([]string{"load", string(r.Key)}, p.onOurs("RESTORE", string(r.Key), "0", string(r.Value)), replyOK)
		} else if err == nil && r.What == rdb.Value {
			p.onOurs("SET", string(r.Key), string(r.Value))
		}
	}
	if p.files += 2; !errors.Is(err, io.EOF) {
		p.err = err
	}
}

// repairNewest corrects destinations in Redis. If a late sample fills a bucket after a destination's last one, the module
// stores that bucket but still takes the earlier one for the newest.
func (p *pair) repairNewest(keys []string) {
	if p.flush(); p.stopped() {
		return
	}
	for _, key := range keys {
		p.send("TS.GET", key)
		p.send("TS.REVRANGE", key, "-", "+", "COUNT", "1")
	}
	var repairs [][]string
	for _, key := range keys {
		newest, _ := p.receive()
		reply, _ := p.receive()
		if rows, _ := realredis.Elements(reply); len(rows) > 0 && !bytes.Equal(rows[0], newest) {
			fields := strings.Fields(string(rows[0]))
			time, value := fields[1][1:], fields[2][1:]
			p.abandoned = p.abandoned || strings.HasSuffix(strings.ToLower(value), "inf") || strings.HasSuffix(value, "Infinity") // TS.ADD refuses it
			repairs = append(repairs, []string{"TS.DEL", key, time, time}, []string{"TS.ADD", key, time, value})
			p.repaired++
		}
	}
	for _, words := range repairs {
		p.onRedis(words...)
	}
}
