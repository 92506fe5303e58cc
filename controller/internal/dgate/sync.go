package dgate

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
	"github.com/dgate-io/caddy-dgate/controller/internal/translate"
)

// Syncer translates Kubernetes objects into DGate's resources, and sends the difference to DGate. The resources of each
// Gateway form a project, which has a namespace of its own. A Syncer is not safe for concurrent use.
type Syncer struct {
	client    *Client
	instances *Instances
	projects  map[string]*project         // by namespace
	rejected  map[translate.Digest]string // DGate's reasons, by [translate.Resource.RejectionKey]
	// readIndex is DGate's transaction index at the last read. It is empty before the first read, and if a failure has
	// left the stored state uncertain.
	readIndex string
	// polledIndex is the index up to which [Syncer.BackupWasRestored] has found no restore in the history.
	polledIndex string
}

// Outcome is the result of [Syncer.Sync].
type Outcome struct {
	translate.Result
	// Pending has the Gateways whose resources some ready node may not serve yet.
	Pending  map[object.Ref]Pending
	Warnings []Warning
	// Err is set if Sync should be called again.
	Err error
}

// Pending describes a Gateway that is not up to date.
type Pending struct {
	Err error
	// Committed is set if the cluster has committed the resources, and only some nodes lack them.
	Committed bool
	// ChangedObjects are those whose resources are known to differ.
	ChangedObjects map[object.Ref]bool
}

// Warning is one of DGate's findings about a change that it has accepted.
type Warning struct {
	Object  object.Ref
	Message string
}

// NewSyncer returns a syncer that knows nothing about the stored state yet.
func NewSyncer(client *Client, instances *Instances) *Syncer {
	return &Syncer{
		client: client, instances: instances,
		projects: map[string]*project{}, rejected: map[translate.Digest]string{},
	}
}

// Sync makes DGate serve the Kubernetes objects in the input. An audit, which is a periodic full check, also undoes
// what other clients have changed in DGate. It sends rejected resources again too, because the reason for a rejection
// may have been outside the objects.
func (s *Syncer) Sync(ctx context.Context, in translate.Input, isAudit bool) Outcome {
	var readErr error
	if isAudit || s.readIndex == "" {
		readErr = s.readStoredState(ctx)
		if readErr == nil && isAudit {
			clear(s.rejected)
		}
	}

	in.Rejected = s.rejected
	in.Now = time.Now()
	in.LastValidMiddleware = map[string][]byte{}
	in.StoredCertificates = map[string]map[string]translate.StoredCertificate{}
	for namespace, p := range s.projects {
		in.StoredCertificates[namespace] = p.storedCertificates()

		// The last valid version of each Gateway's Middleware objects is stored in DGate, as the payload of a module,
		// so that it survives a restart of the controller.
		if record := p.storedResources[lastValidModuleKey()]; record != nil {
			in.LastValidMiddleware[namespace] = record.payload
		}
	}

	out, failures := s.translateAndStore(ctx, in, readErr)
	s.confirmAndCleanUp(ctx, &out, failures)
	if out.Err == nil && isAudit {
		out.Err = s.instances.collectGarbage(ctx)
	}
	return out
}

// translateAndStore translates the input and stores the resources of each Gateway. It repeats that for as long as DGate
// rejects further resources. If readErr is set, the stored state is unknown, and nothing is written. failures has the
// error of each Gateway by its namespace, or nil if its resources are stored.
func (s *Syncer) translateAndStore(
	ctx context.Context, in translate.Input, readErr error,
) (out Outcome, failures map[string]error) {
	failures = map[string]error{}
	for {
		knownRejections := len(s.rejected)
		out.Result = translate.Translate(in)
		out.Err = readErr
		if out.Err == nil {
			out.Err = s.prepare(ctx, out.Gateways)
		}

		for _, g := range out.Gateways {
			if out.Err != nil {
				failures[g.Namespace] = out.Err
				s.markUnconfirmed(g)
				continue
			}
			failures[g.Namespace] = s.apply(ctx, g)
		}

		if len(s.rejected) <= knownRejections {
			return out, failures
		}
	}
}

// markUnconfirmed marks the objects of a Gateway whose resources differ from the stored ones, and stores nothing.
func (s *Syncer) markUnconfirmed(g *translate.Gateway) {
	if p := s.projects[g.Namespace]; p != nil && len(p.storedResources) > 0 {
		p.markAndDiff(g.Resources)
	}
}

// prepare does what must happen before the resources of the Gateways are stored: it removes deleted Gateways, creates
// namespaces, and writes the lists of backend instances that their routes need.
func (s *Syncer) prepare(ctx context.Context, gateways []*translate.Gateway) error {
	// Remove deleted Gateways first, because a new Gateway may get their ports.
	for name, p := range s.projects {
		if slices.ContainsFunc(gateways, func(g *translate.Gateway) bool { return g.Namespace == name }) {
			continue
		}
		if err := s.removeGateway(ctx, p); err != nil {
			s.readIndex = "" // the stored state is uncertain now
			return err
		}
	}

	// A list of instances can be stored only in a namespace that exists.
	for _, g := range gateways {
		if p := s.project(g.Namespace); len(p.storedResources) == 0 {
			if err := p.commit(ctx, []operation{p.putOperation(translate.EmptyNamespace(g.Namespace))}); err != nil {
				return err
			}
		}
	}
	return s.instances.writeNeededAddressLists(ctx, gateways)
}

// removeGateway deletes the resources of a deleted Gateway. Its namespace stays while it has consumers or other data.
func (s *Syncer) removeGateway(ctx context.Context, p *project) error {
	if len(p.storedResources) == 0 {
		delete(s.projects, p.namespace)
		return nil
	}

	// First reduce the project to an empty namespace, which deletes its routes and domains. Then delete the rest.
	namespace := translate.EmptyNamespace(p.namespace)
	if _, err := p.apply(ctx, []*translate.Resource{namespace}); err != nil {
		return err
	}

	p.storedResources[namespace.Key].wanted = false
	p.warnings = nil
	return p.collectGarbage(ctx)
}

// apply stores the resources of a Gateway, or adds to s.rejected, which makes Sync translate again.
func (s *Syncer) apply(ctx context.Context, g *translate.Gateway) error {
	reasons, err := s.project(g.Namespace).apply(ctx, g.Resources)
	maps.Copy(s.rejected, reasons)
	if err != nil && len(reasons) == 0 {
		s.readIndex = "" // the stored state is uncertain now
	}
	return err
}

// confirmAndCleanUp waits until the nodes serve the changes, and then deletes the resources that are no longer needed.
// It fills in out.Pending and out.Warnings, and sets out.Err to the first error. failures has the errors of storing the
// resources, by namespace.
func (s *Syncer) confirmAndCleanUp(ctx context.Context, out *Outcome, failures map[string]error) {
	out.Pending = map[object.Ref]Pending{}
	var confirmErr error
	for _, g := range out.Gateways {
		p := s.project(g.Namespace)
		err := failures[g.Namespace]
		committed := err == nil
		if committed && p.unconfirmedIndex != "" {
			if confirmErr == nil { // one wait for a lagging node is enough
				confirmErr = s.client.awaitAllNodes(ctx, p.unconfirmedIndex)
			}
			err = confirmErr
		}

		if err == nil {
			err = s.cleanUp(ctx, p)
		} else {
			out.Pending[g.Ref] = Pending{
				Err:            err,
				Committed:      committed,
				ChangedObjects: maps.Clone(p.unconfirmedObjects),
			}
		}

		out.Err = cmp.Or(out.Err, err)
		out.Warnings = append(out.Warnings, p.warnings...)
		p.warnings = nil
	}
}

// cleanUp records that all nodes serve the changes of p, and deletes the resources that p no longer needs.
func (s *Syncer) cleanUp(ctx context.Context, p *project) error {
	p.unconfirmedIndex = ""
	p.unconfirmedObjects = map[object.Ref]bool{}
	if err := p.collectGarbage(ctx); err != nil {
		s.readIndex = "" // the stored state is uncertain now
		return err
	}
	return nil
}

// project returns the project of a namespace, and creates it on first use.
func (s *Syncer) project(namespace string) *project {
	if s.projects[namespace] == nil {
		s.projects[namespace] = &project{
			client: s.client, namespace: namespace,
			storedResources: map[translate.Key]*member{}, unconfirmedObjects: map[object.Ref]bool{},
		}
	}
	return s.projects[namespace]
}

// readStoredState fetches what DGate has stored, unless nothing has been written since the last read.
func (s *Syncer) readStoredState(ctx context.Context) error {
	var namespaces []storedResource
	response, err := s.client.call(ctx, http.MethodGet, "api/v1/namespace?consistency=strong", nil, &namespaces)
	if err != nil || response.index == s.readIndex {
		return err
	}

	s.readIndex = "" // until everything has been read
	maps.DeleteFunc(s.projects, func(name string, _ *project) bool {
		return !slices.ContainsFunc(namespaces, func(n storedResource) bool { return n.Name == name })
	})

	for _, namespace := range namespaces {
		if strings.HasPrefix(namespace.Name, translate.NamespacePrefix) {
			if err := s.project(namespace.Name).readMembers(ctx, namespace); err != nil {
				return err
			}
		}
	}

	if err := s.instances.markOutdatedLists(ctx); err != nil {
		return err
	}
	s.readIndex = response.index
	return nil
}
