package settings

import (
	"log/slog"
	"strings"
)

// LevelVerbose is Redis's verbose level, between debug and notice. Raft election messages use it.
const LevelVerbose = slog.LevelInfo - 2

// levelNothing disables logging.
const levelNothing = slog.LevelError + 4

// logLevels lists Redis's level names, followed by ours.
var logLevels = []struct {
	word  string
	level slog.Level
}{
	{"debug", slog.LevelDebug}, {"verbose", LevelVerbose}, {"notice", slog.LevelInfo}, {"warning", slog.LevelWarn}, {"nothing", levelNothing},
	{"info", slog.LevelInfo}, {"warn", slog.LevelWarn}, {"error", slog.LevelError},
}

// logLevel accepts our level names as well, but names only Redis's in errors.
var logLevel = Type{Kind: Enum, Choices: redisLevels, parse: func(word string) (string, error) {
	if level, ok := parseLogLevel(word); ok {
		return logLevelName(level), nil
	}
	return oneOf(redisLevels...).Parse(word)
}}

var redisLevels = []string{"debug", "verbose", "notice", "warning", "nothing"}

// parseLogLevel parses a Redis or slog level name.
func parseLogLevel(word string) (slog.Level, bool) {
	for _, l := range logLevels {
		if strings.EqualFold(l.word, word) {
			return l.level, true
		}
	}
	return 0, false
}

// logLevelName returns Redis's name for a level, or ours if Redis has none.
func logLevelName(at slog.Level) string {
	for _, l := range logLevels {
		if l.level == at {
			return l.word
		}
	}
	return at.String()
}
