package state

import (
	"encoding/binary"

	"github.com/tidwall/gjson"
	bolt "go.etcd.io/bbolt"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Clients cause the records of the kind [RequestOutcome], so their size needs limits. Each lists the accounts to which
// it is charged in its member "accounts", and bucketAccounts has the sums. Only proposers read those, so they never
// change how a command is applied.

// outcomeOverhead is about what a record takes besides its data: its key, its metadata and its expiry.
const outcomeOverhead = 200

// chargeAccounts adds the size of a resource to its accounts, if it has any. With the sign -1, it subtracts it.
func chargeAccounts(tx *bolt.Tx, key resource.Key, s *storedValue, sign int64) error {
	if key.Kind != RequestOutcome {
		return nil
	}
	sums, err := tx.CreateBucketIfNotExists(bucketAccounts)
	if err != nil {
		return err
	}

	size := int64(len(s.data)) + outcomeOverhead
	for _, account := range gjson.GetBytes(s.data, "accounts").Array() {
		name := accountKey(account.Str)
		if sum := decodeSum(sums.Get(name)) + sign*size; sum > 0 {
			err = sums.Put(name, binary.AppendVarint(nil, sum))
		} else {
			err = sums.Delete(name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// AccountSize returns the bytes of the records that are charged to an account, including expired ones that have not
// been deleted yet.
func (r *Reader) AccountSize(account string) int64 {
	sums := r.tx.Bucket(bucketAccounts)
	if sums == nil {
		return 0
	}
	return decodeSum(sums.Get(accountKey(account)))
}

func accountKey(account string) []byte { return joinKey(RequestOutcome, account) }

// decodeSum returns 0 for a missing value.
func decodeSum(value []byte) int64 {
	sum, _ := binary.Varint(value)
	return sum
}
