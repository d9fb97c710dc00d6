package main

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/resp"
)

// rules lists where valkey-json departs from the source of RedisJSON 8.8, which RaftKV follows.
var rules = []struct {
	name    string
	applies func(*step) bool
}{
	{"Valkey fails where Redis finds nothing to do", func(s *step) bool {
		return s.theirs.failed() && s.unchanged() && (isVoid(s.ours.reply) || s.is("MSET"))
	}},
	{"Redis fails on an absent key", func(s *step) bool { return s.before == "" && s.ours.failed() && s.unchanged() }},
	{"Redis deletes a document that JSON.DEL has emptied", func(s *step) bool {
		return s.is("DEL", "FORGET") && s.ours.reply.Int == s.theirs.reply.Int && s.ours.after == "" && len(s.theirs.after) == len("{}")
	}},
	{"Redis selects the first element for an index before it", func(s *step) bool {
		return s.anyBefore(negativeIndex, "JSON.ARRLEN", func(length resp.Value, selector string) bool {
			n, _ := strconv.ParseInt(selector[2:len(selector)-1], 10, 64)
			return length.Kind == resp.KindInt && length.Int < n
		})
	}},
	{"Valkey applies a filter to an object or scalar itself", func(s *step) bool {
		return s.anyBefore(filter, "JSON.TYPE", func(kind resp.Value, _ string) bool { return kind.Text() != "array" })
	}},
	{"in Redis, != holds for absent values and other types", func(s *step) bool { return strings.Contains(s.args[2], "!=") }},
	{"Valkey's JSON.RESP nests each member", func(s *step) bool {
		return s.is("RESP") && same(resp.FormatCLI(s.ours.reply), resp.FormatCLI(flattenMembers(s.theirs.reply)))
	}},
	{"Valkey's JSON.TYPE replies with simple strings", func(s *step) bool {
		return s.is("TYPE") && strings.ReplaceAll(resp.FormatCLI(s.ours.reply), `"`, "") == resp.FormatCLI(s.theirs.reply)
	}},
	{"Valkey's JSON.OBJKEYS replies with an empty array for other types", func(s *step) bool {
		return s.is("OBJKEYS") && strings.ReplaceAll(resp.FormatCLI(s.ours.reply), "(nil)", "(empty array)") == resp.FormatCLI(s.theirs.reply)
	}},
	{"Redis rejects NX, or a lack of matches, unless the path is definite", func(s *step) bool {
		return s.ours.reply.Text() == "Err wrong static path" && s.indefinite() && (s.has("NX") || len(s.query("JSON.TYPE", s.args[2])) == 0)
	}},
	{"Valkey replies OK to XX without a match", func(s *step) bool {
		return s.has("XX") && s.ours.reply.IsNull() && s.indefinite() && len(s.query("JSON.TYPE", s.args[2])) == 0
	}},
	{"Valkey checks NX and XX before the value", func(s *step) bool {
		return (s.has("NX") || s.has("XX")) && s.unchanged() && strings.Contains(s.ours.reply.Text(), " at line ")
	}},
	{"Redis moves the last member into the place of a deleted member", func(s *step) bool {
		return s.is("DEL", "FORGET") && s.ours.reply.Int == s.theirs.reply.Int && s.sameButForOrder()
	}},
	{"Redis pops from inner arrays first", func(s *step) bool {
		return s.is("ARRPOP") && strings.Contains(s.args[2], "..") && same(s.ours.after, s.theirs.after)
	}},
	{"Valkey's JSON.ARRTRIM does not count from the end", func(s *step) bool {
		return s.is("ARRTRIM") && (s.args[3][0] == '-' || s.args[4][0] == '-')
	}},
	{"Valkey's JSON.ARRINDEX does not count from the end alike", func(s *step) bool {
		return s.is("ARRINDEX") && len(s.args) > 4 && (s.args[4][0] == '-' || s.args[5][0] == '-')
	}},
	{"Redis's JSON.ARRINDEX starts at the last element if the start is beyond it", func(s *step) bool {
		return s.is("ARRINDEX") && len(s.args) > 4 && slices.ContainsFunc(s.query("JSON.ARRLEN", s.jsonPath()), func(n resp.Value) bool {
			start, _ := strconv.ParseInt(s.args[4], 10, 64)
			return n.Kind == resp.KindInt && n.Int <= start
		})
	}},
	{"Valkey's JSON.CLEAR also clears strings and booleans", func(s *step) bool {
		return s.is("CLEAR") && slices.ContainsFunc(s.query("JSON.TYPE", s.jsonPath()), func(kind resp.Value) bool {
			return kind.Text() == "string" || kind.Text() == "boolean"
		})
	}},
	{"Valkey's JSON.ARRINSERT ignores a negative index in an empty array, and keeps changes after an error", func(s *step) bool {
		return s.is("ARRINSERT") && s.ours.reply.Text() == "ERR index out of bounds" && (s.theirs.failed() ||
			slices.ContainsFunc(s.query("JSON.ARRLEN", s.jsonPath()), func(n resp.Value) bool { return n.Kind == resp.KindInt && n.Int == 0 }))
	}},
	{"Valkey also counts matches inside deleted matches", func(s *step) bool {
		return strings.Contains(s.args[2], "..") && s.is("DEL", "FORGET", "CLEAR") && s.ours.reply.Int < s.theirs.reply.Int
	}},
	{"Valkey loses matches if a path continues after a union", func(s *step) bool { return continuedUnion.MatchString(s.args[2]) }},
	{"Valkey loses matches if it filters the matches of a wildcard or slice", func(s *step) bool {
		before, _, ok := strings.Cut(s.jsonPath(), "[?")
		return ok && indefinite(before)
	}},
	{"Valkey orders matches by the side of || that holds", func(s *step) bool {
		return strings.Contains(s.args[2], "||") && same(s.ours.after, s.theirs.after) && len(s.query("JSON.TYPE", s.args[2])) > 1
	}},
	{"Valkey drops repeated matches", func(s *step) bool { return strings.Count(s.args[2], "..") > 1 }},
	{"Valkey cannot parse a filter after .*", func(s *step) bool {
		return strings.Contains(s.args[2], ".*[?") && (s.theirs.failed() || isVoid(s.theirs.reply))
	}},
}

var (
	negativeIndex  = regexp.MustCompile(`\[-\d+]`)
	endsWithName   = regexp.MustCompile(`(\.\w|\["\w"])$`)
	continuedUnion = regexp.MustCompile(`,[^]]+].`)
	filter         = regexp.MustCompile(`\[\?`)
)

// anyBefore runs a command on the values that a selector of the path is applied to, and reports whether any result
// passes test.
func (s *step) anyBefore(selector *regexp.Regexp, command string, test func(result resp.Value, selector string) bool) bool {
	path := s.jsonPath()
	return slices.ContainsFunc(selector.FindAllStringIndex(path, -1), func(at []int) bool {
		return slices.ContainsFunc(s.query(command, path[:at[0]]), func(v resp.Value) bool { return test(v, path[at[0]:at[1]]) })
	})
}

// query runs a command on the document as it was before the step.
func (s *step) query(command, path string) []resp.Value {
	call(s.server, "JSON.SET", "before", "$", s.before)
	return call(s.server, command, "before", path).Elems
}

// isVoid reports whether a reply means that nothing has matched.
func isVoid(v resp.Value) bool {
	if v.Kind == resp.KindArray {
		return !slices.ContainsFunc(v.Elems, func(e resp.Value) bool { return !isVoid(e) })
	}
	return v.IsNull() || v.Kind == resp.KindInt && v.Int == 0 || v.Text() == "[]"
}

func flattenMembers(v resp.Value) resp.Value {
	var flat []resp.Value
	for i, e := range v.Elems {
		if e = flattenMembers(e); i > 0 && v.Elems[0].Kind == resp.KindSimple && v.Elems[0].Text() == "{" {
			flat = append(flat, e.Elems...)
		} else {
			flat = append(flat, e)
		}
	}
	v.Elems = flat
	return v
}
