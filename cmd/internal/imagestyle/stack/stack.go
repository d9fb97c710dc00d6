// Package stack recognizes and follows the images of Redis Stack. They have two entry points, which
// read different settings: the default command, and the script redis-stack-server.
package stack

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/imagestyle/container"
	"github.com/raftkv/raftkv/fsm/system"
	series "github.com/raftkv/raftkv/fsm/types/timeseries/config"
)

// ScriptDataDir is where redis-stack-server keeps the data.
const ScriptDataDir = "/var/lib/redis-stack"

const (
	confFile       = "/redis-stack.conf"
	scriptConfFile = "/opt/redis-stack/etc/redis-stack.conf"
	source         = "Redis Stack's image"
)

// otherModules lists the variables with arguments for the modules that have no options here.
var otherModules = []string{"REDISJSON_ARGS", "REDISBLOOM_ARGS", "REDISGEARS_ARGS", "REDISGRAPH_ARGS"}

// searchOptions maps the arguments of the search module to settings.
var searchOptions = map[string]string{
	"DEFAULT_DIALECT": system.SearchDialect, "MAXAGGREGATERESULTS": system.SearchMaxAggregateResults,
	"MAXEXPANSIONS": system.SearchMaxPrefixExpansions, "MAXPREFIXEXPANSIONS": system.SearchMaxPrefixExpansions,
	"MAXSEARCHRESULTS": system.SearchMaxResults, "MINPREFIX": system.SearchMinPrefix, "TIMEOUT": system.SearchTimeout,
}

// decisiveFlags matches the flags that control access or locate the data.
var decisiveFlags = regexp.MustCompile(`(?i)--(requirepass|aclfile|user|include|tls-port|dir)\b`)

// Recognize returns the evidence that c replaces Redis Stack with its default command.
func Recognize(c *container.Container) container.Evidence {
	dir := c.Env["REDIS_DATA_DIR"]
	switch variable := c.FirstSet(append([]string{"REDIS_ARGS", "REDISEARCH_ARGS", "REDISTIMESERIES_ARGS"}, otherModules...)...); {
	case c.Exists(confFile):
		return container.Evidence{Strength: container.Certain, Reason: confFile + " exists"}
	case decisiveFlags.MatchString(c.Env["REDIS_ARGS"]):
		return container.Evidence{Strength: container.Certain, Reason: "REDIS_ARGS is set"}
	case variable != "":
		return container.Evidence{Strength: container.Weak, Reason: variable + " is set"}
	case dir != container.DataDir && c.IsMounted(dir): // in a shared env file, it names a directory of the host
		return container.Evidence{Strength: container.Weak, Reason: "REDIS_DATA_DIR names a volume"}
	}
	return container.Evidence{}
}

// Plan returns the settings of the default command.
func Plan(c *container.Container) (*container.Plan, error) {
	p := &container.Plan{Args: c.Args, Dir: cmp.Or(c.Env["REDIS_DATA_DIR"], container.DataDir)}
	if c.Exists(confFile) {
		p.Set(source, "include", confFile)
	}
	if err := setCommon(c, p); err != nil {
		return nil, err
	}
	return p, p.SetFlags("REDIS_ARGS", c.Env["REDIS_ARGS"])
}

// ScriptPlan returns the settings of redis-stack-server, which takes a file and flags.
func ScriptPlan(c *container.Container) (*container.Plan, error) {
	p := &container.Plan{Args: c.Args, Dir: ScriptDataDir}
	if !c.IsMounted(ScriptDataDir) && !c.HoldsData(ScriptDataDir) {
		p.Dir = container.DataDir // ScriptDataDir would vanish with the container
	}
	if len(p.Args) > 0 && !strings.HasPrefix(p.Args[0], "-") {
		p.Set(source, "include", p.Args[0])
		p.Args = p.Args[1:]
	} else if c.Exists(scriptConfFile) {
		p.Set(source, "include", scriptConfFile)
	}
	if c.Env["REDIS_ARGS"] != "" {
		p.Notes = append(p.Notes, "REDIS_ARGS is ignored, as by Redis Stack's redis-stack-server")
	}
	return p, setCommon(c, p)
}

// setCommon adds what both entry points pass after the configuration file.
func setCommon(c *container.Container, p *container.Plan) error {
	p.Set(source, "dir", p.Dir)
	p.Set(source, "protected-mode", "no")
	p.Set(source, "daemonize", "no")
	p.Set(source, "loadmodule", "/opt/redis-stack/lib/redisearch.so") // the files for the way back then hold the indexes
	if variable := c.FirstSet(otherModules...); variable != "" {
		return fmt.Errorf("%s: this module's arguments are not supported: remove the variable if the application does not depend on them", variable)
	}
	values, err := series.FromArguments(strings.Fields(c.Env["REDISTIMESERIES_ARGS"]))
	if err != nil {
		return fmt.Errorf("REDISTIMESERIES_ARGS: %w", err)
	}
	for _, v := range values {
		p.Set("REDISTIMESERIES_ARGS", v.Name, v.Text)
	}
	for words := strings.Fields(c.Env["REDISEARCH_ARGS"]); len(words) > 0; words = words[2:] {
		setting := searchOptions[strings.ToUpper(words[0])]
		if setting == "" || len(words) < 2 {
			return fmt.Errorf("REDISEARCH_ARGS: %.64q is not supported, or has no value: remove it if the application does not depend on it", words[0])
		}
		value := words[1]
		if value == "-1" && strings.HasSuffix(setting, "-results") { // no limit
			value = "2147483648"
		}
		p.Set("REDISEARCH_ARGS", setting, value)
	}
	return nil
}
