package config

import (
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/raftkv/raftkv/cmd/internal/redisconf"
	"github.com/raftkv/raftkv/server/settings"
)

// takeRedisArgs keeps the arguments as directives if they need redis-server's syntax. It returns
// the arguments that are left for kong.
func (s *resolver) takeRedisArgs(in Invocation, flags []*kong.Flag) (rest []string, err error) {
	args := in.Args
	s.asValkey = redisconf.IsValkeyName(in.Binary) || len(args) > 0 && redisconf.IsValkeyName(args[0])
	if len(args) > 0 && redisconf.IsServerName(args[0]) {
		args, s.asServer = args[1:], true
	}
	named, onlyRedis := redisconf.IsServerName(in.Binary), onlyRedisFlags(args)
	s.mayBeServer, s.skipDirs = named || onlyRedis, named || s.asServer
	if !s.asServer && (!named || !onlyRedis) && !needsRedisSyntax(args, flags) {
		return args, nil
	}
	if s.commandLine, err = redisconf.ParseArgs(args); err != nil {
		return nil, Usagef("%v", err)
	}
	s.stdin = in.Stdin
	if s.stdin == nil {
		s.stdin = strings.NewReader("")
	}
	return nil, nil
}

// onlyRedisFlags reports whether args has flags, all of which redis-server has too.
func onlyRedisFlags(args []string) bool {
	names := redisconf.Names()
	return len(args) > 0 && !slices.ContainsFunc(args, func(arg string) bool {
		name, isFlag := redisconf.FlagName(arg)
		return isFlag && !slices.Contains(names, strings.ToLower(name))
	})
}

// needsRedisSyntax reports whether args has something that redis-server's syntax allows and kong
// rejects.
func needsRedisSyntax(args []string, flags []*kong.Flag) bool {
	if len(args) > 0 && (args[0] == "-" || !strings.HasPrefix(args[0], "-")) {
		return true
	}
	own := settingNames(flags)
	known := slices.Concat(redisconf.Names(), own, secretFileNames(flags))
	for i, arg := range args {
		name, isFlag := redisconf.FlagName(arg)
		isOwn := slices.Contains(own, name)
		switch after := args[i+1:]; {
		case arg == "--":
			return false
		case !isFlag || !slices.Contains(known, strings.ToLower(name)):
		case !isOwn && findInert(name) == nil, strings.HasPrefix(arg, "--"+name+" "):
			return true
		case kindOf(name) == settings.Words && len(after) > 1 && !strings.HasPrefix(after[0], "-") && !strings.HasPrefix(after[1], "-"):
			return true
		case len(after) == 2 && after[1] == "-" && !strings.HasPrefix(after[0], "--"): // standard input
			return true
		}
	}
	return false
}

// loadDirectives translates the directives in conf, which is the text of --config if that is a
// redis.conf, followed by those of the command line.
func (s *resolver) loadDirectives(conf []byte, flags []*kong.Flag) error {
	r := redisconf.Reader{SkipDirs: s.skipDirs}
	err := r.Add(s.preset)
	if err == nil {
		err = r.Parse(s.path, conf)
	}
	if err == nil {
		err = r.ReadCommandLine(s.commandLine, s.stdin)
	}
	s.skippedDirs = r.Skipped
	kinds := directiveKinds(flags)
	for i, d := range r.Directives {
		isInclusion := d.FromFlag && d.File != ""
		s.asServer = s.asServer || isInclusion
		if d.Name == "config" && d.File != "" {
			return Usagef("%s: config is allowed only as a flag: use include", d.Source())
		}
		if len(d.Args) == 0 && slices.ContainsFunc(flags, func(f *kong.Flag) bool { return f.Name == d.Name && f.IsBool() }) {
			r.Directives[i].Args = []string{"true"}
		}
	}
	if err == nil {
		s.redis, err = redisconf.Translate(r.Directives, kinds)
	}
	if unknown, ok := errors.AsType[*redisconf.UnknownError](err); ok {
		return Usagef("%v%s", err, suggest(strings.TrimRight(unknown.Name, ":="), slices.Concat(redisconf.Names(), slices.Sorted(maps.Keys(kinds)))))
	} else if err != nil {
		return Usagef("%v", err)
	}
	s.asServer = s.asServer || conf != nil || s.commandLine.File != "" || s.commandLine.Stdin
	return nil
}

// directiveKinds describes the node's settings to package redisconf.
func directiveKinds(flags []*kong.Flag) map[string]redisconf.Kind {
	kinds := make(map[string]redisconf.Kind)
	for _, f := range flags {
		switch {
		case f.Name == "help" || f.Name == "version":
		case kindOf(f.Name) == settings.Words:
			kinds[f.Name] = redisconf.Words
		case f.Target.Kind() == reflect.Slice:
			kinds[f.Name] = redisconf.List
		case f.Name != "config" && (f.PlaceHolder == "FILE" || f.PlaceHolder == "PATH" || kindOf(f.Name) == settings.Path):
			kinds[f.Name] = redisconf.Path
		default:
			kinds[f.Name] = redisconf.Scalar
		}
	}
	for _, name := range secretFileNames(flags) {
		kinds[name] = redisconf.Path
	}
	return kinds
}
