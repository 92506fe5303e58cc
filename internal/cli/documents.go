package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// addDocumentFlags adds the flags that only the commands of documents have.
func (s *commands) addDocumentFlags(cmd *cobra.Command, v verb) {
	switch v.name {
	case "list":
		cmd.Flags().IntVar(&s.limit, "limit", 100, "maximum number of documents to list, up to 1000")
		cmd.Flags().IntVar(&s.offset, "offset", 0, "number of documents to skip")
		cmd.Flags().StringVar(&s.prefix, "prefix", "", "list only documents whose id begins with this")
		cmd.Flags().StringVar(&s.after, "after", "", "list only documents whose id sorts after this one")
		cmd.MarkFlagsMutuallyExclusive("offset", "prefix")
		cmd.MarkFlagsMutuallyExclusive("offset", "after")
	case "delete":
		cmd.Flags().BoolVar(&s.allDocuments, "all", false, "delete all documents of the collection")
	}
}

// requiredKeys returns the keys that must be given: the usual ones, but without the ID if --all is set.
func (s *commands) requiredKeys(kind *resource.Kind, usual []string) []string {
	if s.allDocuments {
		return without(usual, kind.KeyFields()[len(kind.KeyFields())-1])
	}
	return usual
}

// listDocuments prints one page of a collection, selected by --limit, and by --offset or by ID.
func listDocuments(ctx context.Context, s *commands, client *adminclient.Client, in *input) error {
	namespace, collection, err := in.collection()
	if err != nil {
		return err
	}
	if s.prefix != "" || s.after != "" {
		data, err := client.ListDocumentsByID(ctx, namespace, collection, s.prefix, s.after, s.limit)
		if err != nil {
			return err
		}
		return s.printDocumentsByID(in.kind, data)
	}

	data, err := client.ListDocuments(ctx, namespace, collection, s.limit, s.offset)
	if err != nil {
		return err
	}

	rows, err := display.ParseRows(data)
	if err != nil {
		return err
	}
	if len(rows) > 0 && len(rows) == s.limit {
		fmt.Fprintf(s.Stderr, "there may be more: --offset %d\n", s.offset+s.limit)
	}
	return s.Print(in.kind, data)
}

// printDocumentsByID prints the page that the server has returned for --prefix and --after.
func (s *commands) printDocumentsByID(kind *resource.Kind, data json.RawMessage) error {
	var documents []struct{ ID string }
	if err := json.Unmarshal(data, &documents); err != nil {
		return err
	}

	if len(documents) > 0 && len(documents) == s.limit {
		// The ID is quoted for a shell, because it may contain almost anything.
		lastID := documents[len(documents)-1].ID
		fmt.Fprintf(s.Stderr, "there may be more: --after '%s'\n", strings.ReplaceAll(lastID, `'`, `'\''`))
	}
	return s.Print(kind, data)
}

// put stores body as the resource. A document expires at the expiresAt of the input, or else at that of storedFields,
// the fields of the document that it replaces, which may be nil.
func (in *input) put(
	ctx context.Context,
	client *adminclient.Client,
	body []byte,
	storedFields map[string]json.RawMessage,
	cond adminclient.Condition,
) (*adminclient.Written, error) {
	if in.kind.Scope != resource.InCollection {
		return client.Put(ctx, in.key(), body, cond)
	}

	expirySource := &input{kind: in.kind, fieldValues: storedFields}
	if in.fieldValues["expiresAt"] != nil {
		expirySource = in
	}
	return client.PutUntil(ctx, in.key(), expirySource.stringValue("expiresAt"), body, cond)
}

func deleteAllDocuments(ctx context.Context, client *adminclient.Client, in *input) error {
	namespace, collection, err := in.collection()
	if err != nil {
		return err
	}
	return client.DeleteDocuments(ctx, namespace, collection)
}

// collection returns the collection that a command on all of its documents refers to.
func (in *input) collection() (namespace, collection string, err error) {
	if in.stringValue("id") != "" {
		return "", "", errors.New("input error: either an id or --all, not both")
	}

	values := in.keyValues() // namespace, collection and ID
	namespace, collection = values[0], values[1]
	if namespace == session.AllNamespaces {
		return "", "", errors.New("input error: documents require a single namespace, not *")
	}
	if collection == "" {
		return "", "", errors.New("missing required keys: collection")
	}
	return namespace, collection, nil
}
