package state

import (
	"encoding/json"
	"fmt"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// PutInstances returns the operation that replaces a list of [Instances]. For an empty list, that deletes the record.
func PutInstances(key resource.Key, addresses []string, cond Condition) (Op, error) {
	if len(addresses) == 0 {
		return Delete(key, cond), nil
	}
	data, err := json.Marshal(addresses)
	return Op{Key: key, Data: data, If: cond}, err
}

// Addresses decodes a record of [Instances]. The zero Record is an empty list.
func (r Record) Addresses() ([]string, error) {
	addresses := []string{}
	if r.Data == nil {
		return addresses, nil
	}
	if err := json.Unmarshal(r.Data, &addresses); err != nil {
		return nil, fmt.Errorf("%s: %w", r.Key, err)
	}
	return addresses, nil
}
