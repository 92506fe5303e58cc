package state

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// formatPlain is the first byte of every log entry. It is followed by a protobuf message, whose last field is a
// checksum of all preceding bytes. Other values are reserved for compression and encryption.
const formatPlain byte = 0x01

// The fields of an envelope.
//
//	message Envelope {
//	  bytes  id          = 1;  // 16 bytes
//	  int64  time        = 2;  // nanoseconds since 1970, UTC
//	  uint64 min_version = 3;
//	  string proposer    = 4;
//	  repeated Change changes = 5;
//	  bytes  chunk       = 6;  // a part of a large command; excludes the command fields
//	  Large  large       = 7;  // the list of a command's chunks; excludes the command fields
//	  uint64 since       = 8;  // the proposer's applied index at its first attempt
//	  bool   anew        = 9;  // resource versions jump; see Command.Anew
//	  Origin origin      = 10; // the command is part of the history
//	  bool   keep        = 11; // see Command.KeepInstances
//	  fixed32 checksum   = 15;
//	}
const (
	envID            protowire.Number = 1
	envTime          protowire.Number = 2
	envMinVersion    protowire.Number = 3
	envProposer      protowire.Number = 4
	envChange        protowire.Number = 5
	envChunk         protowire.Number = 6
	envLarge         protowire.Number = 7
	envSince         protowire.Number = 8
	envAnew          protowire.Number = 9
	envOrigin        protowire.Number = 10
	envKeepInstances protowire.Number = 11
)

// Protobuf field numbers of the Change message, which encodes one operation of a command.
const (
	changeTypeField   protowire.Number = 1
	changeKind        protowire.Number = 2
	changeNamespace   protowire.Number = 3
	changeName        protowire.Number = 4
	changeData        protowire.Number = 5
	changeMode        protowire.Number = 6
	changeVersion     protowire.Number = 7
	changeRef         protowire.Number = 8 // nested fields: field, kind, namespace, name, fingerprint
	changeClaim       protowire.Number = 9 // nested fields: field, token, text
	changeClusterID   protowire.Number = 10
	changeFingerprint protowire.Number = 11
	changeExpires     protowire.Number = 12
	changeIncrement   protowire.Number = 13 // nested fields: name, amount
	changeRevalidated protowire.Number = 14
	changePending     protowire.Number = 16
	changeViolated    protowire.Number = 17
)

// Protobuf field numbers of the message in changeIncrement.
const (
	incrementNameField   protowire.Number = 1
	incrementAmountField protowire.Number = 2
)

// envelope is a decoded log entry. It holds a whole command, one chunk of a command that [SplitIntoEntries] divided, or
// (in chunkedCommand) the list of chunks that completes such a command.
type envelope struct {
	command        Command
	level          uint64 // the feature level that the command needs
	chunk          []byte
	chunkedCommand *largeCommand
}

// Encode serializes the command. The result may exceed [MaxEntry], so pass it to [SplitIntoEntries] to get log entries.
// Errors have the code bad_request for invalid operations, or too_large above [MaxCommandSize].
func (c *Command) Encode() ([]byte, error) {
	changes, err := c.toChanges()
	if err != nil {
		return nil, err
	}

	b := []byte{formatPlain}
	if c.ID != [16]byte{} {
		b = appendString(b, envID, c.ID[:])
	}
	b = appendVarint(b, envTime, uint64(c.Time.UnixNano()))
	b = appendVarint(b, envMinVersion, uint64(c.Level()))
	b = appendString(b, envProposer, c.Proposer)
	b = appendVarint(b, envSince, c.Since)
	if c.Anew {
		b = appendVarint(b, envAnew, 1)
	}
	if c.KeepInstances {
		b = appendVarint(b, envKeepInstances, 1)
	}
	if c.Origin != nil {
		// Unlike appendString, this writes the field even if the message is empty.
		b = protowire.AppendBytes(protowire.AppendTag(b, envOrigin, protowire.BytesType), c.Origin.encode())
	}

	for _, ch := range changes {
		b = appendString(b, envChange, ch.encode())
		if len(b) > MaxCommandSize {
			return nil, resource.Errorf(resource.TooLarge, "a command must not be larger than %d bytes", MaxCommandSize)
		}
	}
	return appendChecksum(b), nil
}

// Decode reads a log entry that holds a whole command. It allocates no more than a small
// multiple of the entry.
func Decode(entry []byte) (*Command, error) {
	env, err := decodeEnvelope(entry)
	if err != nil {
		return nil, err
	}
	if env.chunk != nil || env.chunkedCommand != nil {
		return nil, errors.New("the entry is only a part of a command")
	}

	// A few changes stand for fields of the command itself. All others are its operations.
	for _, ch := range env.command.changes {
		switch ch.typ {
		case setClusterID, replaceClusterID:
			env.command.ClusterID = ch.clusterID
			env.command.ReplaceID = ch.typ == replaceClusterID
		case restoreBackup:
			env.command.Restore = ch.restore()
		default:
			env.command.Ops = append(env.command.Ops, ch.op())
		}
	}
	return &env.command, nil
}

// Verify checks an entry's checksum without decoding it. It returns nil for formats that this version does not know.
func Verify(entry []byte) error {
	if len(entry) > 0 && entry[0] != formatPlain {
		return nil
	}
	_, err := cutChecksum(entry)
	return err
}

// decodeEnvelope decodes a log entry. Unknown formats, operations and non-ignorable fields are errors.
func decodeEnvelope(entry []byte) (*envelope, error) {
	if len(entry) == 0 {
		return nil, errors.New("the entry is empty")
	}
	if entry[0] != formatPlain {
		return nil, newerFormatErrorf("the entry has the unknown format %d", entry[0])
	}

	body, err := cutChecksum(entry)
	if err != nil {
		return nil, err
	}

	// Check the feature level first, because a newer level may change the meaning of other fields.
	message := body[1:] // without the format byte
	if err := checkLevel(message); err != nil {
		return nil, err
	}

	d := envelopeDecoder{env: &envelope{}}
	err = eachField(message, d.decodeField)
	return d.env, err
}

// envelopeDecoder fills an envelope field by field.
type envelopeDecoder struct {
	env          *envelope
	auxiliaryOps int // how many changes count toward maxAuxiliaryOps instead of MaxOps
}

// decodeField stores one field of the Envelope message.
func (d *envelopeDecoder) decodeField(f field) error {
	cmd := &d.env.command
	switch f.number {
	case envID:
		id, err := f.bytes()
		if err != nil || len(id) != len(cmd.ID) {
			return errMalformed
		}
		copy(cmd.ID[:], id)
		return nil
	case envTime:
		ns, err := f.varint()
		cmd.Time = time.Unix(0, int64(ns)).UTC()
		return err
	case envMinVersion: // checkLevel has accepted it
		d.env.level = f.value
		return nil
	case envSince:
		since, err := f.varint()
		cmd.Since = since
		return err
	case envAnew:
		v, err := f.varint()
		cmd.Anew = v != 0
		return err
	case envKeepInstances:
		v, err := f.varint()
		cmd.KeepInstances = v != 0
		return err
	case envOrigin:
		msg, err := f.bytes()
		if err != nil {
			return err
		}
		cmd.Origin, err = decodeOrigin(msg)
		return err
	case envProposer:
		proposer, err := f.string()
		cmd.Proposer = proposer
		return err
	case envChange:
		return d.addChange(f)
	case envChunk:
		chunk, err := f.bytes()
		d.env.chunk = chunk
		return err
	case envLarge:
		msg, err := f.bytes()
		if err != nil {
			return err
		}
		d.env.chunkedCommand, err = decodeLarge(msg)
		return err
	}
	return unknownFieldError("the command", f)
}

// addChange appends the change in f to the command, unless that already has too many.
func (d *envelopeDecoder) addChange(f field) error {
	cmd := &d.env.command
	if len(cmd.changes)-d.auxiliaryOps > MaxOps || d.auxiliaryOps > maxAuxiliaryOps {
		return fmt.Errorf("more than %d operations", MaxOps)
	}
	msg, err := f.bytes()
	if err != nil {
		return err
	}

	ch, err := decodeChange(msg)
	cmd.changes = append(cmd.changes, ch)
	if isAuxiliaryKind(ch.key.Kind) {
		d.auxiliaryOps++
	}
	return err
}

// checkLevel rejects a command that needs a level above [FeatureLevel].
func checkLevel(body []byte) error {
	return eachField(body, func(f field) error {
		if f.number == envMinVersion && f.value > FeatureLevel {
			return newerFormatErrorf("the command needs feature level %d, this program has %d", f.value, FeatureLevel)
		}
		return nil
	})
}

// encode returns the change as a protobuf message.
func (c change) encode() []byte {
	b := make([]byte, 0, len(c.data)+128) // with room for the other fields
	b = appendVarint(b, changeTypeField, uint64(c.typ))
	b = appendString(b, changeKind, c.key.Kind)
	b = appendString(b, changeNamespace, c.key.Namespace)
	b = appendString(b, changeName, c.key.Name)
	b = appendString(b, changeData, c.data)
	b = appendVarint(b, changeMode, uint64(c.cond.Mode))
	b = appendVarint(b, changeVersion, c.cond.Version)
	b = appendLinks(b, changeRef, changeClaim, c.refs, c.claims)
	b = appendString(b, changeClusterID, c.clusterID)
	b = appendString(b, changeFingerprint, c.fingerprint)
	b = appendVarint(b, changeExpires, uint64(c.expires))

	for _, name := range slices.Sorted(maps.Keys(c.increment)) {
		pair := appendString(nil, incrementNameField, name)
		pair = appendVarint(pair, incrementAmountField, uint64(c.increment[name]))
		b = protowire.AppendBytes(protowire.AppendTag(b, changeIncrement, protowire.BytesType), pair)
	}

	if c.revalidated {
		b = appendVarint(b, changeRevalidated, 1)
	}
	b = appendVarint(b, changePending, c.pending.Version)
	if c.pending.Violated {
		b = appendVarint(b, changeViolated, 1)
	}
	return b
}

// decodeChange is the inverse of [change.encode].
func decodeChange(msg []byte) (change, error) {
	var c change
	if err := eachField(msg, c.decodeField); err != nil {
		return c, err
	}
	if c.typ == 0 || c.typ > lastKnownChange {
		return c, newerFormatErrorf("the command has the unknown operation %d", c.typ)
	}
	return c, nil
}

// decodeField stores one field of the Change message in c.
func (c *change) decodeField(f field) (err error) {
	var v uint64
	switch f.number {
	case changeTypeField:
		v, err = f.varint()
		c.typ = changeType(v)
	case changeKind:
		c.key.Kind, err = f.string()
	case changeNamespace:
		c.key.Namespace, err = f.string()
	case changeName:
		c.key.Name, err = f.string()
	case changeData:
		c.data, err = f.bytes()
	case changeMode:
		v, err = f.varint()
		c.cond.Mode = Mode(v)
		if v > uint64(AtVersion) {
			return newerFormatErrorf("the command has the unknown condition %d", v)
		}
	case changeVersion:
		c.cond.Version, err = f.varint()
	case changeRef:
		return decodeRef(f, &c.refs)
	case changeClaim:
		return decodeClaim(f, &c.claims)
	case changeClusterID:
		c.clusterID, err = f.string()
	case changeFingerprint:
		c.fingerprint, err = f.string()
	case changeExpires:
		v, err = f.varint()
		c.expires = int64(v)
	case changeIncrement:
		return c.decodeIncrement(f)
	case changeRevalidated:
		v, err = f.varint()
		c.revalidated = v != 0
	case changePending:
		c.pending.Version, err = f.varint()
	case changeViolated:
		v, err = f.varint()
		c.pending.Violated = v != 0
	default:
		return unknownFieldError("an operation", f)
	}
	return err
}

// decodeIncrement adds the name and amount in f to c.increment.
func (c *change) decodeIncrement(f field) error {
	msg, err := f.bytes()
	if err != nil {
		return err
	}

	var name string
	var amount uint64
	err = eachField(msg, func(f field) (err error) {
		switch f.number {
		case incrementNameField:
			name, err = f.string()
		case incrementAmountField:
			amount, err = f.varint()
		default:
			return unknownFieldError("an increment", f)
		}
		return err
	})

	if c.increment == nil {
		c.increment = resource.Increment{}
	}
	c.increment[name] = int64(amount)
	return err
}

func (f field) string() (string, error) {
	b, err := f.bytes()
	return string(b), err
}

// appendLinks appends references and claims as nested messages with the given field numbers. Their own fields are
// numbered from 1, in the order in which [decodeRef] and [decodeClaim] list them.
func appendLinks(
	b []byte, refField, claimField protowire.Number, refs []resource.Reference, claims []resource.Claim,
) []byte {
	var nested []byte
	for _, r := range refs {
		nested = appendString(nested[:0], 1, r.Field)
		nested = appendString(nested, 2, r.Target.Kind)
		nested = appendString(nested, 3, r.Target.Namespace)
		nested = appendString(nested, 4, r.Target.Name)
		nested = appendString(nested, 5, r.Fingerprint)
		b = appendString(b, refField, nested)
	}

	for _, c := range claims {
		nested = appendString(nested[:0], 1, c.Field)
		nested = appendString(nested, 2, c.Token)
		nested = appendString(nested, 3, c.Text)
		b = appendString(b, claimField, nested)
	}
	return b
}

// decodeRef appends the reference in f to refs.
func decodeRef(f field, refs *[]resource.Reference) error {
	msg, err := f.bytes()
	if err != nil {
		return err
	}
	var r resource.Reference
	err = decodeStrings(
		msg,
		"a reference",
		&r.Field,
		&r.Target.Kind,
		&r.Target.Namespace,
		&r.Target.Name,
		&r.Fingerprint,
	)
	*refs = append(*refs, r)
	return err
}

// decodeClaim appends the claim in f to claims.
func decodeClaim(f field, claims *[]resource.Claim) error {
	msg, err := f.bytes()
	if err != nil {
		return err
	}
	var c resource.Claim
	err = decodeStrings(msg, "a claim", &c.Field, &c.Token, &c.Text)
	*claims = append(*claims, c)
	return err
}

// decodeStrings decodes a message of string fields, and stores field n in *dst[n-1]. name is what errors call the
// message.
func decodeStrings(msg []byte, name string, dst ...*string) error {
	return eachField(msg, func(f field) (err error) {
		if int(f.number) > len(dst) {
			return unknownFieldError(name, f)
		}
		*dst[f.number-1], err = f.string()
		return err
	})
}
