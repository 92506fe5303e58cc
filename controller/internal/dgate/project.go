package dgate

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
	"github.com/dgate-io/caddy-dgate/controller/internal/translate"
)

// Limits of one transaction, with some room below those of the admin API.
const (
	maxOperations = 9000
	maxBytes      = 16 << 20
)

// kinds has each kind before those that it can refer to, which is the order in which to delete.
var kinds = []string{"route", "domain", "service", "module", "secret", "namespace"}

// project is what the controller has stored in the namespace of one Gateway. Those resources are its members.
type project struct {
	client          *Client
	namespace       string
	storedResources map[translate.Key]*member
	// unconfirmedObjects has the objects whose changes not every node is known to serve.
	unconfirmedObjects map[object.Ref]bool
	// unconfirmedIndex is the index of the last write, until every node has confirmed it. It is "" afterwards.
	unconfirmedIndex string
	warnings         []Warning
}

// member is what the controller knows about a stored resource of a project.
type member struct {
	version uint64
	// digest is zero unless the controller has written this version itself.
	digest translate.Digest
	source object.Ref // the Kubernetes object that it was translated from
	isStub bool       // it stands in for a real route, and only responds with 404 or 500
	wanted bool       // whether the latest translation has it
	// payload is set only for [translate.LastValidModule], the module that records a Gateway's last valid Middleware.
	payload []byte
	// certificate is that of a domain.
	certificate translate.StoredCertificate
	// inUse is set if something outside the project prevents its deletion.
	inUse bool
}

// operation is a put or a delete in a request to the apply endpoint.
type operation struct {
	Kind    string            `json:"kind"`
	Put     json.RawMessage   `json:"put,omitempty"`
	Delete  map[string]string `json:"delete,omitempty"`
	Project string            `json:"project,omitempty"`
	Adopt   bool              `json:"adopt,omitempty"`

	key      translate.Key
	resource *translate.Resource // nil for a deletion
}

func (p *project) putOperation(r *translate.Resource) operation {
	return operation{
		Kind:     r.Kind,
		Put:      r.Body,
		Project:  translate.Project(p.namespace),
		Adopt:    true,
		key:      r.Key,
		resource: r,
	}
}

func (p *project) deleteOperation(key translate.Key) operation {
	target := map[string]string{"name": key.Name}
	if key.Kind != "namespace" {
		target["namespace"] = p.namespace
	}
	return operation{Kind: key.Kind, Delete: target, key: key}
}

// storedResource has the fields of a listed resource that show whether it has changed, and those that a translation
// reads.
type storedResource struct {
	Name, Project string
	Version       uint64
	Payload       []byte
	translate.StoredCertificate
}

func lastValidModuleKey() translate.Key {
	return translate.Key{Kind: "module", Name: translate.LastValidModule}
}

// readMembers replaces p.storedResources with the project's resources as DGate has stored them, so that the next apply
// undoes changes that others have made. namespace is the project's stored namespace, which the caller has already read.
func (p *project) readMembers(ctx context.Context, namespace storedResource) error {
	members := map[translate.Key]*member{}
	for _, kind := range kinds {
		list := []storedResource{namespace}
		if kind != "namespace" {
			var err error
			if list, err = p.listStored(ctx, kind); err != nil {
				return err
			}
		}

		for _, stored := range list {
			if stored.Project == translate.Project(p.namespace) {
				key := translate.Key{Kind: kind, Name: stored.Name}
				members[key] = p.refreshedMember(key, stored)
			}
		}
	}
	p.storedResources = members
	return nil
}

// listStored returns the resources of one kind in the project's namespace, including those that are not members.
func (p *project) listStored(ctx context.Context, kind string) ([]storedResource, error) {
	var list []storedResource
	path := "api/v1/" + kind + "?consistency=strong&namespace=" + p.namespace
	_, err := p.client.call(ctx, http.MethodGet, path, nil, &list)
	return list, err
}

// refreshedMember returns the member for a listed resource. If its version has not changed, the member keeps what the
// controller already knows about it.
func (p *project) refreshedMember(key translate.Key, stored storedResource) *member {
	m := &member{version: stored.Version}
	if known := p.storedResources[key]; known != nil && known.version == stored.Version {
		m.digest = known.digest
		m.source = known.source
		m.isStub = known.isStub
	}
	if key == lastValidModuleKey() {
		m.payload = stored.Payload
	}
	if key.Kind == "domain" {
		m.certificate = stored.StoredCertificate
	}
	return m
}

// storedCertificates returns the certificates of the project's domains, by the names of the domains.
func (p *project) storedCertificates() map[string]translate.StoredCertificate {
	certificates := map[string]translate.StoredCertificate{}
	for key, m := range p.storedResources {
		if m.certificate.Cert != "" {
			certificates[key.Name] = m.certificate
		}
	}
	return certificates
}

// markAndDiff returns the operations that make the nodes serve the resources. It also marks the wanted members, and the
// objects whose changes are unconfirmed. It deletes only routes and domains, which decide where requests go, and leaves
// other unused members to [project.collectGarbage].
func (p *project) markAndDiff(resources []*translate.Resource) (ops []operation) {
	for _, m := range p.storedResources {
		m.wanted = false
	}

	for _, r := range resources {
		m := p.storedResources[r.Key]
		if m != nil {
			m.wanted = true
			if m.digest == r.Digest {
				continue
			}
		}
		ops = append(ops, p.putOperation(r))
		// A zero digest means that the stored content is unknown, as after a restart. Most such resources turn out to
		// be unchanged, so their Kubernetes objects stay confirmed, and keep the status condition Programmed.
		if m == nil || m.digest != (translate.Digest{}) {
			p.unconfirmedObjects[r.Source] = true
		}
	}

	for key, m := range p.storedResources {
		if !m.wanted && (key.Kind == "route" || key.Kind == "domain") {
			ops = append(ops, p.deleteOperation(key))
			p.unconfirmedObjects[m.source] = true
		}
	}
	return ops
}

// apply stores the resources. If DGate rejects some, it also returns the reasons, by [translate.Resource.RejectionKey].
func (p *project) apply(ctx context.Context, resources []*translate.Resource) (map[translate.Digest]string, error) {
	for _, batch := range splitTransactions(p.markAndDiff(resources)) {
		if err := p.commit(ctx, batch); err != nil {
			return p.findRejectedResources(ctx, batch, err), err
		}
	}
	return nil, nil
}

// splitTransactions divides ops into batches that each fit into one transaction. It fills the last batch first, which
// keeps the deletions together with the routes that replace them.
func splitTransactions(ops []operation) (batches [][]operation) {
	for len(ops) > 0 {
		start := len(ops)
		size := 0
		for start > 0 && len(ops)-start < maxOperations && size < maxBytes {
			start--
			size += len(ops[start].Put)
		}
		batches = slices.Insert(batches, 0, ops[start:])
		ops = ops[:start]
	}
	return batches
}

// commit applies operations in one transaction. It records the new members, and DGate's warnings about them.
func (p *project) commit(ctx context.Context, ops []operation) error {
	var applied struct {
		Results []struct {
			Action  string
			Version uint64
		}
	}

	response, err := p.client.call(ctx, http.MethodPost, "api/v1/apply", map[string]any{"operations": ops}, &applied)
	if err != nil {
		return err
	}

	p.unconfirmedIndex = response.index
	findings := p.dropStubFindings(response.Findings) // needs the members from before the transaction

	// There is one result for each operation, in the same order.
	for i, result := range applied.Results {
		written := ops[i].resource
		if written == nil {
			delete(p.storedResources, ops[i].key)
			continue
		}
		p.storedResources[written.Key] = writtenMember(written, result.Version)
		if result.Action != "unchanged" {
			p.unconfirmedObjects[written.Source] = true
		}
	}

	p.addWarnings(findings)
	return nil
}

// writtenMember returns the member for a resource that the controller has just stored.
func writtenMember(r *translate.Resource, version uint64) *member {
	m := &member{version: version, digest: r.Digest, source: r.Source, isStub: r.IsStub, wanted: true}
	if r.Key != lastValidModuleKey() && r.Kind != "domain" {
		return m
	}

	var written storedResource
	_ = json.Unmarshal(r.Body, &written) // the translation has encoded it
	m.payload = written.Payload
	m.certificate = written.StoredCertificate
	return m
}

// dropStubFindings removes, in place, the warnings that come from replacing a stub. A stub has a step that responds
// with 404 or 500, which DGate takes for a guard.
func (p *project) dropStubFindings(findings []finding) []finding {
	isStub := func(key translate.Key) bool {
		m := p.storedResources[key]
		return m != nil && m.isStub
	}
	namespace := translate.Key{Kind: "namespace", Name: p.namespace}
	return slices.DeleteFunc(findings, func(f finding) bool {
		return f.Rule == "guard-removed" && (isStub(namespace) || isStub(f.Resource))
	})
}

// addWarnings passes each finding on to the Kubernetes object that its resource was translated from, if there is one.
func (p *project) addWarnings(findings []finding) {
	for _, f := range findings {
		if f.Rule == "placeholder-as-text" {
			continue // header values are literal in the Gateway API, and manifests have no caddy step to use instead
		}

		if m := p.storedResources[f.Resource]; m != nil && m.source.Kind != "" && !m.isStub {
			message := f.Message + " [" + f.Rule + "]"
			p.warnings = append(p.warnings, Warning{Object: m.source, Message: message})
		}
	}
}

// collectGarbage deletes the members that are no longer wanted. This is separate from apply, because a resource that
// someone has added by hand can still refer to one, as a consumer does to its namespace, and that must not block other
// changes.
func (p *project) collectGarbage(ctx context.Context) error {
	var ops []operation
	for key, m := range p.storedResources {
		if !m.wanted && !m.inUse {
			ops = append(ops, p.deleteOperation(key))
		}
	}

	if ops == nil {
		return nil
	}

	defer func() { p.unconfirmedIndex = "" }() // no status depends on these deletions

	err := p.commit(ctx, ops)
	if asRejection(err) != nil { // a member is still in use
		return p.deleteOneByOne(ctx, ops)
	}
	return err
}

// deleteOneByOne commits each deletion separately, and marks the members that DGate refuses to delete as in use.
func (p *project) deleteOneByOne(ctx context.Context, ops []operation) error {
	slices.SortFunc(ops, func(a, b operation) int { return slices.Index(kinds, a.Kind) - slices.Index(kinds, b.Kind) })
	for _, op := range ops {
		err := p.commit(ctx, []operation{op})
		if asRejection(err) != nil {
			p.storedResources[op.key].inUse = true
		} else if err != nil {
			return err
		}
	}
	return nil
}
