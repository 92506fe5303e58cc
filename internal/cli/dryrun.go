package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/change/divide"
	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/plan"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// dryRunOperations has the verbs that take --dry-run. Each function returns the operations that its verb would perform.
var dryRunOperations = map[string]func(context.Context, *commands, *adminclient.Client, *input) ([]adminclient.Operation, error){
	"set":    setOperations,
	"delete": deleteOperations,
}

// dryRun prints the plan of a verb. It uses the apply endpoint, because PUT and DELETE have no dry run.
func (s *commands) dryRun(ctx context.Context, cmd *cobra.Command, client *adminclient.Client, in *input) error {
	ops, err := dryRunOperations[cmd.Name()](ctx, s, client, in)
	if err != nil {
		return err
	}

	// A request may have only so many operations, so the plan is fetched in batches and joined into one response.
	applied := adminapi.Applied{Results: []adminapi.Effect{}}
	for batch := range slices.Chunk(ops, divide.MaxOperations) {
		effects, err := client.Plan(ctx, batch)
		if err != nil {
			return nameLinkedResourcesInError(ctx, client, in.key(), err)
		}
		s.Warn(effects.Warnings...)
		applied.Index = effects.Index
		applied.ReadOnly = effects.TokenIsReadOnly
		applied.Results = append(applied.Results, effects.PerOperation...)
	}

	data, err := resource.MarshalUnescaped(applied)
	if err != nil {
		return err
	}
	p := &plan.Plan{Ops: ops, Effects: &adminclient.Effects{PerOperation: applied.Results, JSON: data}}
	return cmp.Or(plan.Show(s.Session, cmd, p), s.FailIfStrictWarnings())
}

// setOperations returns the operation that set would perform: a put that requires the version that was read.
func setOperations(
	ctx context.Context, _ *commands, client *adminclient.Client, in *input,
) ([]adminclient.Operation, error) {
	storedFields, version, err := in.fetchStored(ctx, client)
	if err != nil {
		return nil, err
	}
	body, err := in.mergedBody(storedFields)
	if err != nil {
		return nil, err
	}

	// The body of a document is only its data, but an operation needs the whole document.
	if in.kind.Scope == resource.InCollection {
		maps.Copy(storedFields, in.fieldValues)
		storedFields["data"] = body
		if body, err = resource.MarshalUnescaped(storedFields); err != nil {
			return nil, err
		}
	}

	obj, err := resource.Decode(in.kind, body, resource.Strict)
	if err != nil {
		return nil, fmt.Errorf("input error: %w", err)
	}
	obj.SetKey(in.key())
	return []adminclient.Operation{{Put: obj, Version: &version}}, nil
}

// deleteOperations returns the operations that delete would perform. With --all, there is one for each document.
func deleteOperations(
	ctx context.Context, s *commands, client *adminclient.Client, in *input,
) (ops []adminclient.Operation, err error) {
	if !s.allDocuments {
		return []adminclient.Operation{{Delete: in.key()}}, nil
	}

	namespace, collection, err := in.collection()
	if err != nil {
		return nil, err
	}
	err = plan.EachDocument(ctx, client, namespace, collection, func(document json.RawMessage) error {
		key, err := plan.KeyOf(in.kind, document)
		ops = append(ops, adminclient.Operation{Delete: key})
		return err
	})
	return ops, err
}
