package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// printStored prints data, the result of get or list. For API keys on a terminal, it adds when each was last used: as a
// column of a table, or as a note for a single key.
func (s *commands) printStored(ctx context.Context, client *adminclient.Client, in *input, data json.RawMessage) error {
	asTable := s.Flags.Output == session.FormatTable
	keysOnTerminal := s.StdoutIsTerminal && in.kind.Name == "key"
	if !keysOnTerminal || (!asTable && !display.IsObject(data)) {
		return s.Print(in.kind, data)
	}

	var uses traffic.KeyUses
	query := url.Values{"namespace": {in.key().Namespace}, "key": {in.stringValue("name")}}
	response, err := client.WithoutTracing().FetchData(ctx, adminclient.Get(query, "stats", "keys"))
	if err != nil || json.Unmarshal(response, &uses) != nil || len(uses.Keys) == 0 { // the keys matter more
		return s.Print(in.kind, data)
	}

	// uses.Missing lists the nodes whose data the report lacks.
	s.WarnOfMissingNodes(uses.Missing)
	if asTable {
		return s.printKeyTable(in.kind, data, uses)
	}
	fmt.Fprintln(s.Stderr, "last used:", display.LastUse(uses.Keys[0], uses.Missing))
	return s.Print(in.kind, data)
}

// printKeyTable prints keys with their last use instead of their hash.
func (s *commands) printKeyTable(kind *resource.Kind, data json.RawMessage, uses traffic.KeyUses) error {
	const column = "last used"
	rows, err := display.ParseRows(data)
	if err != nil {
		return err
	}

	type keyID struct{ namespace, name string }
	lastUse := map[keyID]string{}
	for _, k := range uses.Keys {
		lastUse[keyID{namespace: k.Namespace, name: k.Name}] = display.LastUse(k, uses.Missing)
	}
	for _, row := range rows {
		// Without a field (nil), FormatCell just converts the JSON string to text.
		id := keyID{namespace: display.FormatCell(nil, row["namespace"]), name: display.FormatCell(nil, row["name"])}
		row[column] = display.JSONString(lastUse[id])
		delete(row, "hash")
	}
	if data, err = resource.MarshalUnescaped(rows); err != nil {
		return err
	}

	// Print takes the columns from the fields of the kind, so give it a copy with one more.
	withLastUse := *kind
	withLastUse.Fields = slices.Concat(kind.Fields, []resource.Field{{Name: column}})
	return s.Print(&withLastUse, data)
}
