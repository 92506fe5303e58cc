package lint

// These rules are about converting foreign files. See internal/importer.
var (
	OpenAPIUnchecked = define("openapi-unchecked",
		"The imported route does not check a part of the request as the OpenAPI description says.",
		"Check that part in the upstream, or edit the route's `validate` step.")
	OpenAPIIgnored = define("openapi-ignored",
		"A field of the OpenAPI description is unknown or malformed, and is not imported.",
		"Correct the description.")
	OpenAPISecurity = define("openapi-security",
		"An OpenAPI security requirement is skipped or only approximated, so the route may not admit the same clients "+
			"as the description.",
		"Pass `--security` and `--audience`, or add a guard to the route yourself.")
	OpenAPIServer = define("openapi-server",
		"The service of an imported route is not the server that the OpenAPI description names.",
		"Correct `servers`, or create a service and pass `--service`.")

	KongDiffers = define("kong-differs",
		"A default of Kong works differently here, or a setting belongs in the Caddyfile.",
		"Compare the behavior that the message names.")
	KongOmitted = define("kong-omitted",
		"A Kong setting was not converted. Leaving it out admits no additional client.",
		"Replace it with a policy or a module, if you need it.")
	KongBlocked = define("kong-blocked",
		"A Kong setting that may be a guard was not converted, so its routes respond with 501.",
		"Add an equivalent guard to those routes, and remove their first step, which sends the 501.")
	KongWorkspace = define("kong-workspace",
		"A Kong workspace is imported into a namespace with a different name. Other keys in that namespace may then "+
			"give access to its routes.",
		"Pass the workspace's name with `-n`, or remove `_workspace` from the file.")

	ImportUnknownOrigin = define("import-unknown-origin",
		"A route or key stays in effect, although it may come from an earlier version of the imported files.",
		"Delete it if it does. Import with `--project`, so that the server records what belongs to the files.")
	ImportConflict = define("import-conflict",
		"An import skips or takes over a resource that a user or another import created.",
		"Import files that belong together in one command, or into separate namespaces.")
	ImportKeepsEdit = define("import-keeps-edit",
		"A stored resource keeps a value that differs from the imported file.",
		"Edit the resource, or pass `--prune` to replace the value.")
	ImportLeftover = define("import-leftover",
		"A resource from an earlier import is no longer in the file, but still exists.",
		"Delete it, or pass `--prune`.")
	ImportChangesAccess = define("import-changes-access",
		"An import changes who may use a route: the route becomes public, gets other steps, or responds with 501.",
		"Review the route's `use`.")
	ImportResetsConsumer = define("import-resets-consumer",
		"An import gives a consumer a different username or another consumer's key, so its plan and data are reset.",
		"Set its plan again. Do not reorder consumers that have numbered names.")
	ImportKeepsRevocation = define("import-keeps-revocation",
		"A key in the imported file was revoked in DGate, and stays revoked.",
		"Remove it from the file, or clear its `expiresAt`.")
)
