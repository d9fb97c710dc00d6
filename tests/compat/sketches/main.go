// Command sketches sends random BF, CF, CMS, TOPK and TDIGEST commands to a Machine and to Redis 8.8 with the RedisBloom
// module, which the project does not install. It exits with 1 if a reply differs.
//
//	go run ./tests/compat/sketches -module /path/to/redisbloom.so
//
// The servers also exchange DUMP payloads and SCANDUMP chunks. The generator avoids the differences that
// fsm/types/internal/sketch/DESIGN.md lists.
package main

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/tests/support/peer"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

func main() {
	module := flag.String("module", "", "the path of redisbloom.so")
	commands := flag.Int("commands", 1_000_000, "how many commands to run")
	seed := flag.Uint64("seed", 1, "random seed")
	flag.Parse()
	differing, err := run(*module, *commands, *seed)
	if err != nil {
		fmt.Fprintln(os.Stderr, "sketches:", err)
		os.Exit(2)
	}
	if differing > 0 {
		os.Exit(1)
	}
}

// run returns how many episodes ended with a difference.
func run(module string, commands int, seed uint64) (differing int, err error) {
	const maxDiffering = 10
	server, err := realredis.Redis8.Start("--loadmodule", module)
	if err != nil {
		return 0, err
	}
	defer server.Stop()
	p := new(pair)
	if p.redis, err = server.Dial(); err != nil {
		return 0, err
	}
	defer p.redis.Close()
	if p.ours, err = peer.NewMachine(); err != nil {
		return 0, err
	}
	for episode := uint64(0); p.compared < commands && differing < maxDiffering && p.err == nil; episode++ {
		g := generator{Rand: rand.New(rand.NewPCG(seed, episode)), pair: p}
		if g.episode(); p.difference != "" {
			fmt.Printf("episode %d: %s\n", episode, p.difference)
			differing++
		}
	}
	fmt.Printf("seed %d: %d commands compared, %d of them errors; %d payloads and %d chunks exchanged; %d differences\n",
		seed, p.compared, p.errors, p.payloads, p.chunks, differing)
	return differing, p.err
}

// pair is the two servers. After a difference or an error, it runs no commands.
type pair struct {
	redis *realredis.Conn
	ours  *peer.Machine
	proto int

	difference string
	err        error

	compared, errors, payloads, chunks int
}

func (p *pair) stopped() bool { return p.difference != "" || p.err != nil }

func (p *pair) reset(proto int) {
	p.difference, p.proto = "", proto
	p.onRedis("HELLO", strconv.Itoa(proto))
	p.compare("FLUSHALL")
}

func toBytes(words []string) (args [][]byte) {
	for _, word := range words {
		args = append(args, []byte(word))
	}
	return args
}

func (p *pair) onRedis(words ...string) (reply []byte) {
	if !p.stopped() {
		reply, p.err = p.redis.Do(toBytes(words))
	}
	return reply
}

func (p *pair) onOurs(words ...string) (reply []byte) {
	const now = 1_700_000_000_000
	if !p.stopped() {
		reply, p.err = p.ours.Do(peer.Call{Proto: p.proto, Now: now, Args: toBytes(words)})
	}
	return reply
}

// compare runs a command on both servers, and returns its reply.
func (p *pair) compare(words ...string) []byte {
	want := p.onRedis(words...)
	p.expect(words, p.onOurs(words...), want)
	if p.compared++; bytes.HasPrefix(want, []byte("-")) {
		p.errors++
	}
	return want
}

func (p *pair) expect(words []string, got, want []byte) {
	if !p.stopped() && !bytes.Equal(got, want) {
		p.difference = fmt.Sprintf("RESP%d %.300q\n   got %.400q\n  want %.400q", p.proto, strings.Join(words, " "), got, want)
	}
}

// bulk returns the content of a bulk string, or "" for any other reply.
func bulk(reply []byte) string {
	head, rest, _ := strings.Cut(string(reply), "\r\n")
	if !strings.HasPrefix(head, "$") {
		return ""
	}
	return strings.TrimSuffix(rest, "\r\n")
}

// exchangeDumps restores each server's payload of a key on the other. Redis compresses strings differently and
// includes pointers, so its payload is compared after passing through RaftKV.
func (p *pair) exchangeDumps(key string) {
	theirs, ours := bulk(p.onRedis("DUMP", key)), bulk(p.onOurs("DUMP", key))
	if theirs == "" || ours == "" {
		p.compare("EXISTS", key)
		return
	}
	p.expect([]string{"RESTORE", key, theirs}, p.onOurs("RESTORE", key, "0", theirs, "REPLACE"), []byte("+OK\r\n"))
	p.expect([]string{"DUMP", key}, []byte(ours), []byte(bulk(p.onOurs("DUMP", key))))
	p.expect([]string{"RESTORE in Redis", key, ours}, p.onRedis("RESTORE", key, "0", ours, "REPLACE"), []byte("+OK\r\n"))
	p.payloads += 2
}

// copyInChunks replaces one filter with another, through SCANDUMP and LOADCHUNK.
func (p *pair) copyInChunks(prefix, from, to string) {
	p.compare("DEL", to)
	for iterator := "0"; !p.stopped(); p.chunks++ {
		elements, ok := realredis.Elements(p.compare(prefix+".SCANDUMP", from, iterator))
		if !ok || len(elements) != 2 {
			return
		}
		if iterator = strings.TrimSpace(string(elements[0][1:])); iterator == "0" {
			return
		}
		p.compare(prefix+".LOADCHUNK", to, iterator, bulk(elements[1]))
	}
}
