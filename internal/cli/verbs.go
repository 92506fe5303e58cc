package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/plan"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// verb is a subcommand that every kind of resource has, such as create.
type verb struct {
	name    string
	aliases []string
	short   string // the summary, with %s for the kind
	// fields returns the fields that may be given, and those of them that must be.
	fields func(*resource.Kind) (allowed, required []string)
	// onManyResources is true if the verb applies to all resources of a namespace or collection, and not to one.
	onManyResources bool
	run             func(context.Context, *commands, *adminclient.Client, *input) error
}

// getVerb is the name of the verb that shows one resource.
const getVerb = "get"

var verbs = []verb{
	{
		name: "create", aliases: []string{"mk", "put"}, short: "Create or replace a %s",
		fields: everyField, run: runCreate,
	},
	{name: "set", short: "Update selected fields of a %s", fields: settableFields, run: runSet},
	{name: "delete", aliases: []string{"rm"}, short: "Delete a %s", fields: keyFieldNames, run: runDelete},
	{
		name:            "list",
		aliases:         []string{"ls"},
		short:           "List the %s",
		fields:          scopeFields,
		onManyResources: true,
		run:             runList,
	},
	{name: getVerb, short: "Show a %s", fields: keyFieldNames, run: runGet},
}

// everyField returns the names of all fields of a kind, and of those that are required.
func everyField(k *resource.Kind) (allowed, required []string) {
	for _, f := range k.Fields {
		allowed = append(allowed, f.Name)
		if f.Required {
			required = append(required, f.Name)
		}
	}
	return allowed, required
}

// settableFields allows all fields, and requires only those of the key.
func settableFields(k *resource.Kind) (allowed, required []string) {
	allowed, _ = everyField(k)
	_, required = keyFieldNames(k)
	return allowed, required
}

// keyFieldNames returns the names of the fields that identify a resource, and of those that are required.
func keyFieldNames(k *resource.Kind) (allowed, required []string) {
	for _, name := range k.KeyFields() {
		allowed = append(allowed, name)
		if f, ok := k.FieldByName(name); ok && f.Required {
			required = append(required, name)
		}
	}
	return allowed, required
}

// scopeFields is like keyFieldNames, but without the resource's own name, which leaves its namespace and collection.
func scopeFields(k *resource.Kind) (allowed, required []string) {
	nameField := k.KeyFields()[len(k.KeyFields())-1]
	all, needed := keyFieldNames(k)
	return without(all, nameField), without(needed, nameField)
}

func without(words []string, word string) []string {
	return slices.DeleteFunc(slices.Clone(words), func(w string) bool { return w == word })
}

// kindCommands returns a command for each kind of resource, and the one for instances.
func (s *commands) kindCommands() []*cobra.Command {
	var cmds []*cobra.Command
	for _, kind := range resource.AllKinds {
		cmds = append(cmds, s.kindCommand(kind))
	}
	return append(cmds, s.instanceCommand())
}

// kindCommand returns the command for a kind of resource, such as route, with its verbs as subcommands.
func (s *commands) kindCommand(kind *resource.Kind) *cobra.Command {
	cmd := &cobra.Command{
		Use:     kind.Name,
		Aliases: append([]string{kind.Plural}, kind.Aliases...),
		Short:   "Manage " + kind.Plural,
		Long:    kind.Help + "\n\n" + fieldHelp(kind, everyField),
		GroupID: session.GroupResources,
		Example: exampleText(s.ProgramName, kind, verbs[0]), // the examples of create
		RunE:    session.ShowHelpOrRejectSubcommand,
	}

	for _, v := range verbs {
		// Keys and tokens have their own create verb, which generates the credential.
		if display.IsKeyOrToken(kind) && v.name == "create" {
			v.fields = newKeyFields
			v.run = runCreateKey
		}
		cmd.AddCommand(s.verbCommand(kind, v))
	}

	switch kind.Name {
	case "service":
		cmd.AddCommand(s.verbCommand(kind, subresourceVerb("health", "Show the upstream health of a %s")))
	case "domain":
		cmd.AddCommand(s.verbCommand(kind, subresourceVerb("status", "Show the certificates of a %s")))
	case "consumer":
		cmd.AddCommand(s.usageCommand(kind))
	}

	cmd.AddCommand(session.HelpCommand(cmd))
	return cmd
}

// verbCommand returns the command for one verb of a kind, such as "route create".
func (s *commands) verbCommand(kind *resource.Kind, v verb) *cobra.Command {
	allowed, required := v.fields(kind)
	var dryRun bool
	cmd := &cobra.Command{
		Use:     v.name + usageSuffix(kind, allowed, required),
		Aliases: v.aliases,
		Short:   verbSummary(kind, v),
		Long:    verbSummary(kind, v) + ".\n\n" + fieldHelp(kind, v.fields),
		Example: exampleText(s.ProgramName, kind, v),
		RunE: func(cmd *cobra.Command, args []string) error {
			s.warnIfFollowFlagMeantFile(cmd, args)
			in, err := s.readInput(kind, args, allowed)
			if err != nil {
				return err
			}
			if err := s.checkVerbInput(v, in, required); err != nil {
				return err
			}
			return s.runVerb(cmd, v, in, dryRun)
		},
		ValidArgsFunction: s.completeArgs(kind, allowed),
	}
	s.addVerbFlags(cmd, kind, v, &dryRun)
	return cmd
}

// checkVerbInput checks that the input and the output format suit a verb, which requires the given fields.
func (s *commands) checkVerbInput(v verb, in *input, required []string) error {
	if err := in.checkRequired(s.requiredKeys(in.kind, required)); err != nil {
		return err
	}
	if !v.onManyResources {
		if err := in.checkOneNamespace(); err != nil {
			return err
		}
	}
	if v.name == "create" {
		if err := s.checkTokenScope(in); err != nil {
			return err
		}
	}

	var kindWithSource *resource.Kind // nil unless the command can print a resource's source code
	if v.name == getVerb {
		kindWithSource = in.kind
	}
	// -o value, which CheckOutputFormat rejects, is allowed only to print a generated key or token.
	printsCredential := s.Flags.Output == session.FormatValue && v.name == "create" && in.needsGeneratedValue()
	if err := s.CheckOutputFormat(kindWithSource); err != nil && !printsCredential {
		return err
	}
	return nil
}

// runVerb connects to the admin API and runs a verb. With dryRun, it only shows what the verb would change.
func (s *commands) runVerb(cmd *cobra.Command, v verb, in *input, dryRun bool) error {
	client, err := s.NewClient(cmd.Flags().Changed)
	if err != nil {
		return err
	}
	defer client.Close()

	if s.safeDefaults {
		if err := in.addSafeDefaults(); err != nil {
			return err
		}
	}
	if dryRun {
		return s.dryRun(cmd.Context(), cmd, client, in)
	}
	if err := v.run(cmd.Context(), s, client, in); err != nil {
		return err
	}
	return s.PrintClosingBlankLine()
}

// addVerbFlags adds to the command of a verb the flags that the verb has for this kind. --dry-run sets dryRun.
func (s *commands) addVerbFlags(cmd *cobra.Command, kind *resource.Kind, v verb, dryRun *bool) {
	createsToken := kind.Name == "token" && v.name == "create" // checkTokenScope judges its -n and -e
	if kind.Scope != resource.Global || createsToken {
		session.Confined(cmd)
	}
	if kind.Scope == resource.InCollection {
		s.addDocumentFlags(cmd, v)
	}
	if v.name == "create" || v.name == "set" || v.name == "delete" {
		s.AddStrictFlags(cmd)
	}
	if v.name == "create" {
		s.addCreateFlags(cmd)
	}
	if kind.Name == "namespace" && (v.name == "create" || v.name == "set") {
		s.addSafeDefaultsFlag(cmd)
	}
	if dryRunOperations[v.name] != nil {
		cmd.Flags().BoolVar(dryRun, "dry-run", false, "show the changes without applying them")
		s.AddShowValuesFlag(cmd)
	}
}

func runDelete(ctx context.Context, s *commands, client *adminclient.Client, in *input) error {
	if s.allDocuments {
		return deleteAllDocuments(ctx, client, in)
	}
	return nameLinkedResourcesInError(ctx, client, in.key(), client.Delete(ctx, in.key(), adminclient.Condition{}))
}

// runList prints the resources of a kind in a namespace, or a page of the documents of a collection.
func runList(ctx context.Context, s *commands, client *adminclient.Client, in *input) error {
	if in.kind.Scope == resource.InCollection {
		return listDocuments(ctx, s, client, in)
	}

	// The scope is all of a resource's key but its name: the namespace, if the kind has one.
	keyFields := in.kind.KeyFields()
	nameField := keyFields[len(keyFields)-1]
	var scope []string
	for _, name := range without(keyFields, nameField) {
		scope = append(scope, in.stringValue(name))
	}

	data, err := client.List(ctx, in.kind, scope...)
	if err != nil {
		return err
	}
	return s.printStored(ctx, client, in, data)
}

func runGet(ctx context.Context, s *commands, client *adminclient.Client, in *input) error {
	data, err := client.Get(ctx, in.key())
	if err != nil {
		return err
	}
	return s.printStored(ctx, client, in, data)
}

// subresourceVerb returns the verb that shows a subresource, such as the health of a service.
func subresourceVerb(name, short string) verb {
	run := func(ctx context.Context, s *commands, client *adminclient.Client, in *input) error {
		data, err := client.Get(ctx, in.key(), name)
		if err != nil {
			return err
		}
		return s.PrintData(data)
	}
	return verb{name: name, short: short, fields: keyFieldNames, run: run}
}

// maxLinkedNames is the most referring resources that an error names.
const maxLinkedNames = 5

// nameLinkedResourcesInError adds names to an error such as "routes still linked", with which the server refuses to
// delete key. It returns other errors unchanged.
func nameLinkedResourcesInError(ctx context.Context, client *adminclient.Client, key resource.Key, err error) error {
	if resource.CodeOf(err) != resource.InUse {
		return err
	}

	// Only the message says which kind refers to the resource.
	kindIndex := slices.IndexFunc(resource.AllKinds, func(k *resource.Kind) bool {
		return k.Scope != resource.InCollection && resource.IsStillLinkedBy(err.Error(), k)
	})
	if kindIndex < 0 {
		return err
	}

	names := referrerNames(ctx, client, resource.AllKinds[kindIndex], key)
	if len(names) == 0 {
		return err
	}
	if len(names) > maxLinkedNames {
		names = append(names[:maxLinkedNames], fmt.Sprintf("and %d more", len(names)-maxLinkedNames))
	}
	return fmt.Errorf("%w: %s", err, strings.Join(names, ", "))
}

// referrerNames returns the printable names of the resources of a kind that refer to key. Resources that cannot be read
// are left out.
func referrerNames(ctx context.Context, client *adminclient.Client, kind *resource.Kind, key resource.Key) []string {
	pointsToKey := func(r resource.Reference) bool { return r.Target == key }
	namespace := cmp.Or(key.Namespace, key.Name) // the key of a namespace has only a Name

	var names []string
	_ = plan.EachResource(ctx, client.WithoutTracing(), kind, namespace, func(data json.RawMessage) error {
		obj, err := resource.Decode(kind, data, resource.Lenient)
		if err == nil && slices.ContainsFunc(obj.References(), pointsToKey) {
			names = append(names, display.SafeLine(obj.Key().Name))
		}
		return nil
	})
	return names
}
