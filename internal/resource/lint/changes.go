package lint

// These rules are about a change as a whole: its files, its rollout, and undoing it. See internal/change.
var (
	DefinedInFile = define("defined-in-file",
		"A command changes a resource that Caddy loads from a resource file, so a reload can undo the change.",
		"Make the change in the file.")
	FileEditSkipped = define("file-edit-skipped",
		"Caddy does not apply an entry of its resource files, because a canary, a later command or a module's "+
			"write has priority.",
		"Undo the edit in the file, or apply the file with `dgate-cli apply`.")
	FileNotChecked = define("file-not-checked",
		"`caddy validate` cannot check a resource, because it refers to one that is not in the files.",
		"Add the missing resource to the files, or check against the server with `dgate-cli diff`.")

	RehearsedOwnFiles = define("rehearsed-own-files",
		"Caddy itself loads the rehearsed files, so its next start or reload applies them, even if the rehearsal "+
			"fails.",
		"Rehearse a copy of the files, or remove `resources` from the Caddyfile.")
	StaleRehearsal = define("stale-rehearsal",
		"Resources have changed since the rehearsal began, so its result may be out of date.",
		"Rehearse again.")
	CanaryNewCollection = define("canary-new-collection",
		"A collection that a canary creates does not exist until the promotion, so writes to it fail.",
		"Apply the collection first.")
	CanaryStillRunning = define("canary-still-running",
		"A change was removed from the files, but a running canary still serves it and may promote it.",
		"Run `dgate-cli candidate abort`.")

	CredentialNotReverted = define("credential-not-reverted",
		"A restore, or `revert --credentials keep`, leaves a secret, key, token, suspension or revocation list as it "+
			"is. The other resources use its current value.",
		"Use `--credentials restore` if the old value is safe.")
	NothingToUndo = define("nothing-to-undo",
		"Everything is already as it was before the change.",
		"Check the number of the change with `dgate-cli history`.")
	EmptyBackup = define("empty-backup",
		"The backup has only namespaces, so restoring it deletes all other data.",
		"Check that it is the right file.")
)
