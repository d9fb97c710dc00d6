package imagestyle

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/imagestyle/bitnami"
	"github.com/raftkv/raftkv/cmd/internal/imagestyle/container"
	"github.com/raftkv/raftkv/cmd/internal/imagestyle/harbor"
	"github.com/raftkv/raftkv/cmd/internal/redisconf"
)

// passwordVariables lists the variables from which some image takes a password. As in Bitnami's images, a file overrides
// a value.
var passwordVariables = []string{"REDIS_PASSWORD_FILE", "REDIS_PASSWORD", "VALKEY_PASSWORD_FILE", "VALKEY_PASSWORD"}

// flagsVariables lists the variables whose flags some image passes to the server, if the command has no arguments.
var flagsVariables = []string{"REDIS_ARGS", "REDIS_EXTRA_FLAGS"}

const requirepass = "requirepass"

// settlePassword handles the password variables that the plan does not use. It enforces the first variable for which
// there is evidence that the replaced image enforced it. If there is no such variable, it names them all in d.Ignored.
// why is the reason for which the style was chosen.
//
// Bitnami's and sameersbn's images enforce REDIS_PASSWORD, and the others ignore it. Many services have the variable only
// because they share an env file with an application. Enforcing it always would lock out their clients, and ignoring it
// always would open servers that had a password.
func (d *Decision) settlePassword(why string) error {
	if slices.ContainsFunc(d.Directives, func(given redisconf.Directive) bool { return given.Name == requirepass }) {
		return nil
	}
	var ignored []string
	for _, variable := range slices.Concat(passwordVariables, flagsVariables) {
		value := d.c.Env[variable]
		if value == "" || slices.Contains(flagsVariables, variable) && !strings.Contains(strings.ToLower(value), "--"+requirepass) {
			continue
		}
		if doubt := d.doubtAbout(variable); doubt != "" {
			return d.enforce(variable, doubt)
		}
		ignored = append(ignored, variable)
	}
	if len(ignored) > 0 {
		d.Ignored = cmp.Or(d.Ignored, why) + "; the node does not require the password in " + strings.Join(ignored, " or ") + ": to require one, set RAFTKV_REQUIREPASS"
	}
	return nil
}

// doubtAbout returns evidence that the replaced image enforced the password in a variable, or "" if there is none.
func (d *Decision) doubtAbout(variable string) string {
	isFlags := slices.Contains(flagsVariables, variable)
	switch {
	case d.c.Env[Variable] != "", d.c.Env[variable] == container.NoPassword:
		return ""
	case !isFlags && (d.c.HoldsData(harbor.DataDir) || d.c.MountWithin(harbor.DataDir) != "" || d.c.IsMounted(harbor.DataDir)):
		return harbor.DataDir + " is in use, as in images that enforce it whatever their command"
	case len(d.c.OwnArgs()) > 0:
		return ""
	case isFlags:
		return "the image that reads this variable would enforce it"
	}
	return bitnami.WouldEnforce(d.c, variable)
}

// enforce puts the password before all other directives, so that a password in the configuration overrides it.
func (d *Decision) enforce(variable, doubt string) error {
	password, err := d.readPassword(variable)
	if err == nil && password == "" && !slices.Contains(flagsVariables, variable) {
		err = fmt.Errorf("%s: the file is empty", variable)
	}
	note := fmt.Sprintf("requiring the password in %s unless the configuration sets another, because %s; to ignore it, set %s=%s", variable, doubt, Variable, d.name)
	if err != nil {
		return fmt.Errorf("%w (%s)", err, note)
	}
	d.Directives = slices.Insert(d.Directives, 0, redisconf.Directive{File: variable, Name: requirepass, Args: []string{password}})
	d.Notes = append(d.Notes, note)
	d.Ignored = "the node does not require the password in " + variable + ", because the configuration overrides it"
	return nil
}

func (d *Decision) readPassword(variable string) (password string, err error) {
	if strings.HasSuffix(variable, "_FILE") {
		return d.c.ReadValue(variable)
	}
	if !slices.Contains(flagsVariables, variable) {
		return d.c.Env[variable], nil
	}
	var flags container.Plan
	err = flags.SetFlags(variable, d.c.Env[variable])
	for _, flag := range flags.Directives {
		if flag.Name == requirepass {
			password = flag.Value()
		}
	}
	return password, err
}
