package adminext

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// isFromOldCLI reports whether the client is a dgate-cli before 0.5.0. Its export and set --dry-run reject the JSON
// members that they do not know, and its --prune does not spare the resources of projects.
func (c *call) isFromOldCLI() bool {
	return strings.HasPrefix(c.r.UserAgent(), "DGate CLI ") && c.r.Header.Get("X-DGate-Accept") == ""
}

// rejectPruneByOldCLI rejects a batch with which an old dgate-cli would prune the member of a project.
func (c *call) rejectPruneByOldCLI(changes []change.Change) error {
	if !c.isFromOldCLI() || c.origin().Source != "file" {
		return nil
	}

	for _, ch := range changes {
		// Only a deletion, which has no object, can prune.
		if ch.Object != nil || c.rights.checkRead(ch.Key) != nil {
			continue
		}

		record, _, err := c.db.Get(ch.Key)
		if err != nil {
			return err
		}
		if project := resource.ProjectOf(record.Data); project != "" {
			return resource.Errorf(
				resource.Conflict,
				"--prune would delete %s, which belongs to the project %s; use dgate-cli 0.5.0 or later, which spares it",
				ch.Key,
				project,
			)
		}
	}
	return nil
}

// marshalListedRecord encodes a record for a listing. For an old dgate-cli, it omits two JSON members that this client
// rejects: the project, and [resource.PreserveHostMarker].
func (c *call) marshalListedRecord(record state.Record) (json.RawMessage, error) {
	if !c.isFromOldCLI() {
		return marshalRecord(record)
	}

	if project := resource.ProjectOf(record.Data); project != "" {
		// The project is the last member of the stored JSON.
		record.Data = slices.Concat(bytes.TrimSuffix(record.Data, resource.ProjectJSONSuffix(project)), []byte("}"))
	}
	data, err := marshalRecord(record)
	if record.Key.Kind == "route" {
		data = bytes.Replace(data, []byte(`,"`+resource.PreserveHostMarker+`":true`), nil, 1)
	}
	return data, err
}

// marshalSingleRecord encodes a single record like [call.marshalListedRecord], except that a route keeps its
// [resource.PreserveHostMarker] if its namespace or service has preserveHost: true. Without the marker, a route that
// "dgate-cli set" sends back would inherit that value, which would change the Host header.
func (c *call) marshalSingleRecord(record state.Record) (json.RawMessage, error) {
	if !c.isFromOldCLI() || record.Key.Kind != "route" {
		return c.marshalListedRecord(record)
	}

	parents := []resource.Key{
		{Kind: "namespace", Name: record.Key.Namespace},
		{Kind: "service", Namespace: record.Key.Namespace, Name: gjson.GetBytes(record.Data, "service").Str},
	}
	mayInheritPreserveHost := slices.ContainsFunc(parents, func(key resource.Key) bool {
		parent, err := c.readRecord(key)
		return err == nil && gjson.GetBytes(parent.Data, "preserveHost").Bool()
	})
	if mayInheritPreserveHost {
		return marshalRecord(record)
	}
	return c.marshalListedRecord(record)
}
