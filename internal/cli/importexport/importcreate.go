package importexport

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/plan"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// creation is an import of files without a project. It only creates resources. If it would change a stored one, it
// stops, and shows the command that does so with a project.
type creation struct {
	*importer
	cmd    *cobra.Command
	target *importTarget

	projectName  string   // the name to suggest, unless a project has it
	projectFlags []string // what the suggested command needs besides --project
}

// prepare marks the imported resources, and returns them with their namespace if that is new. It refuses the changes
// that a plan would not show, because the server rejects them or the files do not list the resource.
func (c creation) prepare(imported []resource.Object) ([]resource.Object, error) {
	replaced := c.target.DisplacedRoutes(imported)
	for _, obj := range imported {
		stored := c.target.StoredResource(obj.Key())
		if stored != nil && stored.Metadata().Project != "" {
			return nil, fmt.Errorf(
				"%s belongs to the project %s; pass --project, or use another name",
				obj.Key(), stored.Metadata().Project,
			)
		}
		if hasOtherHash(stored, obj) {
			replaced = append(replaced, obj.Key())
		}
	}

	c.session.Warn(c.target.UnadoptedWarnings(imported, c.prune)...)
	if len(replaced) > 0 {
		return nil, c.refuse("replace", replaced)
	}
	if removed := c.target.Removals(imported, c.prune); len(removed) > 0 {
		return nil, c.refuse("remove", removed)
	}

	c.target.Mark(imported)
	if !c.target.exists {
		return append([]resource.Object{c.target.namespace}, imported...), nil
	}
	return imported, nil
}

// hasOtherHash reports whether two resources are API keys with different values. The stored value may be imported under
// the same name too, which the server would report only as a duplicate.
func hasOtherHash(stored, imported resource.Object) bool {
	storedKey, isKey := stored.(*resource.APIKey)
	importedKey, _ := imported.(*resource.APIKey)
	return isKey && storedKey.Hash != importedKey.Hash
}

// store plans the result of [creation.prepare], and applies the plan unless it changes a stored resource.
func (c creation) store(objs []resource.Object) error {
	p, err := c.planSkippingRejected(c.cmd.Context(), c.target.client, objs)
	if err != nil {
		return err
	}

	var replaced []resource.Key
	for i, op := range p.Ops {
		if p.Effects.PerOperation[i].Action == adminapi.Changed {
			replaced = append(replaced, op.Put.Key())
		}
	}
	if len(replaced) > 0 {
		return c.refuse("replace", replaced)
	}

	if p.Effects.TokenIsReadOnly && !c.dryRun {
		return plan.ErrReadOnly
	}
	return c.confirmAndApply(c.cmd, c.target.client, []*plan.Plan{p})
}

// refuse returns the error for an import that would do something, which verb names, to stored resources.
func (c creation) refuse(verb string, keys []resource.Key) error {
	project, err := c.unusedProjectName()
	if err != nil {
		return err
	}

	names := make([]string, len(keys))
	for i, key := range keys {
		names[i] = key.String()
	}
	return fmt.Errorf(
		"an import without --project only creates resources, but this one would %s %s; nothing was stored\n"+
			"if the files are a new version of what is stored, import them as a project, which replaces your edits:\n"+
			"  %s",
		verb, display.JoinFirstFew(names), c.commandWith(project),
	)
}

// unusedProjectName returns a name that no project has, because an import deletes its project's other members.
func (c creation) unusedProjectName() (string, error) {
	nothingListed := slices.Values([]resource.Key{})
	name := c.projectName
	for n := 2; ; n++ {
		id, err := resource.ProjectID(name, c.session.Flags.Namespace)
		if err != nil {
			return "", err
		}

		members, err := c.target.client.FetchUnlistedMembers(c.cmd.Context(), id, nothingListed)
		if err != nil {
			return "", fmt.Errorf("look for a project named %s: %w", name, err)
		}
		if len(members.PerOperation) == 0 {
			return name, nil
		}
		name = fmt.Sprintf("%.64s-%d", c.projectName, n)
	}
}

// commandWith returns the running command line, with --project added. It has … in place of credentials.
func (c creation) commandWith(project string) string {
	words := []string{c.cmd.CommandPath()}
	for _, arg := range c.cmd.Flags().Args() {
		words = append(words, quoteForShell(arg))
	}
	c.cmd.Flags().Visit(func(flag *pflag.Flag) { words = append(words, flagWords(flag)...) })

	words = append(words, c.projectFlags...)
	words = append(words, "--project", project)
	return display.SafeLine(strings.Join(words, " "))
}

// flagWords returns the words that set a flag to its current value.
func flagWords(flag *pflag.Flag) (words []string) {
	if strings.HasPrefix(flag.Name, "from") { // files make these meaningless, and they may hold credentials
		return nil
	}

	name := "--" + flag.Name
	value := flag.Value.String()
	if flag.Name == "accept" { // its value is a list
		for item := range strings.FieldsSeq(value) {
			words = append(words, name+"="+quoteForShell(item))
		}
		return words
	}

	isCredential := slices.Contains([]string{"auth", "token"}, flag.Name)
	isAddressWithLogin := flag.Name == "admin" && strings.ContainsAny(value, "@?")
	switch {
	case isCredential || isAddressWithLogin:
		return []string{name + "=…"}
	case value == flag.NoOptDefVal && value != "":
		return []string{name}
	}
	return []string{name + "=" + quoteForShell(value)}
}

var plainWord = regexp.MustCompile(`^[\w./:,@=+-]+$`)

// quoteForShell puts a word in single quotes if a shell might otherwise change it.
func quoteForShell(word string) string {
	if plainWord.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
