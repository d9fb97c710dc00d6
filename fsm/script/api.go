package script

import (
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/lua"
)

// API identifies the set of globals that a script sees. Snapshots store the numbers.
//
// A script gets the API of the cluster version. A library keeps the API under which it was loaded,
// because its code runs again after a restart and must register the same functions.
type API uint8

// The APIs.
const (
	Redis72 API = iota
	Redis74     // adds os.clock, and Valkey's server object
	Redis88     // adds cjson.decode_array_with_array_mt
)

// Version is the Redis version that scripts see under the newest API.
const Version = "7.4.7"

// APIOf returns the API of a cluster version.
func APIOf(clusterVersion uint64) API {
	switch {
	case clusterVersion >= feature.JSONArrays:
		return Redis88
	case clusterVersion >= feature.ScriptAPI:
		return Redis74
	}
	return Redis72
}

// A constant is a field of the redis table.
type constant struct {
	name  string
	value lua.Value
}

// versionFields returns the fields that identify the server.
func (api API) versionFields() []constant {
	if api == Redis72 {
		return []constant{{"REDIS_VERSION_NUM", versionNumber(7, 2, 11)}, {"REDIS_VERSION", lua.StringOf("7.2.11")}}
	}
	return []constant{
		{"REDIS_VERSION_NUM", versionNumber(7, 4, 7)}, {"REDIS_VERSION", lua.StringOf(Version)},
		{"VALKEY_VERSION_NUM", versionNumber(9, 1, 0)}, {"VALKEY_VERSION", lua.StringOf("9.1.0")},
		{"SERVER_NAME", lua.StringOf("raftkv")},
	}
}

func versionNumber(major, minor, patch int) lua.Value {
	return lua.NumberOf(float64(major<<16 | minor<<8 | patch))
}

// setRedis installs the redis table in globals, under each of its names.
func (api API) setRedis(globals, redis *lua.Table) {
	globals.SetString("redis", lua.TableOf(redis))
	if api >= Redis74 {
		globals.SetString("server", lua.TableOf(redis))
	}
}

// stepsPerSecond converts steps to the seconds of os.clock.
const stepsPerSecond = 100_000_000

// osTable builds the global table "os". Its clock counts the steps of the current run, which are
// the same on all replicas.
func osTable(s *lua.State) *lua.Table {
	t := lua.NewTable(s.Meter, 0, 1)
	t.SetString("clock", lua.NewFunction("clock", func(c *lua.Call) error {
		steps, _ := s.Used()
		c.Push(lua.NumberOf(float64(steps) / stepsPerSecond))
		return nil
	}))
	return t
}
