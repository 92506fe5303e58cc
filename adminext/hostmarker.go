package adminext

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/state"
)

// rejectsMarker reports whether the client may fail on [resource.HostMarker] in a record. Before 0.5.0, dgate-cli
// export and set --dry-run reject the members that they do not know.
func (c *call) rejectsMarker(record state.Record) bool {
	isOldCLI := strings.HasPrefix(c.r.UserAgent(), "DGate CLI ") && c.r.Header.Get("X-DGate-Accept") == ""
	return isOldCLI && record.Key.Kind == "route"
}

// marshalListed is marshal, without the marker for a client that rejects it.
func (c *call) marshalListed(record state.Record) (json.RawMessage, error) {
	data, err := marshal(record)
	if c.rejectsMarker(record) {
		data = bytes.Replace(data, []byte(`,"`+resource.HostMarker+`":true`), nil, 1)
	}
	return data, err
}

// marshalOne is marshalListed, except for a route that could inherit preserveHost: true. That keeps its marker, or
// dgate-cli set would change its Host header by sending it back.
func (c *call) marshalOne(record state.Record) (json.RawMessage, error) {
	if !c.rejectsMarker(record) {
		return marshal(record)
	}
	parents := []resource.Key{
		{Kind: "namespace", Name: record.Key.Namespace},
		{Kind: "service", Namespace: record.Key.Namespace, Name: gjson.GetBytes(record.Data, "service").Str},
	}
	if slices.ContainsFunc(parents, func(key resource.Key) bool {
		parent, err := c.read(key)
		return err == nil && gjson.GetBytes(parent.Data, "preserveHost").Bool()
	}) {
		return marshal(record)
	}
	return c.marshalListed(record)
}
