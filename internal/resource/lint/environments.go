package lint

// These rules are about files that describe several environments.
var (
	NamespaceLeftBehind = define("namespace-left-behind",
		"`-n` moves the resources, but not a namespace that the files list by name. The copy lacks its settings, "+
			"and deploying the copy changes that namespace.",
		"Remove the entry's `name`, so that it describes [the namespace of `-n`](../environments.md).")
	ProjectElsewhere = define("project-elsewhere",
		"The line `project` names another namespace than `-n`, so the values of one environment can reach another.",
		"Remove the namespace from that line and from the resources, or write the files with `export --portable`.")
	HostClaimedTwice = define("host-claimed-twice",
		"Domains of two namespaces match one host with equal priority, so their names decide which gets its requests.",
		"Give each [environment](../environments.md) its own hosts, or raise the `priority` of one domain.")
	VariableAsText = define("variable-as-text",
		"A field such as `data` or `tags` has a variable that is not allowed, so its name is stored, not its value.",
		"Pass `--env NAME`, or list it in the Caddyfile's `env`. To keep the text, add `literal: true`.")
)
