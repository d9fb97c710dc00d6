//go:build linux

package workload

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
)

// jsonRequest translates an operation of check.JSON.
func jsonRequest(op *check.Op) request {
	if op.Kind == check.Get {
		return request{[][]any{{"JSON.GET", op.Key, "$.tokens[*]"}}, joinedStrings}
	}
	commands := [][]any{
		{"MULTI"}, {"JSON.SET", op.Key, "$", `{"tokens":[]}`, "NX"}, {"JSON.ARRAPPEND", op.Key, ".tokens", strconv.Quote(op.Arg)}, {"EXEC"},
	}
	return request{commands, func(replies []any) check.Value {
		results, _ := replies[len(replies)-1].([]any)
		if len(results) != 2 {
			return check.NilValue()
		}
		return check.IntValue(value(results[1]).Int * int64(len(op.Arg)))
	}}
}

// joinedStrings converts a reply of JSON.GET whose matches are strings. Any other text is kept, for the checker to reject.
func joinedStrings(replies []any) check.Value {
	v := value(replies[0])
	var matches []string
	if json.Unmarshal([]byte(v.Text), &matches) == nil {
		v.Text = strings.Join(matches, "")
	}
	return v
}

// itemsPerToken is how many items stand for a token in a filter. Whatever its error rate, a small filter confuses one
// item in some ten thousand with another, because all positions derive from two hashes.
const itemsPerToken = 3

func withItems(command []any, tokens ...string) [][]any {
	for _, token := range tokens {
		for i := range itemsPerToken {
			command = append(command, token+strconv.Itoa(i))
		}
	}
	return [][]any{command}
}

// bloomRequest translates an operation of check.Bloom. A filter cannot list its items, so a read asks for every token that
// has been sent to it. The capacity is small, so that filters keep growing.
func (s *Session) bloomRequest(op *check.Op) request {
	s.rec.mu.Lock()
	defer s.rec.mu.Unlock()
	if op.Kind == check.Append {
		s.rec.items[op.Key] = append(s.rec.items[op.Key], op.Arg)
		return request{withItems([]any{"BF.INSERT", op.Key, "CAPACITY", 8 * itemsPerToken, "ERROR", "1e-15", "ITEMS"}, op.Arg), noResult}
	}
	tokens := append([]string{"never added"}, s.rec.items[op.Key]...)
	return request{withItems([]any{"BF.MEXISTS", op.Key}, tokens...), func(replies []any) check.Value {
		var present []string
		answers, _ := replies[0].([]any)
		for i := range len(answers) / itemsPerToken {
			if !slices.ContainsFunc(answers[i*itemsPerToken:][:itemsPerToken], func(a any) bool { return fmt.Sprint(a) != "1" }) {
				present = append(present, tokens[i])
			}
		}
		return check.ListValue(present...)
	}}
}

func noResult([]any) check.Value { return check.Value{} }
