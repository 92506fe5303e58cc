package session

import (
	"errors"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// Flags holds the global flags, and those that commands of several packages share.
type Flags struct {
	admin     string
	auth      string
	token     string
	Namespace string
	Output    string
	Follow    bool
	Verbose   bool
	Version   bool

	WarningOptions lint.Options // only for commands that change resources

	Unattended    bool // only for deploy
	ShowValues    bool // only for commands that print a plan
	ShowVariables bool // only for commands that read resource files
}

// The output formats.
const (
	FormatJSON   = "json"
	FormatYAML   = "yaml"
	FormatTable  = "table"
	FormatSource = "source" // the source code of a resource; only for get
	FormatValue  = "value"  // only the generated key or token
)

// Formats lists the values of --output.
var Formats = []string{FormatJSON, FormatYAML, FormatTable, FormatSource, FormatValue}

// Register adds the global flags. The address and the credentials in the environment are not used as defaults, because
// help would print them.
func (f *Flags) Register(flags *pflag.FlagSet, getenv func(string) string) {
	follow, _ := strconv.ParseBool(getenv("DGATE_FOLLOW_REDIRECTS")) // false if unset or invalid
	flags.StringVar(
		&f.admin, "admin", adminclient.DefaultAddress,
		"Caddy's admin `address`: a URL, or unix//path (env DGATE_ADMIN_API)",
	)
	flags.StringVarP(
		&f.auth, "auth", "a", "",
		"`user:password` for the admin API; prompts if the password is omitted (env DGATE_ADMIN_AUTH)",
	)
	flags.StringVar(&f.token, "token", "", "bearer `token` for the admin API (env DGATE_ADMIN_TOKEN)")
	flags.StringVarP(&f.Namespace, namespaceFlag, "n", "", "`namespace` of the resource; * lists all")
	flags.StringP(environmentFlag, "e", "", environmentForNamespace)
	flags.StringVarP(
		&f.Output,
		"output",
		"o",
		FormatJSON,
		"output `format`: json, yaml or table; source for module get; value for a new key or token; on a terminal, lists default to table",
	)
	flags.BoolVarP(&f.Follow, "follow", "f", follow, "follow redirects (env DGATE_FOLLOW_REDIRECTS)")
	flags.BoolVarP(&f.Verbose, "verbose", "V", false, "print a line for each request")
	flags.BoolVarP(&f.Version, "version", "v", false, "print the version")
}

// AllNamespaces is the namespace that stands for all of them in a listing.
const AllNamespaces = "*"

// ErrAllNamespaces is the error of a command that needs one namespace and was given [AllNamespaces].
var ErrAllNamespaces = errors.New("input error: " + AllNamespaces + " as a namespace is for list only")

// AddShowValuesFlag adds --show-values to a command that prints changes.
func (s *Session) AddShowValuesFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(
		&s.Flags.ShowValues, "show-values", false,
		"show all changed values in full, except what may be a credential; the default on a terminal",
	)
}
