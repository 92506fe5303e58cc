package change

import (
	"encoding/json"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Up to format 12, a namespace has the fields strictPaths and strictGuards, and the digests of its revisions cover
// them. If the same file had another digest today, it would count as an edit. The first start after an upgrade would
// then undo commands, or apply outdated files or the change of an aborted canary.

// oldNamespace has the fields of a namespace in format 12, in their order.
type oldNamespace struct {
	Name          string          `json:"name"`
	Tags          []string        `json:"tags,omitempty"`
	DenyByDefault bool            `json:"denyByDefault,omitempty"`
	StrictPaths   bool            `json:"strictPaths,omitempty"`
	StrictGuards  bool            `json:"strictGuards,omitempty"`
	PreserveHost  resource.Toggle `json:"preserveHost,omitzero"`
	Errors        string          `json:"errors,omitempty"`
	Use           json.RawMessage `json:"use,omitempty"`
}

// recordedDigests is like [revisionDigests]. But for a namespace whose content has been recorded, it returns the digest
// of the latest such revision, which may be an old one.
func (a *attempt) recordedDigests(obj resource.Object) (public, secret string, err error) {
	public, secret, err = revisionDigests(obj)
	namespace, isNamespace := obj.(*resource.Namespace)
	if !isNamespace || err != nil {
		return public, secret, err
	}

	equivalents, err := oldDigests(namespace)
	if err != nil {
		return "", "", err
	}

	for _, key := range []resource.Key{listingKey(obj.Key()), withheldKey(obj.Key())} {
		var list listing
		if _, err := readJSON(a.db, key, &list); err != nil {
			return "", "", err
		}
		for _, known := range slices.Backward(list.Revisions) {
			if known.Digest == public || slices.Contains(equivalents, known.Digest) {
				return known.Digest, secret, nil
			}
		}
	}
	return public, secret, nil
}

// oldDigests returns the digests that a namespace has in format 12, with one or both of the fields that it has lost.
func oldDigests(n *resource.Namespace) (digests []string, _ error) {
	old := oldNamespace{
		Name:          n.Name,
		Tags:          n.Tags,
		DenyByDefault: n.DenyByDefault,
		PreserveHost:  n.PreserveHost,
		Errors:        n.Errors,
		Use:           n.Use,
	}

	for _, strict := range []struct{ paths, guards bool }{{true, true}, {true, false}, {false, true}} {
		old.StrictPaths = strict.paths
		old.StrictGuards = strict.guards
		data, err := resource.MarshalUnescaped(old)
		if err != nil {
			return nil, err
		}
		digests = append(digests, digest(data))
	}
	return digests, nil
}
