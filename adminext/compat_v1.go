package adminext

import (
	"encoding/json"
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// v1KindMethods holds the original DGate's endpoints at /api/v1/<kind>.
var v1KindMethods = methods{
	http.MethodGet:    {run: listV1, requiredPermission: permRead},
	http.MethodPut:    {run: putV1, requiredPermission: permWrite},
	http.MethodDelete: {run: deleteBodyV1, requiredPermission: permWrite},
}

// v1ItemMethods returns the original DGate's endpoints at /api/v1/<kind>/<name>. The rest of the key is in the query.
func v1ItemMethods(kind *resource.Kind) methods {
	m := methods{http.MethodGet: {run: getV1, requiredPermission: permRead}}
	if legacyQuirksOf(kind.Name).deletesByPath {
		m[http.MethodDelete] = endpoint{run: deleteOneV1, requiredPermission: permWrite}
	}
	return m
}

// allNamespaces is the value of the "namespace" query parameter that selects all namespaces.
const allNamespaces = "*"

func listV1(c *call) (*reply, error) {
	namespace, err := c.listNamespace()
	if err != nil {
		return nil, err
	}
	return c.replyWithResources(http.StatusOK, namespace, nil)
}

// listNamespace returns the namespace of a listing, or "" for all.
func (c *call) listNamespace() (string, error) {
	if c.kind.Scope == resource.Global {
		return "", nil
	}

	given := c.r.URL.Query().Get("namespace")
	defaultsToAll := given == "" && c.app.DefaultNamespace() == "" && legacyQuirksOf(c.kind.Name).listsAll
	if given == allNamespaces || defaultsToAll {
		return "", nil
	}
	return c.namespaceOrDefault(given)
}

// replyWithResources responds with all resources of c.kind in a namespace, or in all namespaces if that is "".
func (c *call) replyWithResources(status int, namespace string, warnings lint.Findings) (*reply, error) {
	data, err := c.listRecords(namespace)
	if err != nil {
		return nil, err
	}

	findings, messages := c.reportedFindings(warnings)
	return jsonReply(status, listBody[json.RawMessage]{
		Count: len(data), Data: data, Findings: findings, Status: status, Warnings: messages,
	}), nil
}

// putV1 stores the object in the body, and responds with all resources of its kind and namespace.
func putV1(c *call) (*reply, error) {
	body, err := readBody(c.w, c.r, c.kind)
	if err != nil {
		return nil, err
	}
	obj, warnings, err := c.decodeLenient(body)
	if err != nil {
		return nil, err
	}

	result, err := c.putResource(obj, body)
	if err != nil {
		return nil, withV1Status(err, http.StatusBadRequest)
	}
	return c.replyWithResources(http.StatusCreated, obj.Key().Namespace, append(warnings, result.Warnings...))
}

// applyDefaultNamespace sets the namespace of obj to the default namespace, if obj needs a namespace and has none.
func (c *call) applyDefaultNamespace(obj resource.Object) error {
	if c.kind.Scope == resource.Global {
		return nil
	}

	key := obj.Key()
	namespace, err := c.namespaceOrDefault(key.Namespace)
	key.Namespace = namespace
	obj.SetKey(key)
	return err
}

// deleteBodyV1 deletes the resource named in the request body.
func deleteBodyV1(c *call) (*reply, error) {
	obj, _, err := c.readLenient()
	if err != nil {
		return nil, err
	}
	return c.deleteV1(obj.Key())
}

func deleteOneV1(c *call) (*reply, error) {
	key, err := c.keyV1()
	if err != nil {
		return nil, err
	}
	return c.deleteV1(key)
}

func (c *call) deleteV1(key resource.Key) (*reply, error) {
	quirk := legacyQuirksOf(c.kind.Name)
	if err := c.deleteResource(key); err != nil {
		return nil, withV1Status(err, quirk.absentStatus)
	}
	return emptyReply(quirk.deletedStatus), nil
}

func getV1(c *call) (*reply, error) {
	key, err := c.keyV1()
	if err != nil {
		return nil, err
	}
	return c.replyWithResource(key)
}

// keyV1 builds a resource key. The last key field comes from the path, and the others from the query.
func (c *call) keyV1() (resource.Key, error) {
	fields := c.kind.KeyFields()
	values := make([]string, len(fields))
	values[len(fields)-1] = c.pathParams[0]
	for i, f := range fields[:len(fields)-1] {
		values[i] = c.r.URL.Query().Get(f)
	}
	key := c.kind.KeyOf(values...)

	if c.kind.Scope == resource.Global {
		return key, nil
	}
	var err error
	key.Namespace, err = c.namespaceOrDefault(key.Namespace)
	return key, err
}

// withV1Status overrides the HTTP status of a not-found error from a write, to match the original DGate.
func withV1Status(err error, absentStatus int) error {
	if resource.CodeOf(err) == resource.NotFound {
		return &statusError{absentStatus, err}
	}
	return err
}
