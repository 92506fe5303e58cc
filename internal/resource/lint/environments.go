package lint

// These rules are about files that describe several environments.
var (
	NamespaceLeftBehind = define("namespace-left-behind",
		"`-n` puts the resources into another namespace, but does not affect a namespace entry that has a `name`. "+
			"That entry's settings go to the namespace that it names, and not to the one with the resources.",
		"Remove the entry's `name`, so that it describes [the namespace of `-n`](../environments.md).")
	ProjectElsewhere = define("project-elsewhere",
		"The `project` line and `-n` name different namespaces, so the values of one environment can reach another.",
		"Remove the namespace from that line and from the resources, or write the files with `export --portable`.")
	VariableAsText = define("variable-as-text",
		"A field such as `data` or `tags` refers to an environment variable that the file may not read, so the "+
			"placeholder is stored as text.",
		"Pass `-e` or `--env NAME`, or list it in the Caddyfile's `env`. To keep the text, add `literal: true`.")
)
