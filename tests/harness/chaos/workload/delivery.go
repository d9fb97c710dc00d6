//go:build linux

package workload

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
)

// groupName is the consumer group of every stream.
const groupName = "workers"

// delivery returns the commands of a queue, stream or pub/sub operation, or nil for other kinds.
func (s *Session) delivery(op *check.Op) [][]any {
	consumer := "c" + strconv.Itoa(s.id)
	switch op.Kind {
	case check.Pop, check.Move:
		return [][]any{take(op)}
	case check.LRange:
		return [][]any{{"LRANGE", op.Key, 0, -1}}
	case check.Add:
		return [][]any{{"XADD", op.Key, "*", "token", op.Arg}}
	case check.Deliver:
		args := []any{"XREADGROUP", "GROUP", groupName, consumer, "COUNT", 3}
		if op.TTL > 0 {
			args = append(args, "BLOCK", op.TTL.Milliseconds())
		}
		args = append(append(args, "STREAMS"), list(op.Keys)...)
		for range op.Keys {
			args = append(args, ">")
		}
		return [][]any{args}
	case check.Tail:
		return [][]any{{"XREAD", "COUNT", 5, "BLOCK", op.TTL.Milliseconds(), "STREAMS", op.Key, op.Arg}}
	case check.Claim:
		return [][]any{{"XAUTOCLAIM", op.Key, groupName, consumer, op.TTL.Milliseconds(), "0", "COUNT", 3}}
	case check.Ack:
		return [][]any{{"XACK", op.Key, groupName, op.Arg}}
	case check.State:
		return [][]any{{"XRANGE", op.Key, "-", "+"}, {"XPENDING", op.Key, groupName, "-", "+", 100000}, {"XINFO", "GROUPS", op.Key}}
	case check.Publish:
		if strings.HasPrefix(op.Key, shardPrefix) {
			return [][]any{{"SPUBLISH", op.Key, op.Arg}}
		}
		return [][]any{{"PUBLISH", op.Key, op.Arg}}
	}
	return nil
}

// Reading returns the kind of operation that reads a whole key of a workload.
func Reading(w check.Workload) check.Kind {
	switch w {
	case check.Queue:
		return check.LRange
	case check.Groups:
		return check.State
	}
	return check.Get
}

// take returns the command of a Pop or a Move. Its name is the operation's Arg.
func take(op *check.Op) []any {
	seconds := strconv.FormatFloat(op.TTL.Seconds(), 'f', 3, 64)
	oldest, newest := pick(op.Keys[0], "LEFT", "RIGHT"), pick(op.Keys[0], "RIGHT", "LEFT")
	args := append([]any{op.Arg}, list(op.Keys)...)
	switch op.Arg {
	case "BLMPOP":
		return append(append([]any{op.Arg, seconds, len(op.Keys)}, list(op.Keys)...), oldest)
	case "LMPOP":
		return append(append([]any{op.Arg, len(op.Keys)}, list(op.Keys)...), oldest)
	case "LMOVE":
		return append(args, oldest, newest)
	case "BLMOVE":
		return append(args, oldest, newest, seconds)
	}
	return append(args, seconds) // BLPOP, BRPOP, BRPOPLPUSH
}

// pick chooses a word by the direction in which elements move through the list. Every other list
// runs right to left.
func pick(list, leftwards, rightwards string) string {
	if strings.Contains(list, ">") {
		return rightwards
	}
	return leftwards
}

func list(keys []string) []any {
	all := make([]any, len(keys))
	for i, key := range keys {
		all[i] = key
	}
	return all
}

// result converts the replies to an operation for package check.
func result(op *check.Op, replies []any) check.Value {
	last := replies[len(replies)-1]
	found, _ := last.([]any)
	switch op.Kind {
	case check.LRange:
		return check.Value{List: texts(last)}
	case check.Pop:
		if found != nil {
			return check.Value{List: texts(last)}
		}
	case check.Deliver, check.Tail:
		if found != nil {
			v := check.Value{}
			for _, stream := range found {
				pair := stream.([]any)
				v.List = append(v.List, entries(pair[0].(string), pair[1])...)
			}
			return v
		}
	case check.Claim:
		return check.Value{List: entries(op.Key, found[1])}
	case check.State:
		return state(replies)
	}
	return value(last)
}

// entries flattens a reply into the stream name, ID and token of each entry.
func entries(stream string, reply any) (all []string) {
	list, _ := reply.([]any)
	for _, entry := range list {
		parts := texts(entry) // ID, field, token
		all = append(all, stream, parts[0], parts[2])
	}
	return all
}

// state describes a stream and its group, from the replies to XRANGE, XPENDING and XINFO.
func state(replies []any) check.Value {
	all := []string{}
	for found := entries("", replies[0]); len(found) > 0; found = found[3:] {
		all = append(all, check.EntryText+" "+found[1]+" "+found[2])
	}
	pending, _ := replies[1].([]any)
	for _, entry := range pending {
		all = append(all, check.PendingText+" "+texts(entry)[0])
	}
	info := texts(replies[2])
	for i, text := range info {
		if text == "last-delivered-id" {
			all = append(all, check.LastText+" "+info[i+1])
		}
	}
	return check.Value{List: all}
}

// texts flattens a reply into its strings and numbers.
func texts(reply any) []string {
	switch r := reply.(type) {
	case []any:
		all := []string{}
		for _, part := range r {
			all = append(all, texts(part)...)
		}
		return all
	case map[any]any:
		all := []string{}
		for key, part := range r {
			all = append(all, append(texts(key), texts(part)...)...)
		}
		return all
	case nil:
		return nil
	}
	return []string{fmt.Sprint(reply)}
}
