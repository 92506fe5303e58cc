package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Complete returns the shell completions of word, which follows args. It is for a program that embeds these commands,
// such as Caddy.
func (p Program) Complete(
	ctx context.Context, args []string, word string,
) ([]cobra.Completion, cobra.ShellCompDirective) {
	commandLine := slices.Concat([]string{cobra.ShellCompRequestCmd}, args, []string{word})
	var out bytes.Buffer
	if p.Run(ctx, commandLine, strings.NewReader(""), &out, io.Discard) != exitOK {
		return nil, cobra.ShellCompDirectiveError
	}

	// Cobra prints a line for each completion, and then one with a colon and the directive.
	lines := strings.Split(strings.TrimSuffix(out.String(), "\n"), "\n")
	completionCount := len(lines) - 1
	directive, err := strconv.Atoi(strings.TrimPrefix(lines[completionCount], ":"))
	if err != nil {
		return nil, cobra.ShellCompDirectiveError
	}

	// A field's value, as in service=sh, is not completed: Caddy's bash script would repeat the field name, as in
	// service=service=shop.
	if strings.Contains(word, "=") && !strings.HasPrefix(word, "-") {
		return []cobra.Completion{}, cobra.ShellCompDirective(directive)
	}
	return lines[:completionCount], cobra.ShellCompDirective(directive)
}

// completeFieldNames completes the allowed fields that were not given yet, each with the operator that suits its type:
// @= for a file, := for JSON, or =.
func completeFieldNames(kind *resource.Kind, allowed []string) cobra.CompletionFunc {
	return func(_ *cobra.Command, args []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if strings.Contains(toComplete, "@=") {
			return nil, cobra.ShellCompDirectiveDefault // the shell completes the file name
		}
		pairs, _, err := parseArgs(args)
		if err != nil || strings.Contains(toComplete, "=") {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}

		var completions []cobra.Completion
		for _, f := range kind.Fields {
			given := slices.ContainsFunc(pairs, func(p keyValuePair) bool { return p.key == f.Name })
			if given || !slices.Contains(allowed, f.Name) {
				continue
			}

			op := "="
			switch {
			case f.Type == "bytes" || f.Secret:
				op = "@="
			case f.Type == "json":
				op = ":="
			}
			completions = append(completions, cobra.CompletionWithDesc(f.Name+op, f.Help))
		}
		return completions, cobra.ShellCompDirectiveNoSpace | cobra.ShellCompDirectiveNoFileComp
	}
}

// completionTimeout is how long a shell waits for the server.
const completionTimeout = 5 * time.Second

// shellSafe matches the names that need no quoting. Others are not offered, because clients may choose document IDs.
var shellSafe = regexp.MustCompile(`^\w[\w.@/-]*$`)

// fetchQuietly makes a call for a completion and decodes the response. It never prompts or prints, and it ignores
// errors, which leave nothing to offer.
func (s *commands) fetchQuietly(cmd *cobra.Command, call adminclient.Call, into any) {
	quiet := *s.Session
	quiet.Stdin = strings.NewReader("")
	quiet.Stdout = io.Discard
	quiet.Stderr = io.Discard
	quiet.StdoutIsTerminal = false
	quiet.Flags.Output = session.FormatJSON

	ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
	defer cancel()
	_ = quiet.WithClient(cmd, func(client *adminclient.Client) error {
		data, err := client.FetchData(ctx, call)
		return cmp.Or(err, json.Unmarshal(data, into))
	})
}

// fetchStoredNames asks the server for the names of a kind that begin with prefix, in the namespace and collection that
// -n and args select.
func (s *commands) fetchStoredNames(
	cmd *cobra.Command, kind string, args []string, prefix string,
) (found []cobra.Completion) {
	given := map[string]string{}
	pairs, _, _ := parseArgs(args) // invalid arguments select nothing
	for _, p := range pairs {
		given[p.key] = p.value
	}

	namespace := cmp.Or(given["namespace"], s.NamespaceToComplete(cmd), resource.DefaultNamespace)
	call := adminclient.Get(nil, "api", "v1", kind)
	switch resource.MustKind(kind).Scope {
	case resource.InNamespace:
		call.Query = url.Values{"namespace": {namespace}}
	case resource.InCollection:
		call.Path = append(call.Path, namespace, given["collection"])
	}

	var stored []struct{ Name, ID string }
	s.fetchQuietly(cmd, call, &stored)
	for _, item := range stored {
		if name := cmp.Or(item.Name, item.ID); strings.HasPrefix(name, prefix) && shellSafe.MatchString(name) {
			found = append(found, name)
		}
	}
	return found
}

// completeNames completes the name of a resource.
func (s *commands) completeNames(kind string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]cobra.Completion, cobra.ShellCompDirective) {
		return s.fetchStoredNames(cmd, kind, args, word), cobra.ShellCompDirectiveNoFileComp
	}
}

// completeArgs completes the arguments of a verb, such as get or create: the name of its resource, the allowed field
// names, and the resources that fields refer to. If no stored name fits, it offers field names.
func (s *commands) completeArgs(kind *resource.Kind, allowed []string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if named := kindNamedBy(word, kind, allowed, cmd.Name(), args); named != nil {
			if found := s.completeLastItem(cmd, named.Name, args, word); len(found) > 0 {
				return found, cobra.ShellCompDirectiveNoFileComp
			}
		}
		return completeFieldNames(kind, allowed)(cmd, args, word)
	}
}

// kindNamedBy returns the kind whose stored names can complete word, or nil. word follows args in a verb of kind, which
// takes the allowed fields.
func kindNamedBy(word string, kind *resource.Kind, allowed []string, verb string, args []string) *resource.Kind {
	// The last of the fields that identify a resource is its name, or the ID of a document. A word without "=" gives
	// it.
	nameField := kind.KeyFields()[len(kind.KeyFields())-1]
	field, _, isPair := strings.Cut(word, "=")
	if !isPair {
		field = nameField
	}
	if f, ok := kind.FieldByName(field); !ok || f.Secret || !slices.Contains(allowed, field) {
		return nil
	}

	if field != nameField {
		// A field that is named after a kind, such as service, refers to a resource of that kind.
		if referenced, ok := resource.KindByName(field); ok {
			return referenced
		}
		return nil
	}

	// Stored names are of no use to the verb create, or if the name has been given already.
	givesName := func(arg string) bool { return !strings.Contains(arg, "=") || strings.HasPrefix(arg, nameField+"=") }
	if verb == "create" || slices.ContainsFunc(args, givesName) {
		return nil
	}
	return kind
}

// completeLastItem completes the last item of a word such as field=a,b with the stored names of a kind. Each result is
// a whole word.
func (s *commands) completeLastItem(cmd *cobra.Command, kind string, args []string, word string) []cobra.Completion {
	start := strings.LastIndexAny(word, "=,") + 1
	found := s.fetchStoredNames(cmd, kind, args, word[start:])
	for i := range found {
		found[i] = word[:start] + found[i]
	}
	return found
}

// completeKindAndName completes a kind, and then the name of one of its resources.
func (s *commands) completeKindAndName(
	cmd *cobra.Command, args []string, word string,
) ([]cobra.Completion, cobra.ShellCompDirective) {
	if len(args) == 0 {
		return resource.KindNames(), cobra.ShellCompDirectiveNoFileComp
	}
	if kind, ok := resource.KindByName(args[0]); ok && len(args) == 1 {
		return s.completeNames(kind.Name)(cmd, nil, word)
	}
	return nil, cobra.ShellCompDirectiveNoFileComp
}

// completeIndexes completes the indexes of recent transactions. A kind and a name in args restrict them.
func (s *commands) completeIndexes(
	cmd *cobra.Command, args []string, _ string,
) (indexes []cobra.Completion, _ cobra.ShellCompDirective) {
	// For all namespaces, the parameter namespace is empty.
	namespace := strings.TrimPrefix(s.NamespaceToComplete(cmd), session.AllNamespaces)
	query := url.Values{"limit": {"20"}, "namespace": {namespace}}
	var transactions []resource.Transaction
	if addHistoryFilter(query, args) == nil {
		s.fetchQuietly(cmd, adminclient.Get(query, "history"), &transactions)
	}

	for _, t := range transactions {
		indexes = append(
			indexes, cobra.CompletionWithDesc(strconv.FormatUint(t.Index, 10), t.Time.Local().Format(time.DateTime)),
		)
	}
	return indexes, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveKeepOrder
}

// registerFlagCompletions registers completions for the flags of cmd and its subcommands that name a resource.
func (s *commands) registerFlagCompletions(cmd *cobra.Command) {
	for _, kind := range []string{"route", "service", "consumer"} {
		if cmd.Flags().Lookup(kind) != nil {
			_ = cmd.RegisterFlagCompletionFunc(kind, s.completeNames(kind))
		}
	}
	for _, sub := range cmd.Commands() {
		s.registerFlagCompletions(sub)
	}
}
