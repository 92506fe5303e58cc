package state

import "github.com/dgate-io/caddy-dgate/internal/rollout/candidate"

// CanaryEvent records that a canary started, ended, or got a new share of the traffic. A command with such an event is
// added to the history even if it changes no resource.
type CanaryEvent struct {
	// ID identifies the candidate, the pending change that the canary tests. It is empty if there is no event.
	ID string
	// Namespace is empty for a canary of all namespaces.
	Namespace string
	// Action is one of started, adjusted, promoted and aborted.
	Action string
	// Detail is the canary's share of the traffic, or the reason that the canary ended.
	Detail string
}

func (e *CanaryEvent) encode() []byte {
	b := appendString(nil, 1, e.ID)
	b = appendString(b, 2, e.Namespace)
	b = appendString(b, 3, e.Action)
	return appendString(b, 4, truncateOrigin(e.Detail))
}

func (e *CanaryEvent) decode(msg []byte) error {
	return eachField(msg, func(f field) (err error) {
		switch f.number {
		case 1:
			e.ID, err = f.string()
		case 2:
			e.Namespace, err = f.string()
		case 3:
			e.Action, err = f.string()
		case 4:
			e.Detail, err = f.string()
		default:
			return unknownFieldError("a canary event", f)
		}
		return err
	})
}

// IsDeployment reports whether a transaction came from resource files. For a canary, older releases record that only at
// its start and not at its promotion, so the start is looked up.
func (r *Reader) IsDeployment(tx *Transaction) (bool, error) {
	if tx.IsFromResourceFiles() || tx.Canary.ID == "" { // an empty ID: the transaction is not about a canary
		return tx.IsFromResourceFiles(), nil
	}

	for event, err := range r.History(tx.Index) {
		if err != nil {
			return false, err
		}
		if event.Canary.ID == tx.Canary.ID && event.Canary.Action == candidate.Started {
			return event.IsFromResourceFiles(), nil
		}
	}
	// The start of the canary has left the history.
	return true, nil
}
