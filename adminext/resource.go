package adminext

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/batch"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// namespaceOrDefault returns its argument, or the default namespace if the argument is empty. It fails if a default is
// needed and there is none.
func (c *call) namespaceOrDefault(given string) (string, error) {
	given = cmp.Or(given, c.app.DefaultNamespace())
	if given == "" {
		return "", resource.ValidationError(resource.Invalid("namespace", "", "is required"))
	}
	return given, nil
}

// replyWithResource responds with one resource and its ETag, or with 304 if the client already has that version.
func (c *call) replyWithResource(key resource.Key) (*reply, error) {
	conditions, err := parsePreconditions(c.r.Header)
	if err != nil {
		return nil, err
	}

	record, err := c.readRecord(key)
	if err != nil {
		return nil, err
	}
	unchanged, err := conditions.checkRead(record.Version)
	if err != nil {
		return nil, err
	}

	rep := emptyReply(http.StatusNotModified)
	if !unchanged {
		marshal := c.recordMarshaler()
		if rep, err = okReply(marshal(record)); err != nil {
			return nil, err
		}
	}
	rep.header.Set("ETag", etag(record.Version))
	return rep, nil
}

// readRecord returns the stored record of a resource, and notes in c.responseIndex the log index at which it was read.
// It fails if the resource is missing, or the caller may not read it.
func (c *call) readRecord(key resource.Key) (state.Record, error) {
	if err := c.rights.checkRead(key); err != nil {
		return state.Record{}, err
	}

	kind := resource.MustKind(key.Kind)
	if kind.CheckKey(key) != nil {
		return state.Record{}, notFound(kind) // an invalid key needs no lookup
	}

	var record state.Record
	var found bool
	err := c.db.View(func(r *state.Reader) (err error) {
		c.responseIndex = r.Index()
		record, found, err = r.Get(key)
		return err
	})
	if err == nil && !found {
		return record, notFound(kind)
	}
	return record, err
}

// listRecords returns the resources of c.kind in a namespace, or an error if the namespace does not exist. If namespace
// is "", it lists the resources in all namespaces that the caller may see.
func (c *call) listRecords(namespace string) ([]json.RawMessage, error) {
	if namespace != "" {
		if err := c.rights.checkNamespace(namespace); err != nil {
			return nil, err
		}
	}

	// An empty consumer parameter matches no API key, so that a client with an unset variable does not show the keys
	// of all consumers.
	consumers, filtersByConsumer := c.r.URL.Query()["consumer"]
	filtersByConsumer = filtersByConsumer && c.kind.Name == "key"

	marshal := c.recordMarshaler()
	data := []json.RawMessage{} // an empty list is [], not null
	err := c.db.View(func(r *state.Reader) error {
		c.responseIndex = r.Index()
		if err := checkNamespaceExists(r, namespace); err != nil {
			return err
		}

		for record, err := range r.List(c.kind.Name, namespace) {
			if err != nil {
				return err
			}
			if c.rights.checkRead(record.Key) != nil {
				continue
			}
			if filtersByConsumer && gjson.GetBytes(record.Data, "consumer").Str != consumers[0] {
				continue
			}

			encoded, err := marshal(record)
			if err != nil {
				return err
			}
			data = append(data, encoded)
		}
		return nil
	})
	return data, err
}

// checkNamespaceExists fails if a namespace is given and does not exist.
func checkNamespaceExists(r *state.Reader, name string) error {
	if name == "" {
		return nil
	}
	_, found, err := r.Get(resource.Key{Kind: "namespace", Name: name})
	if err == nil && !found {
		err = errorWithStatus(http.StatusBadRequest, resource.NotFound, "namespace not found: %s", name)
	}
	return err
}

// recordMarshaler returns the encoding of resources that the query asks for.
func (c *call) recordMarshaler() func(state.Record) (json.RawMessage, error) {
	if c.r.URL.Query().Get("references") == "true" {
		return marshalWithReferences
	}
	return marshalRecord
}

// marshalRecord encodes a stored resource for an API response.
func marshalRecord(record state.Record) (json.RawMessage, error) {
	obj, err := record.Object()
	if err != nil {
		return nil, err
	}
	return resource.Marshal(obj)
}

// marshalWithReferences is like [marshalRecord], and adds the member "references": the resources that cannot be deleted
// while this one exists, each as "kind/name".
func marshalWithReferences(record state.Record) (json.RawMessage, error) {
	obj, err := record.Object()
	if err != nil {
		return nil, err
	}
	encoded, err := resource.Marshal(obj)
	if err != nil {
		return nil, err
	}

	targets := []string{}
	for _, ref := range obj.References() {
		targets = append(targets, ref.Target.Kind+"/"+ref.Target.Name)
	}
	slices.Sort(targets)
	list, err := json.Marshal(slices.Compact(targets))

	withoutBrace := bytes.TrimSuffix(encoded, []byte("}"))
	return fmt.Appendf(nil, `%s,"references":%s}`, withoutBrace, list), err
}

// putResource stores obj if the request's preconditions hold. The caller must have filled in the default namespace.
// body is the JSON from which obj was decoded, or nil for a document.
func (c *call) putResource(obj resource.Object, body []byte) (change.Result, error) {
	cond, err := c.writeConditionFor(obj.Key())
	if err != nil {
		return change.Result{}, err
	}

	put := change.Change{
		Object:          obj,
		If:              cond,
		OmitsSuspension: batch.OmitsSuspension(obj.Key().Kind, body),
		OmitsEdition:    batch.OmitsEdition(obj, body),
	}
	result, err := c.writer().ApplyOne(c.r.Context(), put)
	c.writtenIndex = result.Index
	c.logWarnings(result.Warnings)
	if err == nil && result.Object == nil { // the request says that it comes from a file
		return result, resource.Errorf(resource.Conflict, "%s", strings.Join(result.Notes, "; "))
	}
	return result, err
}

// deleteResource deletes a resource if the request's preconditions hold. The caller must have filled in the default
// namespace.
func (c *call) deleteResource(key resource.Key) error {
	cond, err := c.writeConditionFor(key)
	if err != nil {
		return err
	}

	result, err := c.writer().Delete(c.r.Context(), key, cond)
	c.responseIndex = max(c.responseIndex, result.Index)
	c.logAndSendWarnings(result.Warnings)
	return err
}

// writeConditionFor converts the request's If-Match or If-None-Match header to the store's condition for writing key.
func (c *call) writeConditionFor(key resource.Key) (state.Condition, error) {
	pre, err := parsePreconditions(c.r.Header)
	if err != nil {
		return state.Condition{}, err
	}
	return pre.writeCondition(func() (uint64, error) {
		record, err := c.readRecord(key)
		if err != nil && resource.CodeOf(err) != resource.NotFound {
			return 0, err
		}
		return record.Version, nil
	})
}

// objectReply returns a JSON response with obj in its "data" field.
func (c *call) objectReply(status int, obj resource.Object, warnings lint.Findings) (*reply, error) {
	data, err := resource.Marshal(obj)
	if err != nil {
		return nil, err
	}
	return c.replyWithWarnings(status, json.RawMessage(data), warnings), nil
}
