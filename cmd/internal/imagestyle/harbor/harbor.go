// Package harbor recognizes and follows Harbor's Redis and Valkey images. They read no variables, and keep their data
// in /var/lib/redis. sameersbn's image uses the same directory, but enforces REDIS_PASSWORD.
package harbor

import (
	"github.com/raftkv/raftkv/cmd/internal/imagestyle/container"
)

// DataDir is the images' volume.
const DataDir = "/var/lib/redis"

// ConfFile is the file that the images' command names.
const ConfFile = "/etc/redis.conf"

const source = "Harbor's image"

// Recognize returns the evidence that c replaces one of Harbor's images. Services on the official
// image often mount DataDir by mistake, and leave it empty.
func Recognize(c *container.Container) container.Evidence {
	const mounted = "a volume is mounted at " + DataDir
	switch {
	case c.HoldsData(DataDir):
		return container.Evidence{Strength: container.Certain, Reason: DataDir + " holds data"}
	case !c.IsMounted(DataDir) || c.HoldsData(container.DataDir) || c.HasOwnVolume():
		return container.Evidence{}
	case c.Env["REDIS_PASSWORD"] != "": // the variable alone would select Bitnami's style, which leaves this volume unused
		return container.Evidence{Strength: container.Likely, Reason: mounted}
	}
	return container.Evidence{Strength: container.Weak, Reason: mounted}
}

// Plan returns the settings of the images.
func Plan(c *container.Container) (*container.Plan, error) {
	p := &container.Plan{Args: c.Args, Dir: DataDir, User: &container.User{UID: 999, GID: 999}}
	if len(p.Args) > 0 && p.Args[0] == ConfFile {
		p.Args = p.Args[1:]
	}
	p.Set(source, "dir", DataDir)
	if c.Exists(ConfFile) {
		p.Set(source, "protected-mode", "yes") // Redis's default; only the image's own file turns it off
		p.Set(source, "include", ConfFile)
	} else {
		p.Set(source, "save", "900 1 300 10 60 10000")
	}
	return p, nil
}
