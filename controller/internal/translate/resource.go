package translate

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/url"
	"regexp"
	"slices"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

// NamespacePrefix begins the name of each Gateway's DGate namespace, so that nobody can reach another DGate namespace
// by choosing the name of a Gateway.
const NamespacePrefix = "k8s."

// maxNameLength is DGate's limit for names and tags.
const maxNameLength = 128

// Project returns the project that owns the controller's resources in a DGate namespace.
func Project(namespace string) string { return namespace + "/kubernetes" }

// Key identifies a resource within its namespace.
type Key struct{ Kind, Name string }

// Resource is a DGate resource.
type Resource struct {
	Key
	// Body is what the admin API takes. It can contain secrets.
	Body json.RawMessage
	// Digest is the hash of Body.
	Digest Digest
	// RejectionKey is the key under which to report a rejection in [Input.Rejected]. All routes that come from one
	// match of a rule share a key.
	RejectionKey Digest
	Source       object.Ref
	// IsStub marks a route or namespace that only responds with 404 or 500. DGate mistakes its step for a possible
	// guard, and warns whenever a real route replaces it.
	IsStub bool

	backend Backend // of a service
}

// Digest is a SHA-256 hash.
type Digest [sha256.Size]byte

// digestOf hashes a list of strings. A zero byte ends each, so that their boundaries count.
func digestOf(parts ...string) Digest {
	data := make([]byte, 0, 512)
	for _, part := range parts {
		data = append(append(data, part...), 0)
	}
	return sha256.Sum256(data)
}

func (d Digest) shortHex() string { return hex.EncodeToString(d[:4]) }

// longHex is for names for which an attacker must not be able to find a collision.
func (d Digest) longHex() string { return hex.EncodeToString(d[:16]) }

// ShortenName returns a name of at most limit bytes. Different names stay different.
func ShortenName(name string, limit int) string {
	if len(name) <= limit {
		return name
	}
	digest := digestOf(name)
	suffix := "-" + hex.EncodeToString(digest[:8])
	return name[:limit-len(suffix)] + suffix
}

// fields is a JSON object, such as a step.
type fields = map[string]any

func encode(value any) []byte {
	data, err := json.Marshal(value)
	if err != nil {
		panic(fmt.Errorf("encode %T: %w", value, err)) // the values are plain data
	}
	return data
}

// newResource builds a resource from its name and a JSON object with its other fields.
func newResource(namespace string, key Key, source object.Ref, otherFields []byte, tags ...string) *Resource {
	key.Name = ShortenName(key.Name, maxNameLength)
	if key.Kind == "namespace" {
		namespace = ""
	}
	if source.Kind != "" {
		tags = append([]string{ShortenName("kubernetes:"+source.Kind+"/"+source.Key(), maxNameLength)}, tags...)
	}

	body := joinObjects(encode(struct {
		Name      string   `json:"name"`
		Namespace string   `json:"namespace,omitempty"`
		Tags      []string `json:"tags,omitempty"`
	}{key.Name, namespace, tags}), otherFields)
	digest := sha256.Sum256(body)
	return &Resource{Key: key, Body: body, Digest: digest, RejectionKey: digest, Source: source}
}

// joinObjects returns a JSON object with the members of a and b. a must have members, and its memory is reused.
func joinObjects(a, b []byte) []byte {
	if len(b) == len("{}") {
		return a
	}
	return append(append(a[:len(a)-1], ','), b[1:]...)
}

// EmptyNamespace returns the DGate namespace of a Gateway that has no other resources yet, or none any more.
func EmptyNamespace(namespace string) *Resource {
	return newResource("", Key{"namespace", namespace}, object.Ref{}, []byte("{}"))
}

// buildResource builds a resource in the Gateway's namespace, without adding it.
func (g *gateway) buildResource(kind, name string, source object.Ref, body any, tags ...string) *Resource {
	return newResource(g.Namespace, Key{kind, name}, source, encode(body), tags...)
}

// earlierRejection returns DGate's reason for rejecting one of the resources, or nil.
func (t *translation) earlierRejection(resources ...*Resource) *problem {
	for _, r := range resources {
		if reason, ok := t.Rejected[r.RejectionKey]; ok {
			return unsupportedf("DGate rejects %s: %s", r.Source, rewordForManifests(reason))
		}
	}
	return nil
}

var missingImport = regexp.MustCompile(`(module "[^"]*" not found)[:;].*imports.*`)

// rewordForManifests replaces DGate's advice about the field imports, which manifests lack.
func rewordForManifests(reason string) string {
	return missingImport.ReplaceAllString(reason, "$1: bundle the module and its imports into one file")
}

// addResources appends the resources that the Gateway does not have yet.
func (g *gateway) addResources(resources ...*Resource) {
	for _, r := range resources {
		if g.added[r.Key] {
			continue
		}

		g.added[r.Key] = true
		g.Resources = append(g.Resources, r)
		if r.backend.instanceList != "" {
			g.Backends[r.backend.instanceList] = r.backend
		}
	}
}

// errorStep returns a step that ends a request with one of the gateway's own errors, which gRPC clients understand too.
func errorStep(status int) fields { return fields{"caddy": fmt.Sprint("error ", status)} }

// problemTags returns tags that say why a resource responds with 500. The console shows tags, and clients do not see
// them. Tags are short and have no spaces, so the message is encoded as in a query, and divided among several.
func problemTags(p *problem) (tags []string) {
	if p == nil {
		return nil
	}
	message := []byte(url.QueryEscape(fmt.Sprintf("%.500s", p.message)))
	for part := range slices.Chunk(message, maxNameLength-len("invalid-00:")) {
		tags = append(tags, fmt.Sprintf("invalid-%d:%s", len(tags), part))
	}
	return tags
}
