// Package original reads the resources of a running original DGate (Go, v0.11) over its admin API.
//
// It lists the server's resources namespace by namespace, works around the bugs in its responses, and reports what the
// server does not reveal. It changes nothing there, and validates nothing: resources that this DGate does not accept
// fail when they are stored.
package original

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Server is an original DGate.
type Server struct {
	// Client has its address; see [adminclient.Options.IsOriginalDGate].
	Client *adminclient.Client
	// Header is sent with each request, such as a key.
	Header http.Header
}

// Found is the result of reading a server.
type Found struct {
	// Objects are its resources, in dependency order. They are not validated.
	Objects []resource.Object
	// Unread are resources, and parts of them, that could not be read.
	Unread []Unread
}

// Unread is something that could not be read.
type Unread struct {
	// Key is the resource that is affected.
	Key resource.Key
	// Why explains what is missing, and why or what to do.
	Why string
}

// Read reads all resources of a namespace, or of all namespaces for "". What the server refuses to show is listed in
// [Found.Unread]. An error means that the server cannot be read at all.
func (s Server) Read(ctx context.Context, namespace string) (*Found, error) {
	namespaces, err := s.list(ctx, resource.MustKind("namespace"), nil)
	if err != nil {
		return nil, fmt.Errorf("namespaces: %w", err)
	}

	r := &reader{server: s, found: new(Found)}
	namespaceFound := false
	for _, raw := range namespaces {
		obj := r.decodeOrRecordUnread(resource.MustKind("namespace"), raw, "") // "": a namespace is not inside one
		if obj == nil || (namespace != "" && obj.Key().Name != namespace) {
			continue
		}

		namespaceFound = true
		r.found.Objects = append(r.found.Objects, obj)
		if err := r.readNamespace(ctx, obj.Key().Name); err != nil {
			return nil, err
		}
	}
	if namespace != "" && !namespaceFound {
		return nil, fmt.Errorf("the server has no namespace %s", namespace)
	}

	slices.SortStableFunc(r.found.Objects, func(a, b resource.Object) int {
		return dependencyPosition(a) - dependencyPosition(b)
	})
	return r.found, nil
}

// dependencyPosition returns the position of an object's kind in dependency order.
func dependencyPosition(obj resource.Object) int {
	return slices.Index(resource.AllKinds, resource.MustKind(obj.Key().Kind))
}

// reader collects the result of [Server.Read].
type reader struct {
	server Server
	found  *Found
}

func (r *reader) addUnread(key resource.Key, format string, args ...any) {
	r.found.Unread = append(r.found.Unread, Unread{Key: key, Why: fmt.Sprintf(format, args...)})
}

// readNamespace reads the resources in a namespace, and the documents of its collections.
func (r *reader) readNamespace(ctx context.Context, namespace string) error {
	for _, kind := range resource.AllKinds {
		if kind.Scope != resource.InNamespace {
			continue
		}

		list, err := r.server.list(ctx, kind, url.Values{"namespace": {namespace}})
		// A kind that the server refuses to list is recorded and skipped.
		if err := r.recordRefusal(resource.Key{Kind: "namespace", Name: namespace}, kind.Plural, err); err != nil {
			return err
		}

		for _, raw := range list {
			obj := r.decodeOrRecordUnread(kind, raw, namespace)
			if obj == nil {
				continue
			}
			if err := r.addListed(ctx, obj); err != nil {
				return err
			}
		}
	}
	return nil
}

// addListed repairs a resource of a listing, and adds it to the result if it is usable. For a collection, it also reads
// the documents.
func (r *reader) addListed(ctx context.Context, obj resource.Object) error {
	keep, err := r.repairListedFields(ctx, obj)
	if err != nil {
		return err
	}
	if keep {
		r.found.Objects = append(r.found.Objects, obj)
	}

	if _, isCollection := obj.(*resource.Collection); isCollection {
		return r.readDocuments(ctx, obj.Key())
	}
	return nil
}

// decodeOrRecordUnread decodes a resource of a listing. If that fails, it records the resource as unread and returns
// nil.
func (r *reader) decodeOrRecordUnread(kind *resource.Kind, raw json.RawMessage, namespace string) resource.Object {
	obj, err := resource.Decode(kind, raw, resource.Lenient)
	if err != nil {
		var name struct{ Name, ID string }
		_ = json.Unmarshal(raw, &name) // the name is optional in the report
		// A document has an ID instead of a name, so one of the two is empty.
		r.addUnread(resource.Key{Kind: kind.Name, Namespace: namespace, Name: name.Name + name.ID}, "%v", err)
		return nil
	}

	if key := obj.Key(); kind.Scope != resource.Global {
		key.Namespace = namespace
		obj.SetKey(key)
	}
	return obj
}

// repairListedFields corrects the fields that the server lists wrongly. keep is false for a resource that cannot be
// used.
func (r *reader) repairListedFields(ctx context.Context, obj resource.Object) (keep bool, err error) {
	switch o := obj.(type) {
	case *resource.Route:
		if o.PreserveHost == resource.ToggleOff { // the server lists false for a route that has made no choice
			o.PreserveHost = resource.ToggleUnset
		}
		// The original ran the alphabetically first module as the entry, whatever the order of the list.
		slices.Sort(o.Modules)
	case *resource.Secret:
		r.addUnread(o.Key(), "the server does not show its value; set it by hand")
		return false, nil
	case *resource.Collection:
		o.Type = cmp.Or(o.Type, resource.TypeDocument) // listings always have an empty type
	case *resource.Domain:
		err = r.readPriority(ctx, o)
	}
	return true, err
}

// readPriority fetches the priority of a domain, because listings always have 0.
func (r *reader) readPriority(ctx context.Context, d *resource.Domain) error {
	var body struct {
		Data struct{ Priority *int }
	}
	err := r.server.get(ctx, []string{"domain", d.Name}, url.Values{"namespace": {d.Namespace}}, &body)
	if _, refused := errors.AsType[*adminclient.Error](err); err != nil && !refused {
		return err
	}

	if err != nil || body.Data.Priority == nil {
		r.addUnread(d.Key(), "the server does not show its priority; assuming 0")
		return nil
	}

	d.Priority = *body.Data.Priority
	return nil
}

// recordRefusal records an error response as unread, and returns nil for it. It returns any other error, which ends the
// read. what names the things that were requested.
func (r *reader) recordRefusal(key resource.Key, what string, err error) error {
	if e, ok := errors.AsType[*adminclient.Error](err); ok {
		r.addUnread(key, "its %s cannot be read: %v", what, e)
		return nil
	}
	return err
}

func (s Server) list(ctx context.Context, kind *resource.Kind, query url.Values) ([]json.RawMessage, error) {
	var body struct{ Data []json.RawMessage }
	err := s.get(ctx, []string{kind.Name}, query, &body)
	return body.Data, err
}

// get decodes the response to a GET request for a path below /api/v1.
func (s Server) get(ctx context.Context, path []string, query url.Values, into any) error {
	response, err := s.Client.Do(ctx, adminclient.Call{
		Method: http.MethodGet, Path: append([]string{"api", "v1"}, path...), Query: query, Header: s.Header,
	})
	if err != nil {
		return err
	}
	if err := json.Unmarshal(response.Body, into); err != nil {
		return fmt.Errorf("the server that responded for %s is not an original DGate: %w", path[0], err)
	}
	return nil
}

// pageSize is how many documents are asked for at once.
const pageSize = 500

// readDocuments reads the documents of a collection. It first assumes a server that swaps limit and offset, as the
// released ones do. If that finds no documents, it tries normal paging.
func (r *reader) readDocuments(ctx context.Context, collection resource.Key) error {
	kind := resource.MustKind("document")
	list, err := r.server.listDocuments(ctx, collection, swappedPaging)
	if err == nil && len(list) == 0 {
		list, err = r.server.listDocuments(ctx, collection, normalPaging)
	}

	for _, raw := range list {
		if obj := r.decodeOrRecordUnread(kind, raw, collection.Namespace); obj != nil {
			r.found.Objects = append(r.found.Objects, obj)
		}
	}
	return r.recordRefusal(collection, "documents", err)
}

// paging returns the query parameters that request pageSize documents after the first skip.
type paging func(skip int) (limit, offset int)

// swappedPaging is for the released servers, which confuse limit and offset, and return one document less than
// requested.
func swappedPaging(skip int) (limit, offset int) { return skip, pageSize + 1 }

// normalPaging is for servers in which that bug is fixed.
func normalPaging(skip int) (limit, offset int) { return pageSize, skip }

// listDocuments fetches all pages of a collection. On an error, it also returns the documents that it has read.
func (s Server) listDocuments(
	ctx context.Context, collection resource.Key, page paging,
) (all []json.RawMessage, err error) {
	for {
		limit, offset := page(len(all))
		query := url.Values{
			"namespace":  {collection.Namespace},
			"collection": {collection.Name},
			"limit":      {strconv.Itoa(limit)},
			"offset":     {strconv.Itoa(offset)},
		}
		var body struct{ Documents []json.RawMessage }
		err := s.get(ctx, []string{"document"}, query, &body)
		all = append(all, body.Documents...)
		if err != nil || len(body.Documents) < pageSize {
			return all, err
		}
	}
}
