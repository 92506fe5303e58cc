package state

import (
	"bytes"
	"encoding/binary"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// The buckets of state.db, each shown as key -> value. A 0 stands for the zero byte that separates the parts of a key.
//
//	meta       "state" -> meta
//	resources  one bucket per kind: namespace 0 name -> storedValue
//	refs       target kind 0 namespace 0 name 0 source kind 0 namespace 0 name -> nothing
//	claims     kind 0 namespace 0 token -> name of the owner
//	ids        command id -> outcome           (the last dedupeWindow commands)
//	idorder    index -> command id
//	chunks     sha256 -> chunk
//	chunkorder index -> sha256
//	expiries   when, kind 0 namespace 0 name -> nothing
//	accounts   kind 0 account -> bytes
//	history    version -> transaction
//	contents   sha256 -> previous content of a resource
//
// refs, claims, expiries and accounts are derived and not part of snapshots.
var (
	bucketMeta       = []byte("meta")
	bucketResources  = []byte("resources")
	bucketRefs       = []byte("refs")
	bucketClaims     = []byte("claims")
	bucketIDs        = []byte("ids")
	bucketIDOrder    = []byte("idorder")
	bucketChunks     = []byte("chunks")
	bucketChunkOrder = []byte("chunkorder")
	bucketExpiries   = []byte("expiries") // created when the first resource with an expiry is stored
	bucketAccounts   = []byte("accounts") // created when the first account is charged
	bucketHistory    = []byte("history")  // created when the first transaction is recorded
	bucketContents   = []byte("contents")

	allBuckets = [][]byte{
		bucketMeta, bucketResources, bucketRefs, bucketClaims,
		bucketIDs, bucketIDOrder, bucketChunks, bucketChunkOrder,
	}
)

// joinKey builds a database key by joining parts with zero bytes. Only the last part may itself contain a zero byte.
func joinKey(parts ...string) []byte {
	n := len(parts)
	for _, p := range parts {
		n += len(p)
	}

	b := make([]byte, 0, n)
	for i, p := range parts {
		if i > 0 {
			b = append(b, 0)
		}
		b = append(b, p...)
	}
	return b
}

// itemKey is the key of a resource in the bucket of its kind.
func itemKey(k resource.Key) []byte { return joinKey(k.Namespace, k.Name) }

// splitItemKey undoes itemKey.
func splitItemKey(kind string, b []byte) (resource.Key, bool) {
	namespace, name, ok := bytes.Cut(b, []byte{0})
	return resource.Key{Kind: kind, Namespace: string(namespace), Name: string(name)}, ok
}

// refPrefix returns the key prefix under which bucketRefs lists the resources that refer to target.
func refPrefix(target resource.Key) []byte {
	return joinKey(target.Kind, target.Namespace, target.Name, "")
}

func refKey(target, source resource.Key) []byte {
	return joinKey(target.Kind, target.Namespace, target.Name, source.Kind, source.Namespace, source.Name)
}

func claimKey(k resource.Key, token string) []byte { return joinKey(k.Kind, k.Namespace, token) }

func indexKey(index uint64) []byte { return binary.BigEndian.AppendUint64(nil, index) }
