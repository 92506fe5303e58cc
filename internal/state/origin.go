package state

import (
	"context"
	"strings"
)

// Origin says who makes a change, and by what means.
type Origin struct {
	// Author is the token, the user or the subject of a certificate, as the server knows them; "" if nobody had to say.
	Author string
	// Source is the means: command, file, console, or "" for any other client of the admin API.
	Source string
	// Reverts is the transaction that the change undoes, or 0.
	Reverts uint64
	// Canary is what the change does to a canary, if anything.
	Canary CanaryEvent
}

type originKey struct{}

// WithOrigin has the changes that are made with the context come from o.
func WithOrigin(ctx context.Context, o Origin) context.Context {
	return context.WithValue(ctx, originKey{}, o)
}

// OriginOf is what [WithOrigin] said.
func OriginOf(ctx context.Context) Origin {
	o, _ := ctx.Value(originKey{}).(Origin)
	return o
}

// Keeps tells whether the history keeps a command with some operations: one that changes resources which people
// make. What the store has for itself is none of them; documents are only if they come from a person, as far as
// [Origin.Source] tells, and not from a module or another program.
func (o Origin) Keeps(ops []Op) bool {
	if o.Canary.ID != "" {
		return true
	}
	for _, op := range ops {
		if op.Only || Internal(op.Key.Kind) {
			continue
		}
		if op.Key.Kind != "document" || o.Source != "" {
			return true
		}
	}
	return false
}

// maxOrigin is how many bytes of a name are kept.
const maxOrigin = 256

func (o *Origin) encode() []byte {
	b := appendVarint(appendString(appendString(nil, 1, clipped(o.Author)), 2, clipped(o.Source)), 3, o.Reverts)
	if o.Canary.ID != "" {
		b = appendString(b, 8, o.Canary.encode())
	}
	return b
}

func clipped(name string) string { return strings.ToValidUTF8(name[:min(len(name), maxOrigin)], "") }

func decodeOrigin(msg []byte) (*Origin, error) {
	o := &Origin{}
	return o, eachField(msg, func(f field) (err error) {
		switch f.number {
		case 1:
			o.Author, err = f.string()
		case 2:
			o.Source, err = f.string()
		case 3:
			o.Reverts, err = f.varint()
		case 8:
			err = o.Canary.decode(f.data)
		default:
			return unknownField("the author of a change", f)
		}
		return err
	})
}
