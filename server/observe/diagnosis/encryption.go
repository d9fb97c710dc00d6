package diagnosis

import (
	"fmt"
	"slices"
)

// checkEncryption reports the members and groups that store plaintext while others encrypt.
func (r *Report) checkEncryption() {
	if !r.GroupHealth().Encrypts && !slices.ContainsFunc(r.Groups, func(g Group) bool { return g.Health.Encrypts }) {
		return
	}
	const next = "Restart each with --encryption-key-file. raftkv keys lists the plaintext that remains."
	if ids := r.plaintextMembers(); len(ids) > 0 {
		r.add(Finding{
			Code: PartlyEncrypted, Severity: Warning, Nodes: ids, Next: next,
			Cause: fmt.Sprintf("The data on %s is not encrypted, unlike that on other nodes.", list(ids)),
		})
	}
	for _, g := range r.Groups {
		if ids := g.Health.Plaintext; len(ids) > 0 {
			r.add(Finding{
				Code: PartlyEncrypted, Severity: Warning, Group: g.Name, Next: next,
				Cause: fmt.Sprintf("The data on %s of group %s is not encrypted, unlike that on other nodes.", list(ids), g.Name),
			})
		}
	}
}

func (r *Report) plaintextMembers() (ids []string) {
	for _, m := range r.reporting() {
		if m.Node.EncryptionKey == "" {
			ids = append(ids, m.ID)
		}
	}
	return ids
}
