// Package imagestyle decides which Redis image a container of the drop-in image replaces, and returns
// the settings that this image would give its server. It changes nothing on disk. See DESIGN.md.
package imagestyle

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/raftkv/raftkv/cmd/internal/imagestyle/bitnami"
	"github.com/raftkv/raftkv/cmd/internal/imagestyle/container"
	"github.com/raftkv/raftkv/cmd/internal/imagestyle/harbor"
	"github.com/raftkv/raftkv/cmd/internal/imagestyle/stack"
)

// Variable names a style, and so replaces the evidence. The image's entry points for other images set it.
const Variable = "DROP_IN_STYLE"

const official = "official"

type style struct {
	name, title string
	recognize   func(*container.Container) container.Evidence // nil if only an entry point selects the style
	plan        func(*container.Container) (*container.Plan, error)
}

// styles is in order of precedence, for evidence of equal strength.
var styles = []style{
	{"bitnami", "Bitnami's image", bitnami.Recognize, bitnami.Plan},
	{"redis-stack", "Redis Stack's image", stack.Recognize, stack.Plan},
	{"redis-stack-server", "Redis Stack's redis-stack-server", nil, stack.ScriptPlan},
	{"harbor", "Harbor's image", harbor.Recognize, harbor.Plan},
}

// Decision is the plan for a container.
type Decision struct {
	container.Plan
	// Ignored says why variables of other images have no effect, or is empty. It matters only without a password.
	Ignored string

	c       *container.Container
	name    string
	guessed bool     // evidence has selected a style other than the official one
	volumes []string // the known directories that hold data
}

// Decide chooses the style of c.
func Decide(c *container.Container) (*Decision, error) {
	d := &Decision{Plan: container.Plan{Args: c.Args}, c: c, name: official}
	chosen, reason, err := d.choose()
	if err != nil {
		return nil, err
	}
	following := "following the official image, because " + reason
	if chosen != nil {
		following = fmt.Sprintf("following %s, because %s", chosen.title, reason)
		if d.guessed {
			following += "; if this service ran on the official image, set " + Variable + "=" + official
		}
		plan, err := chosen.plan(c)
		if err != nil {
			return nil, fmt.Errorf("%w (%s)", err, following)
		}
		d.Plan, d.name, d.Ignored = *plan, chosen.name, ""
		d.Notes = slices.Insert(d.Notes, 0, following)
	}
	if err := d.settlePassword(following); err != nil {
		return nil, err
	}
	if c.Env[Variable] != official {
		d.findVolumes()
	}
	return d, nil
}

// choose returns nil for the official image.
func (d *Decision) choose() (chosen *style, reason string, err error) {
	name, args := d.c.Env[Variable], d.c.OwnArgs()
	switch i := slices.IndexFunc(styles, func(s style) bool { return s.name == name }); {
	case name == official:
		return nil, Variable + " says so", nil
	case i >= 0:
		return &styles[i], "its entry point or " + Variable + " says so", nil
	case name != "":
		return nil, "", fmt.Errorf("%s must be official, bitnami, redis-stack or harbor, not %.32q", Variable, name)
	case len(args) > 0 && args[0] == harbor.ConfFile && !d.c.Exists(harbor.ConfFile) && d.c.IsMounted(harbor.DataDir):
		return &styles[len(styles)-1], "the command names its " + harbor.ConfFile, nil
	case len(args) > 0:
		const reason = "the command starts the server with its own arguments"
		if d.c.Env["REDIS_ARGS"] != "" {
			d.Ignored = "REDIS_ARGS is ignored, as in Redis Stack's image, because " + reason
		}
		return nil, reason, nil
	}
	best := container.Evidence{Reason: "nothing points to another image"}
	for i, s := range styles {
		if s.recognize == nil {
			continue
		}
		if e := s.recognize(d.c); e.Strength > best.Strength {
			chosen, best = &styles[i], e
		} else if e.Strength == container.None && e.Reason != "" {
			d.Ignored = fmt.Sprintf("following the official image: %s; if this service ran on %s, set %s=%s", e.Reason, s.title, Variable, s.name)
		}
	}
	d.guessed = chosen != nil
	return chosen, best.Reason, nil
}

// findVolumes runs before the node gives up root, and with it the permission to look.
func (d *Decision) findVolumes() {
	dirs := append(bitnami.DataDirs(), harbor.DataDir, harbor.DataDir+"/data", stack.ScriptDataDir)
	if d.name != official { // several official services may share a volume, each with its own dir
		dirs = append(dirs, container.DataDir)
	}
	d.volumes = slices.DeleteFunc(dirs, func(dir string) bool { return !d.c.HoldsData(dir) })
}

// UserFor returns the account for a node whose dir is the given absolute path, or nil for the official image's.
func (d *Decision) UserFor(dir string) *container.User {
	if d.User != nil {
		return d.User
	}
	return bitnami.UserFor(d.c, dir)
}

// CheckFirstStart returns an error if a new node would pass over the data in another image's directory. dir is the
// absolute path of the node's dir, and loads reports whether the node finds data there.
func (d *Decision) CheckFirstStart(dir string, loads bool) error {
	for _, other := range d.volumes {
		switch {
		case other == filepath.Clean(dir):
		case !loads:
			var caution string
			if variable := d.c.FirstSet(passwordVariables...); variable != "" {
				caution = "; in either case set RAFTKV_REQUIREPASS, because the official image ignores " + variable
			}
			return fmt.Errorf("%s holds data, but the node would start empty in %s: mount that data at %[2]s, or move it away; "+
				"to follow the official image and use %s, set %s=%s%s", other, dir, container.DataDir, Variable, official, caution)
		case d.guessed && other == container.DataDir:
			return fmt.Errorf("both %s and %s hold data: set %s=%s to use the first, or %[3]s=%[5]s to use the second", dir, other, Variable, d.name, official)
		}
	}
	return nil
}
