package lint

// These rules are about members of a project that are changed without its files.
var (
	EditedMember = define("edited-member",
		"A command, the console or an API request changes a resource of the Kubernetes controller, which undoes that.",
		"Change the Kubernetes object that the warning names instead.")
	OverwrittenEdit = define("overwritten-edit",
		"A project's files undo a change that someone made with a command, the console or the API, perhaps in an "+
			"emergency. If they would overwrite a document that a module or the plain API has written, or a key that "+
			"was issued to a customer, they are refused until you ignore this warning.",
		"Read that change with `dgate-cli history show`. Copy it into the files, or ignore this warning for the "+
			"resource once.")
)
