package diagnosis

import "fmt"

// StalledReplica is a Redis replica to which a node can send no more changes.
type StalledReplica struct {
	Address string `json:"address"`
	Reason  string `json:"reason"` // completes "because ...", and names no key
	Remedy  string `json:"remedy"`
}

func (s StalledReplica) check(add func(code Code, severity Severity, cause, next string)) {
	add(ReplicaStalled, Warning, fmt.Sprintf(" sends no changes to the Redis replica %s, because %s", s.Address, s.Reason), s.Remedy)
}
