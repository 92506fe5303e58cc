package adminext

import (
	"errors"
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// itemMethods holds the endpoints that address one resource by its path.
var itemMethods = methods{
	http.MethodGet:    {run: getItem, requiredPermission: permRead},
	http.MethodPut:    {run: putItem, requiredPermission: permWrite},
	http.MethodDelete: {run: deleteItem, requiredPermission: permWrite},
}

func getItem(c *call) (*reply, error) { return c.replyWithResource(c.kind.KeyOf(c.pathParams...)) }

// putItem creates or replaces the resource at the request's path, and responds with it and its ETag.
func putItem(c *call) (*reply, error) {
	obj, body, err := c.decodeItem()
	if err != nil {
		return nil, err
	}
	result, err := c.putResource(obj, body)
	if err != nil {
		return nil, err
	}

	status := http.StatusOK
	if result.Created {
		status = http.StatusCreated
	}

	rep, err := c.objectReply(status, result.Object, result.Warnings)
	if err != nil {
		return nil, err
	}
	rep.header.Set("ETag", etag(result.Object.Metadata().Version))
	return rep, nil
}

func deleteItem(c *call) (*reply, error) {
	key := c.kind.KeyOf(c.pathParams...)
	if c.kind.CheckKey(key) != nil {
		return nil, notFound(c.kind)
	}
	if err := c.deleteResource(key); err != nil {
		return nil, err
	}
	return emptyReply(http.StatusNoContent), nil
}

// decodeItem decodes the body as the resource at the request's path. For a document, the body is its data.
// For other kinds, it rejects unknown fields, and also returns the body.
func (c *call) decodeItem() (obj resource.Object, body []byte, err error) {
	if c.kind.Scope == resource.InCollection {
		obj, err = c.readDocumentData(c.kind.KeyOf(c.pathParams...))
		return obj, nil, err
	}

	if body, err = readBody(c.w, c.r, c.kind); err != nil {
		return nil, nil, err
	}
	if obj, err = resource.Decode(c.kind, body, resource.Strict); err != nil {
		return nil, nil, err
	}
	return obj, body, c.setKeyFromPath(obj)
}

// setKeyFromPath sets the key of obj from the request's path. It returns an error if a key field in the body
// contradicts the path.
func (c *call) setKeyFromPath(obj resource.Object) error {
	var errs []error
	for i, value := range c.kind.KeyValues(obj.Key()) {
		if value != "" && value != c.pathParams[i] {
			errs = append(errs, resource.Invalid(c.kind.KeyFields()[i], value, "does not match the path"))
		}
	}

	obj.SetKey(c.kind.KeyOf(c.pathParams...))
	return resource.ValidationError(errors.Join(errs...))
}
