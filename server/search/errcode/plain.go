package errcode

import (
	"errors"
	"strings"

	"github.com/raftkv/raftkv/resp"
)

// rewordings lists the messages that Redis changed along with the codes. A quoted name ends the new form.
var rewordings = []struct{ start, former string }{
	{"Parameter not found ", "No such parameter %s"},
	{"Property not loaded nor in pipeline: ", "Property %s not loaded nor in pipeline"},
}

// Plain returns an error without a code as Redis worded it before the codes. It returns any other error, and nil, as it is.
func Plain(err error) error {
	if reply, ok := errors.AsType[resp.Error](err); ok {
		for _, r := range rewordings {
			if name, ok := strings.CutPrefix(string(reply), r.start); ok {
				return resp.Errorf(r.former, name)
			}
		}
	}
	return err
}
