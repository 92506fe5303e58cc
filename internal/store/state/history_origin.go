package state

import (
	"context"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
)

// Origin identifies the author of a change and the client used.
type Origin struct {
	// Author is the token, user or certificate subject that the server authenticated, or "" if there was none.
	Author string
	// Person is a readable name for an Author that is the subject of a login.
	Person string
	// Source is the kind of client: command, file, import, console, or "" for any other client of the admin API.
	Source string
	// Reverts is the [Transaction.Index] of the earlier change that this change undoes, or 0.
	Reverts uint64
	// Rollback is set if the change restores an earlier version of a resource.
	Rollback bool
	// Canary is set if the change starts, adjusts, promotes or aborts a canary.
	Canary CanaryEvent
	// Deployment is set if the change comes from resource files although Source is not "file", as when a CLI command
	// promotes a rehearsal of those files.
	Deployment bool
}

// IsFromResourceFiles reports whether the change comes from resource files. Any other change is a manual one.
func (o Origin) IsFromResourceFiles() bool { return o.Source == "file" || o.Deployment }

// IsFromAnyFile is like [Origin.IsFromResourceFiles], but includes imports without a project, which are no deployments.
func (o Origin) IsFromAnyFile() bool { return o.IsFromResourceFiles() || o.Source == "import" }

// AsDeployment returns a context whose changes count as coming from resource files.
func AsDeployment(ctx context.Context) context.Context {
	o := OriginOf(ctx)
	o.Deployment = true
	return WithOrigin(ctx, o)
}

type originKey struct{}

// WithOrigin returns a context whose changes are attributed to o.
func WithOrigin(ctx context.Context, o Origin) context.Context {
	return context.WithValue(ctx, originKey{}, o)
}

// OriginOf returns the origin set by [WithOrigin].
func OriginOf(ctx context.Context) Origin {
	o, _ := ctx.Value(originKey{}).(Origin)
	return o
}

// KeepsInHistory reports whether the history should record a command with origin o and these operations. Canary events
// and changes to user-facing resources are recorded, and changes to [IsInternalKind] kinds are not. A command that
// changes only documents is recorded only if o.Source is set, which excludes writes by modules and other programs.
func (o Origin) KeepsInHistory(ops []Op) bool {
	if o.Canary.ID != "" {
		return true
	}
	for _, op := range ops {
		if op.OnlyPrecondition || IsInternalKind(op.Key.Kind) {
			continue
		}
		if op.Key.Kind != "document" || o.Source != "" {
			return true
		}
	}
	return false
}

// maxOrigin is the length in bytes at which an author, a source or a canary detail is truncated.
const maxOrigin = 256

func (o *Origin) encode() []byte {
	b := appendString(nil, 1, truncateOrigin(o.Author))
	b = appendString(b, 2, truncateOrigin(o.Source))
	b = appendVarint(b, 3, o.Reverts)
	if o.Canary.ID != "" {
		b = appendString(b, 8, o.Canary.encode())
	}
	if o.Rollback {
		b = appendVarint(b, 9, 1)
	}
	if o.Deployment {
		b = appendVarint(b, 10, 1)
	}
	if o.Person != "" {
		b = appendString(b, 11, truncateOrigin(o.Person))
	}
	return b
}

// truncateOrigin cuts name to maxOrigin bytes, and drops invalid UTF-8, such as a character that was cut in two.
func truncateOrigin(name string) string {
	return text.Prefix(name, maxOrigin)
}

// decodeOrigin is the inverse of [Origin.encode], whose field numbers it uses. It returns a non-nil Origin even after
// an error.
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
		case 9:
			o.Rollback = f.value != 0
		case 10:
			o.Deployment = f.value != 0
		case 11:
			o.Person, err = f.string()
		default:
			return unknownFieldError("the author of a change", f)
		}
		return err
	})
}
