package diagnosis

import (
	"fmt"
	"slices"
)

// maxNamedScripts limits the scripts that one finding names.
const maxNamedScripts = 16

// A PartialScript is a script or function that has asked for all keys, and has seen only those of its group.
type PartialScript struct {
	Name    string `json:"name"`    // the SHA-1 of a script, or the name of a function
	Command string `json:"command"` // such as SCAN
	Calls   int64  `json:"calls"`
}

// partialScripts returns the scripts that the members of the reporter's group have run. A name may occur several times.
func (r *Report) partialScripts() (scripts []PartialScript) {
	for _, m := range r.reporting() {
		scripts = append(scripts, m.Node.PartialScripts...)
	}
	return scripts
}

// checkPartialScripts names the scripts of all groups. It is only a notice, because a script may be meant for one group.
func (r *Report) checkPartialScripts() {
	described := describeScripts(r.Group, r.partialScripts())
	for i := range r.Groups {
		described = append(described, describeScripts(r.Groups[i].Name, r.Groups[i].Health.PartialScripts)...)
	}
	slices.Sort(described)
	if more := len(described) - maxNamedScripts; more > 0 {
		described = append(described[:maxNamedScripts], fmt.Sprint(more, " more"))
	}
	if len(described) > 0 {
		r.add(Finding{
			Code: ScriptSeesOneGroup, Severity: Notice,
			Cause: "Scripts or functions have asked for all keys, but have seen only those of one group: " + list(described) + ".",
			Next: "Start the script's pattern with the hash tag of its declared keys, or run the command outside the script. " +
				"To see the source for a SHA-1, run SCRIPT SHOW on a node of that group.",
		})
	}
}

// describeScripts returns one phrase for each script, with the sum of its calls on the group's members.
func describeScripts(group string, scripts []PartialScript) (described []string) {
	byName := map[string]PartialScript{}
	for _, s := range scripts {
		s.Calls += byName[s.Name].Calls
		byName[s.Name] = s
	}
	for _, s := range byName {
		described = append(described, fmt.Sprintf("%s (%s in group %s, runs: %d)", s.Name, s.Command, group, s.Calls))
	}
	return described
}
