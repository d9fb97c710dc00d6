package commands

import (
	"errors"
	"fmt"
	"log/slog"
	"math"

	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/server/settings"
)

// These settings need extra validation. The check functions below wrap these plain declarations.
var (
	maxClientsSetting = intParameter("maxclients", 1, math.MaxUint32, func(s caller) settingField { return &s.Settings.MaxClients })
	maxBulkSetting    = sizeParameter("proto-max-bulk-len", 1<<20, func(s caller) settingField { return &s.Settings.MaxBulk })
	timeoutSetting    = intParameter("timeout", 0, math.MaxInt32, func(s caller) settingField { return &s.Settings.Timeout })
)

// checkMaxBulk accepts the same values as Redis but clamps them to 512 MB, the largest value
// supported.
func checkMaxBulk(s caller, value string) (func(), error) {
	apply, err := maxBulkSetting.check(s, value)
	if err != nil {
		return nil, err
	}
	return func() {
		apply()
		s.Settings.MaxBulk.Store(min(s.Settings.MaxBulk.Load(), settings.LargestBulk))
	}, nil
}

// checkMaxClients rejects a limit that exceeds the available file descriptors.
func checkMaxClients(s caller, value string) (func(), error) {
	apply, err := maxClientsSetting.check(s, value)
	if err != nil || s.srv.RoomFor == nil {
		return apply, err
	}
	n, _ := decimal.ParseInt([]byte(value))
	if available := s.srv.RoomFor(n); available < n {
		return nil, settings.Error(fmt.Sprintf("The operating system is not able to handle the specified number of clients, try with %d", available))
	}
	return apply, nil
}

// checkTimeout also applies the new timeout to clients that are already idle.
func checkTimeout(s caller, value string) (func(), error) {
	apply, err := timeoutSetting.check(s, value)
	if err != nil {
		return nil, err
	}
	return func() {
		apply()
		for _, c := range s.Clients.All() {
			c.Wake() // recheck the idle time
		}
	}, nil
}

func checkOutputLimits(s caller, value string) (func(), error) {
	limits, err := settings.ParseOutputLimits(value, *s.Settings.Output.Load())
	if err != nil {
		return nil, err
	}
	return func() { s.Settings.Output.Store(&limits) }, nil
}

// getLogLevel returns Redis's name for the log level, or RaftKV's name if Redis has no such level.
func getLogLevel(s caller) string {
	if s.srv.LogLevel == nil {
		return settings.LogLevelName(slog.LevelInfo)
	}
	return settings.LogLevelName(s.srv.LogLevel.Level())
}

func checkLogLevel(s caller, value string) (func(), error) {
	level, ok := settings.ParseLogLevel(value)
	switch {
	case !ok:
		return nil, errors.New("argument(s) must be one of the following: debug, verbose, notice, warning, nothing")
	case s.srv.LogLevel == nil:
		return nil, errors.New("the level of this log cannot be changed")
	}
	return func() { s.srv.LogLevel.Set(level) }, nil
}
