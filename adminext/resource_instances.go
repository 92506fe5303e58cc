package adminext

import (
	"cmp"
	"context"
	"net/http"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

const (
	// maxInstancesBody has room for the longest allowed list, even if it consists of host names.
	maxInstancesBody = 4 << 20
	// instancesTimeout bounds an update, which may have to wait for many others.
	instancesTimeout = 20 * time.Second
)

// instancesReplacement is the body of PUT.
type instancesReplacement struct {
	Addresses []string `json:"addresses"`
}

// instancesEdit is the body of POST.
type instancesEdit struct {
	Add    []string `json:"add"`
	Remove []string `json:"remove"`
}

// instanceMethods returns the endpoints for the segments after /api/v1/instances. A list of instances holds the
// upstream addresses that have been registered through the API.
func instanceMethods(pathParams []string) (methods, error) {
	switch len(pathParams) {
	case 0:
		return methods{http.MethodGet: {run: listInstances, requiredPermission: permRead}}, nil
	case 2: // namespace and name
		return methods{
			http.MethodGet:  {run: getInstances, requiredPermission: permRead},
			http.MethodPut:  {run: replaceInstances, requiredPermission: permWrite},
			http.MethodPost: {run: editInstances, requiredPermission: permWrite},
		}, nil
	}
	return nil, pageNotFound()
}

func (c *call) instancesKey() resource.Key {
	return resource.Key{Kind: state.Instances, Namespace: c.pathParams[0], Name: c.pathParams[1]}
}

// listInstances responds with the lists of instances in a namespace, or in all that the caller may see.
func listInstances(c *call) (*reply, error) {
	namespace := c.r.URL.Query().Get("namespace")
	if namespace == resource.AllNamespaces {
		namespace = ""
	}
	if namespace != "" {
		if err := c.rights.checkNamespace(namespace); err != nil {
			return nil, err
		}
	}

	lists := []adminapi.InstanceList{}
	err := c.db.View(func(r *state.Reader) error {
		for rec, err := range r.List(state.Instances, namespace) {
			if err != nil {
				return err
			}
			addresses, err := rec.Addresses()
			if err != nil {
				return err
			}
			if key := rec.Key; c.rights.coversNamespace(key.Namespace) {
				lists = append(lists, adminapi.InstanceList{
					Namespace: key.Namespace, Name: key.Name, Addresses: addresses,
				})
			}
		}
		return nil
	})
	return okReply(lists, err)
}

func getInstances(c *call) (*reply, error) {
	key := c.instancesKey()
	if err := cmp.Or(c.rights.checkRead(key), resource.CheckInstanceList(key)); err != nil {
		return nil, err
	}

	rec, _, err := c.db.Get(key) // a list that is not stored is shown as empty
	if err != nil {
		return nil, err
	}
	addresses, err := rec.Addresses()
	return okReply(adminapi.InstanceList{Namespace: key.Namespace, Name: key.Name, Addresses: addresses}, err)
}

func replaceInstances(c *call) (*reply, error) {
	var body instancesReplacement
	if err := c.readInstancesBody(&body); err != nil {
		return nil, err
	}
	if body.Addresses == nil {
		return nil, resource.Errorf(resource.BadRequest, "addresses is required; send [] to empty the list")
	}
	return c.updateInstances(change.InstanceUpdate{Key: c.instancesKey(), Addresses: body.Addresses})
}

func editInstances(c *call) (*reply, error) {
	var body instancesEdit
	if err := c.readInstancesBody(&body); err != nil {
		return nil, err
	}
	if body.Add == nil && body.Remove == nil {
		return nil, resource.Errorf(resource.BadRequest, "add or remove is required")
	}
	return c.updateInstances(change.InstanceUpdate{Key: c.instancesKey(), Add: body.Add, Remove: body.Remove})
}

// readInstancesBody checks that the caller may access the list of instances, and decodes the request's body into body.
// It rejects conditional requests.
func (c *call) readInstancesBody(body any) error {
	if err := c.rights.checkRead(c.instancesKey()); err != nil {
		return err
	}
	if c.r.Header["If-Match"] != nil || c.r.Header["If-None-Match"] != nil {
		return resource.Errorf(resource.BadRequest, "lists of instances have no ETag; use POST to change part of one")
	}

	const noHint = ""
	data, err := readBodyUpTo(maxInstancesBody, noHint, c.w, c.r)
	if err != nil || len(data) == 0 {
		return err
	}
	if err := resource.UnmarshalStrict(data, body); err != nil {
		return resource.Errorf(resource.BadRequest, "invalid body: %s", strings.TrimPrefix(err.Error(), "json: "))
	}
	return nil
}

func (c *call) updateInstances(u change.InstanceUpdate) (*reply, error) {
	ctx, cancel := context.WithTimeout(c.r.Context(), instancesTimeout)
	defer cancel()

	result, err := c.writer().UpdateInstances(ctx, u)
	if err != nil {
		return nil, err
	}

	c.writtenIndex = result.Index
	// The history does not record who changes a list of instances, so the log does.
	if result.Added+result.Removed > 0 {
		c.logOperation("updated "+u.Key.String(), zap.Int("added", result.Added), zap.Int("removed", result.Removed))
	}
	return okReply(adminapi.InstanceCounts{Added: result.Added, Removed: result.Removed, Total: result.Total}, nil)
}
