package plan

import (
	"context"
	"encoding/json"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// ProjectOf returns the project of a resource in a response, or "".
func ProjectOf(object json.RawMessage) string { return gjson.GetBytes(object, "project").Str }

// KeyOf returns the key of a resource in a response.
func KeyOf(kind *resource.Kind, object json.RawMessage) (resource.Key, error) {
	var members map[string]json.RawMessage
	if err := json.Unmarshal(object, &members); err != nil {
		return resource.Key{}, err
	}

	var values []string
	for _, name := range kind.KeyFields() {
		var value string
		if err := json.Unmarshal(members[name], &value); err != nil {
			return resource.Key{}, err
		}
		values = append(values, value)
	}

	key := kind.KeyOf(values...)
	return key, kind.CheckKey(key)
}

// EachResource calls visit with each resource of a kind in a namespace, or in all namespaces for "*".
func EachResource(
	ctx context.Context,
	client *adminclient.Client,
	kind *resource.Kind,
	namespace string,
	visit func(json.RawMessage) error,
) error {
	data, err := client.List(ctx, kind, namespace)
	if err != nil {
		return err
	}
	_, err = eachItem(data, visit)
	return err
}

// documentPageSize is how many documents are requested at once. That many of the largest size fit into a response.
const documentPageSize = 50

// EachDocument calls visit with each document of a collection. Others may write documents meanwhile, so each page
// begins after the last ID.
func EachDocument(
	ctx context.Context, client *adminclient.Client, namespace, collection string, visit func(json.RawMessage) error,
) error {
	var last struct{ ID string }
	for {
		const anyPrefix = ""
		data, err := client.ListDocumentsByID(ctx, namespace, collection, anyPrefix, last.ID, documentPageSize)
		if err != nil {
			return err
		}

		n, err := eachItem(data, func(document json.RawMessage) error {
			if err := json.Unmarshal(document, &last); err != nil {
				return err
			}
			return visit(document)
		})
		if err != nil || n < documentPageSize {
			return err
		}
	}
}

// eachItem calls visit with each item of a JSON list, and returns their number.
func eachItem(data json.RawMessage, visit func(json.RawMessage) error) (int, error) {
	var items []json.RawMessage
	if err := json.Unmarshal(data, &items); err != nil {
		return 0, err
	}

	for _, item := range items {
		if err := visit(item); err != nil {
			return 0, err
		}
	}
	return len(items), nil
}
