package lint

// These rules are about members of a project that are changed without its files.
var (
	EditedMember = define("edited-member",
		"A command, the console or an API request changes a member of a project, so the next deployment of its files "+
			"undoes the change.",
		"Make the same change in the files. If the Kubernetes controller deploys the project, change the Kubernetes "+
			"object that the warning names instead.")
	OverwrittenEdit = define("overwritten-edit",
		"The files of a project undo what a command, the console or an API request has done to a member, perhaps in "+
			"an emergency.",
		"Read that change with `dgate-cli history show`. Copy it into the files, or ignore this warning for the "+
			"resource once.")
)
