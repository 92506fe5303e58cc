package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// lastUse formats the last use of a key. The missing nodes may have seen one.
func lastUse(key traffic.KeyUse, missing []string) string {
	if len(missing) > 0 {
		return cmp.Or(localTime(key.LastUsed), "unknown")
	}
	return cmp.Or(localTime(key.LastUsed), "no use recorded")
}

func (s *session) printKeyUses(list traffic.KeyUses) error {
	var rows [][]any
	for _, k := range list.Keys {
		rows = append(rows, []any{k.Name, k.Namespace, k.Consumer, lastUse(k, list.Missing)})
	}
	return s.printRows("KEY\tNAMESPACE\tCONSUMER\tLAST USED", "no keys", rows, 0, list.Missing)
}

// printStored prints the result of get or list. On a terminal, it adds the last use of keys.
func (s *session) printStored(ctx context.Context, client *adminclient.Client, in *input, data json.RawMessage) error {
	table := s.flags.output == formatTable
	keysOnTerminal := s.terminal && in.kind.Name == "key"
	if !keysOnTerminal || !table && !isObject(data) {
		return s.print(in.kind, data)
	}
	var uses traffic.KeyUses
	query := url.Values{"namespace": {in.key().Namespace}, "key": {in.word("name")}}
	response, err := client.Untraced().Data(ctx, adminclient.Get(query, "stats", "keys"))
	if err != nil || json.Unmarshal(response, &uses) != nil || len(uses.Keys) == 0 { // older servers lack the endpoint
		return s.print(in.kind, data)
	}
	s.warnMissing(uses.Missing)
	if table {
		return s.printKeyTable(in.kind, data, uses)
	}
	fmt.Fprintln(s.stderr, "last used:", lastUse(uses.Keys[0], uses.Missing))
	return s.print(in.kind, data)
}

// printKeyTable prints keys with their last use instead of their hash.
func (s *session) printKeyTable(kind *resource.Kind, data json.RawMessage, uses traffic.KeyUses) error {
	const column = "last used"
	rows, err := tableRows(data)
	if err != nil {
		return err
	}
	used := map[[2]string]string{}
	for _, k := range uses.Keys {
		used[[2]string{k.Namespace, k.Name}] = lastUse(k, uses.Missing)
	}
	for _, row := range rows {
		row[column] = quote(used[[2]string{cell(nil, row["namespace"]), cell(nil, row["name"])}])
		delete(row, "hash")
	}
	if data, err = resource.PlainJSON(rows); err != nil {
		return err
	}
	wider := *kind
	wider.Fields = slices.Concat(kind.Fields, []resource.Field{{Name: column}})
	return s.print(&wider, data)
}
