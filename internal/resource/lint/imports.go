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
		"Pass `--security`, or add a guard to the route yourself.")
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

	ImportChangesAccess = define("import-changes-access",
		"An import gives a new service the steps of an existing one, so that its routes do not bypass them.",
		"Review the new service's `use`.")
	ImportKeepsRevocation = define("import-keeps-revocation",
		"A key in the imported file was revoked in DGate, and stays revoked.",
		"Remove it from the file, or clear its `expiresAt`.")
)
