// Package bitnami recognizes and follows Bitnami's Redis and Valkey images, for a single master. The
// two differ only in the product's name, from which the variables and paths derive.
package bitnami

import (
	"regexp"
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/imagestyle/container"
)

// product is "redis" or "valkey".
type product string

const (
	redis  product = "redis"
	valkey product = "valkey"
)

func (p product) variable(suffix string) string { return strings.ToUpper(string(p)) + "_" + suffix }
func (p product) dataDir() string               { return "/bitnami/" + string(p) + "/data" }
func (p product) baseDir() string               { return "/opt/bitnami/" + string(p) }
func (p product) ownConf() string               { return p.baseDir() + "/etc/" + string(p) + ".conf" }
func (p product) mountedConf() string           { return p.baseDir() + "/mounted-etc/" + string(p) + ".conf" }
func (p product) overrides() string             { return p.baseDir() + "/mounted-etc/overrides.conf" }

// DataDirs returns the images' data directories.
func DataDirs() []string { return []string{redis.dataDir(), valkey.dataDir()} }

// marker records that the data in container.DataDir belongs to a service of this style, which had no volume
// at Bitnami's path. The next start would otherwise take that data for the official image's, and drop the password.
const marker = container.DataDir + "/raftkv-style-bitnami"

const allowEmpty = "ALLOW_EMPTY_PASSWORD"

// Recognize returns the evidence that c replaces one of Bitnami's images.
func Recognize(c *container.Container) container.Evidence {
	p := productOf(c)
	reason := p.pathInUse(c)
	if reason == "" && c.MountWithin("/bitnami") != "" {
		reason = c.MountWithin("/bitnami") + " is mounted"
	}
	if reason == "" && c.Exists(marker) {
		reason = marker + " records that decision"
	}
	if reason != "" {
		return container.Evidence{Strength: container.Certain, Reason: reason}
	}
	return p.weighVariables(c)
}

// WouldEnforce returns evidence that c used to run the Bitnami image that reads the given password variable, and that
// the image enforced the password. It returns "" if there is none. The variable itself is no evidence, because services
// often share an env file.
func WouldEnforce(c *container.Container, variable string) string {
	p := redis
	if strings.HasPrefix(variable, valkey.variable("")) {
		p = valkey
	}
	if c.HasFile(p.mountedConf()) {
		return ""
	}
	if server := c.FirstSet(p.serverVariable(c), allowEmpty, allowEmpty+"_FILE"); server != "" {
		return server + " is set, as for Bitnami's image"
	}
	return p.pathInUse(c)
}

// productOf tells the two images apart, by the strongest evidence first.
func productOf(c *container.Container) product {
	for _, isUsed := range []func(product) bool{
		func(p product) bool { return c.HoldsData(p.dataDir()) },
		func(p product) bool { return p.pathInUse(c) != "" },
		func(p product) bool { return p == valkey && c.IsValkey },
		func(p product) bool { return p.passwordVariable(c) != "" },
		func(p product) bool { return p.serverVariable(c) != "" },
	} {
		for _, p := range []product{redis, valkey} {
			if isUsed(p) {
				return p
			}
		}
	}
	return redis
}

// pathInUse describes a path of the product's image that the container uses, or returns "".
func (p product) pathInUse(c *container.Container) string {
	if c.HoldsData(p.dataDir()) {
		return p.dataDir() + " holds data"
	}
	for _, dir := range []string{"/bitnami/" + string(p), p.baseDir()} {
		if point := c.MountWithin(dir); point != "" {
			return point + " is mounted"
		}
	}
	for _, file := range []string{p.ownConf(), p.mountedConf(), p.overrides()} {
		if c.Exists(file) {
			return file + " exists"
		}
	}
	return ""
}

func (p product) passwordVariable(c *container.Container) string {
	return c.FirstSet(p.variable("PASSWORD"), p.variable("PASSWORD_FILE"))
}

// serverVariable returns a variable that is set and that only a server has a use for, or "".
func (p product) serverVariable(c *container.Container) string {
	for _, suffix := range strings.Fields(`ACLFILE ALLOW_REMOTE_CONNECTIONS AOF_ENABLED DISABLE_COMMANDS EXTRA_FLAGS IO_THREADS
		OVERRIDES_FILE PORT_NUMBER RDB_POLICY RDB_POLICY_DISABLED REPLICATION_MODE TLS_AUTH_CLIENTS TLS_PORT_NUMBER`) {
		if name := c.FirstSet(p.variable(suffix), p.variable(suffix+"_FILE")); name != "" {
			return name
		}
	}
	return ""
}

// weighVariables decides for a container that uses none of Bitnami's paths. In doubt it chooses Bitnami, which
// enforces the password.
func (p product) weighVariables(c *container.Container) container.Evidence {
	password := p.passwordVariable(c)
	login := c.FirstSet(password, allowEmpty, allowEmpty+"_FILE")
	against := func(why string) container.Evidence {
		return container.Evidence{Reason: login + " is ignored, because " + why}
	}
	dir := c.Env[p.variable("DATA_DIR")]
	switch server := c.FirstSet(p.serverVariable(c), allowEmpty); {
	case login == "": // the images do not start without one
		return container.Evidence{}
	case c.IsMounted(dir):
		return container.Evidence{Strength: container.Likely, Reason: login + " is set and " + p.variable("DATA_DIR") + " names a volume"}
	case c.HoldsData(container.DataDir) && !strings.Contains(c.Env[p.variable("EXTRA_FLAGS")], "--dir"):
		return against(container.DataDir + " holds data, and Bitnami's images do not write there")
	case server != "":
		return container.Evidence{Strength: container.Likely, Reason: server + " is set"}
	case c.Env[password] == container.NoPassword:
		return against("its value is null, which means no password in an application's env file")
	case c.HasOwnVolume() && sharesEnvFile(c):
		return against("the service has a volume at " + container.DataDir + " and the variables of other programs")
	}
	return container.Evidence{Strength: container.Weak, Reason: login + " is set and nothing points to the official image"}
}

// expectedVariable matches the variables that a Redis container has without a shared env file: those of
// runtimes, shells, Kubernetes services and the images.
var expectedVariable = regexp.MustCompile(`^(_|PATH|HOME|HOSTNAME|TERM|TZ|PWD|OLDPWD|SHLVL|LANG|LC_.*|container.*|(?i:.*_proxy)|GO[A-Z]+|` +
	`(RAFTKV|SKIP|BITNAMI|KUBERNETES|REDIS|REDISCLI|VALKEY|VALKEYCLI)_.*|.*_(SERVICE_HOST|SERVICE_PORT.*|PORT|PORT_\d+_.*))$`)

// sharesEnvFile reports whether the container has variables that are meant for other programs.
func sharesEnvFile(c *container.Container) bool {
	for name := range c.Env {
		if !expectedVariable.MatchString(name) {
			return true
		}
	}
	return c.FirstSet("REDIS_HOST", "REDIS_URL", "VALKEY_HOST", "VALKEY_URL") != ""
}
