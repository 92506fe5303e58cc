package keyring

import "errors"

// ErrRewrapPostponed means that a data key keeps its KEK (key encryption key) for now, because another node lacks the
// new one.
var ErrRewrapPostponed = errors.New("secrets stay encrypted with the previous key until all nodes have the new one")

// Rewrap is a planned change of the KEK of a data key. Before and After are its stored, encrypted forms.
type Rewrap struct {
	Name   string `json:"name"`
	Before []byte `json:"before"`
	After  []byte `json:"after"`
}

// LockedOutBy reports whether this node can decrypt the data key now, but could not after r.
func (k *Keyring) LockedOutBy(r Rewrap) (bool, error) {
	db, err := k.db()
	if err != nil {
		return false, err
	}
	keks, err := k.source.listKEKs(existingKeysOnly)
	if err != nil {
		return false, err
	}

	_, beforeErr := decryptDataKey(r.Before, keks, db.SealID(), r.Name)
	_, afterErr := decryptDataKey(r.After, keks, db.SealID(), r.Name)
	return beforeErr == nil && afterErr != nil, nil
}
