package state

import (
	"bytes"
	"fmt"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Mode is what a [Condition] requires of the resource that an operation changes.
type Mode uint8

// The modes of conditions.
const (
	// Any makes the operation unconditional.
	Any Mode = iota
	// Absent requires that the resource does not exist: create only.
	Absent
	// Present requires that the resource exists: replace only.
	Present
	// AtVersion requires that the resource exists at the condition's version.
	AtVersion
)

// Condition is a precondition of an operation. If it does not hold when the operation is applied, the whole command
// fails with the error code "precondition_failed".
type Condition struct {
	Mode    Mode
	Version uint64 // for AtVersion
}

// IfVersion returns the condition that a resource has the given version. Version 0 requires the resource to be absent.
func IfVersion(version uint64) Condition {
	if version == 0 {
		return Condition{Mode: Absent}
	}
	return Condition{Mode: AtVersion, Version: version}
}

// Op is one change of one resource.
type Op struct {
	// Delete removes the resource instead of storing it.
	Delete bool
	// Key names the resource.
	Key resource.Key
	// Data is a validated object as encoded by [resource.Encode]; nil for Delete.
	Data []byte
	// If must hold for the change to happen.
	If Condition
	// Against maps each resource that Data was validated against, such as a document's collection, to its
	// [Record.Fingerprint] at the time. If a fingerprint differs when the operation is applied, the validation is out
	// of date, and the operation fails with the error code "conflict".
	Against map[resource.Key]string
	// Pending is the result of validating a document against the [PendingSchema] of its collection. If the collection
	// has another one when the operation is applied, the operation fails as it does for Against.
	Pending Pending
	// Revalidated lets the fingerprint of a collection change although it has documents. The proposer must have
	// validated them all, and the command must [Require] the [PendingSchema] that has covered them since.
	Revalidated bool
	// Needs lists the resources that this resource depends on. They cannot be deleted while this resource exists,
	// unless the same command deletes it too. Needs applies only to internal kinds; see [IsInternalKind].
	Needs []resource.Key
	// Expires is when the resource ceases to exist. The zero time means never.
	Expires time.Time
	// Increment adds to numbers in the document instead of replacing it. Data is the initial value if the document
	// does not exist.
	Increment resource.Increment
	// OnlyPrecondition means that the command fails unless [Op.If] holds, and that the resource is not changed. See
	// [Require].
	OnlyPrecondition bool
}

// Put returns the operation that stores an object.
func Put(obj resource.Object, cond Condition) (Op, error) {
	data, err := resource.Encode(obj)
	if err != nil {
		return Op{}, fmt.Errorf("encode %s: %w", obj.Key(), err)
	}

	op := Op{Key: obj.Key(), Data: data, If: cond}
	if e, ok := obj.(resource.Expirer); ok {
		op.Expires = e.Expires()
	}
	return op, nil
}

// Delete returns the operation that removes a resource.
func Delete(key resource.Key, cond Condition) Op { return Op{Delete: true, Key: key, If: cond} }

// Require returns an operation that changes nothing, but fails its whole command unless cond holds for the resource.
// For example, a lock holder can require the lock's version, so that its writes fail once it has lost the lock.
func Require(key resource.Key, cond Condition) Op {
	return Op{OnlyPrecondition: true, Key: key, If: cond}
}

// Command is a group of changes that are applied atomically.
type Command struct {
	// ID deduplicates the command. If a command with this ID was already applied, Apply returns the earlier outcome and
	// changes nothing. The zero ID is not deduplicated.
	ID [16]byte
	// Since is the last log index that the proposing node had applied when it first proposed the command. If command
	// IDs after that index have already been evicted, a duplicate would go undetected, so the command is rejected with
	// [ErrForgotten].
	Since uint64
	// Time becomes createdAt and updatedAt of the changed resources. The proposer sets it, because nodes would diverge
	// if each read its own clock while applying.
	Time time.Time
	// Proposer is the server id of the node that made the command; informational.
	Proposer string
	// ClusterID, if not empty, sets the ID of the cluster. It appears only in the first command of a log, and in
	// commands with ReplaceID.
	ClusterID string
	// ReplaceID lets ClusterID replace an existing ID. The result is a new cluster, to which the old members do not
	// belong. [DB.SealID] is unchanged.
	ReplaceID bool
	// Ops are the changes, in order. Each sees the effects of the earlier ones.
	Ops []Op
	// Restore, if set, replaces all user data with a backup. Ops must then be empty.
	Restore *Restore
	// KeepInstances makes Restore take only those lists of [Instances] from the backup that the store does not have.
	// Only the logs of earlier releases have restores without it.
	KeepInstances bool
	// Anew makes resource versions jump ahead, past any version that this or another cluster has assigned. It is set
	// when restoring a backup or recovering a cluster. Versions are derived from log indexes, which can repeat after
	// those operations, so without the jump a client could see one version with two different contents.
	Anew bool
	// Origin identifies the author of the changes. The history records only commands that have an Origin; see
	// [Origin.KeepsInHistory].
	Origin *Origin

	// changes holds the operations of a decoded command in wire form, including their references and claims.
	changes []change
}

// Limits of commands, in bytes and operations.
const (
	// MaxCommandSize bounds an encoded command. It leaves room for several modules of 4 MiB.
	MaxCommandSize = 24 << 20
	// MaxOps bounds the operations of one command.
	MaxOps = 10_000
	// maxAuxiliaryOps limits a command's operations on [Listed] records, which track the resources that resource files
	// declare. They do not count toward MaxOps, because loading the files takes one for each declared or removed
	// resource, in addition to the actual changes. The same holds for [PendingSchema] and [Revocation] records.
	maxAuxiliaryOps = 3 * MaxOps
	// maxKeyPart is the maximum length of the kind, the namespace and the name in a key.
	maxKeyPart = 1 << 10
	// maxToken is the maximum length of [resource.Claim.Token]. The token becomes part of a key, and bbolt limits key
	// size.
	maxToken = 16 << 10
)

// isAuxiliaryKind reports whether operations on a kind count toward maxAuxiliaryOps instead of [MaxOps].
func isAuxiliaryKind(kind string) bool {
	return kind == Listed || kind == PendingSchema || kind == Revocation
}

// changeType is the type of a change. Its values are part of the wire format.
type changeType uint64

const (
	putResource     changeType = 1
	deleteResource  changeType = 2
	setClusterID    changeType = 3
	requireResource changeType = 4
	// replaceClusterID overwrites an existing cluster ID, which setClusterID may not do.
	replaceClusterID changeType = 5
	restoreBackup    changeType = 6
	// incrementResource adds to numbers in a document.
	incrementResource changeType = 7
	lastKnownChange              = incrementResource
)

func (op Op) changeType() changeType {
	switch {
	case op.OnlyPrecondition:
		return requireResource
	case op.Delete:
		return deleteResource
	case op.Increment != nil:
		return incrementResource
	}
	return putResource
}

// isClusterWide reports whether the change affects the whole cluster rather than one resource.
func (t changeType) isClusterWide() bool {
	return t == setClusterID || t == replaceClusterID || t == restoreBackup
}

// change is an [Op] as encoded in the log. The proposing node extracts the object's references, uniqueness claims and
// fingerprint, and includes them here. Other nodes need not interpret the object, so different DGate releases apply the
// change identically.
type change struct {
	typ         changeType
	key         resource.Key
	data        []byte
	cond        Condition
	refs        []resource.Reference
	claims      []resource.Claim
	fingerprint string
	expires     int64 // Unix time in milliseconds; 0 means never
	increment   resource.Increment
	clusterID   string
	pending     Pending
	revalidated bool
}

// toChanges converts the command's operations to their wire form. A change of the cluster ID comes first.
func (c *Command) toChanges() ([]change, error) {
	auxiliaryOps := 0
	for _, op := range c.Ops {
		if isAuxiliaryKind(op.Key.Kind) {
			auxiliaryOps++
		}
	}

	if len(c.Ops)-auxiliaryOps > MaxOps || auxiliaryOps > maxAuxiliaryOps {
		return nil, resource.Errorf(resource.TooLarge, "a command must not have more than %d operations", MaxOps)
	}

	if c.Restore != nil {
		return c.Restore.changes(c)
	}

	changes := make([]change, 0, len(c.Ops)+1)
	if c.ClusterID != "" {
		typ := setClusterID
		if c.ReplaceID {
			typ = replaceClusterID
		}
		changes = append(changes, change{typ: typ, clusterID: c.ClusterID})
	}

	for _, op := range c.Ops {
		ch, err := op.toChange()
		if err != nil {
			return nil, err
		}
		changes = append(changes, ch)
	}
	return changes, nil
}

// toChange converts op to its wire form. It decodes the object to extract its references, claims and fingerprint.
func (op Op) toChange() (change, error) {
	switch {
	case op.OnlyPrecondition:
		return change{typ: requireResource, key: op.Key, cond: op.If}, nil
	case op.Delete:
		return change{typ: deleteResource, key: op.Key, cond: op.If}, nil
	case IsInternalKind(op.Key.Kind): // such as locks and members, whose data is not a user's resource
		return change{
			typ:     putResource,
			key:     op.Key,
			data:    op.Data,
			cond:    op.If,
			refs:    needsToRefs(op.Needs),
			expires: expiryOf(op.Expires),
		}, nil
	}

	obj, err := op.validatedObject()
	if err != nil {
		return change{}, err
	}

	refs := obj.References()
	for i := range refs {
		refs[i].Fingerprint = op.Against[refs[i].Target]
	}
	return change{
		typ:         op.changeType(),
		key:         op.Key,
		data:        op.Data,
		cond:        op.If,
		refs:        refs,
		claims:      obj.Claims(),
		fingerprint: obj.Fingerprint(),
		pending:     op.Pending,
		revalidated: op.Revalidated,
		expires:     expiryOf(op.Expires),
		increment:   op.Increment,
	}, nil
}

// validatedObject decodes the object that op stores, and checks that it fits the key and the increment of op.
func (op Op) validatedObject() (resource.Object, error) {
	kind, ok := resource.KindByName(op.Key.Kind)
	if !ok || kind.Name != op.Key.Kind {
		return nil, resource.Errorf(resource.BadRequest, "no such kind: %s", op.Key.Kind)
	}

	obj, err := resource.DecodeStored(kind, op.Data)
	if err != nil {
		return nil, &resource.Error{
			Code: resource.BadRequest, Message: fmt.Sprintf("%s cannot be read", op.Key), Err: err,
		}
	}
	if obj.Key() != op.Key {
		return nil, resource.Errorf(resource.BadRequest, "%s has the data of %s", op.Key, obj.Key())
	}

	if op.Increment == nil {
		return obj, nil
	}
	if kind.Scope != resource.InCollection {
		return nil, resource.Errorf(resource.BadRequest, "only documents can be incremented, and %s is not one", op.Key)
	}
	if err := op.Increment.Check(); err != nil {
		return nil, resource.ValidationError(err)
	}
	return obj, nil
}

// needsToRefs converts [Op.Needs] to references.
func needsToRefs(keys []resource.Key) (refs []resource.Reference) {
	for _, key := range keys {
		refs = append(refs, resource.Reference{Field: key.Kind, Target: key})
	}
	return refs
}

// op converts a change back to an operation.
func (c change) op() Op {
	op := Op{
		Delete:           c.typ == deleteResource,
		OnlyPrecondition: c.typ == requireResource,
		Key:              c.key,
		Data:             c.data,
		If:               c.cond,
		Increment:        c.increment,
		Pending:          c.pending,
		Revalidated:      c.revalidated,
	}
	if c.expires != 0 {
		op.Expires = time.UnixMilli(c.expires).UTC()
	}

	for _, r := range c.refs {
		if IsInternalKind(c.key.Kind) {
			op.Needs = append(op.Needs, r.Target)
		}
		if r.Fingerprint != "" {
			if op.Against == nil {
				op.Against = map[resource.Key]string{}
			}
			op.Against[r.Target] = r.Fingerprint
		}
	}
	return op
}

// checkKey validates a database key. It only ensures that keys are unambiguous; package resource has the rules for
// names.
func checkKey(k resource.Key) error {
	for _, part := range [...]string{k.Kind, k.Namespace, k.Name} {
		if len(part) > maxKeyPart || strings.IndexByte(part, 0) >= 0 {
			return resource.Errorf(resource.BadRequest, "a key has a part that is too long or has a zero byte")
		}
	}

	if k.Kind == "" || k.Name == "" {
		return resource.Errorf(resource.BadRequest, "a key must have a kind and a name")
	}
	return nil
}

// check validates a change without looking at the state.
func (c change) check() error {
	if c.typ == restoreBackup {
		return resource.Errorf(resource.BadRequest, "a backup must be restored by a command of its own")
	}
	if c.typ.isClusterWide() {
		if c.clusterID == "" || len(c.clusterID) > maxKeyPart {
			return resource.Errorf(resource.BadRequest, "the id of a cluster must have 1 to %d bytes", maxKeyPart)
		}
		return nil
	}

	if err := checkKey(c.key); err != nil {
		return err
	}
	for _, r := range c.refs {
		if err := checkKey(r.Target); err != nil {
			return err
		}
	}
	for _, cl := range c.claims {
		if len(cl.Token) > maxToken || cl.Token == "" {
			return resource.Errorf(resource.BadRequest, "%s has a claim that is empty or too long", c.key)
		}
	}
	return nil
}

// equalStored reports whether two values of a resource have the same version and data. nil equals only nil.
func equalStored(a, b *storedValue) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.version == b.version && bytes.Equal(a.data, b.data)
}
