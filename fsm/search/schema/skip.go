package schema

import (
	"errors"
	"slices"
	"strconv"
)

// A Skip is the effect of SKIPINITIALSCAN: the fields from position Field on are indexed only for the keys that were
// written after Version, a key version of the group that owns the catalog. If Field is 0, no other key is a document.
type Skip struct {
	Field   int
	Version uint64
}

// skipMarker starts the stored form of a Skip, followed by its two fields.
const skipMarker = "SKIPPED"

// SkipsScan reports whether the FT.CREATE or FT.ALTER that returned d has SKIPINITIALSCAN. Its caller must then call
// SkipUntil or Rescanned before it stores d.
func (d *Definition) SkipsScan() bool {
	return len(d.Skips) > 0 && d.Skips[len(d.Skips)-1].Version == 0
}

// SkipUntil returns d with the version at which its SKIPINITIALSCAN took effect.
func (d *Definition) SkipUntil(version uint64) (*Definition, error) {
	next := *d
	next.Skips = slices.Clone(d.Skips)
	next.Skips[len(d.Skips)-1].Version = version
	return next.seal(nil)
}

// Rescanned returns d without the effect of any SKIPINITIALSCAN.
func (d *Definition) Rescanned() (*Definition, error) {
	next := *d
	next.Skips = nil
	return next.seal(nil)
}

// storedCommands is Commands with the skips. Key versions mean nothing to another cluster, so Commands omits them.
func (d *Definition) storedCommands() [][]string { return append(d.Commands(), d.skipCommands()...) }

func (d *Definition) skipCommands() (commands [][]string) {
	for _, s := range d.Skips {
		commands = append(commands, []string{skipMarker, strconv.Itoa(s.Field), strconv.FormatUint(s.Version, 10)})
	}
	return commands
}

func (d *Definition) decodeSkip(args [][]byte) error {
	field, err := strconv.Atoi(string(args[1]))
	version, versionErr := strconv.ParseUint(string(args[2]), 10, 64)
	if err != nil || versionErr != nil || field < 0 || field > len(d.Fields) || version == 0 {
		return errors.New("invalid SKIPINITIALSCAN")
	}
	d.Skips = append(d.Skips, Skip{field, version})
	return nil
}
