package lint

// These rules are about the files of a project, and what they no longer list.
var (
	MixedEditions = define("mixed-editions",
		"Only some files of a project have the line `edition`. The others keep the older defaults, so a service "+
			"changes its behavior when you move it between them.",
		"Add the [edition](../resource-files.md#the-edition) to each file, and review the plan. Ignore this warning "+
			"for files that an import generates.")
	EditionChangesOthers = define("edition-changes-others",
		"A file with `edition` lists a namespace. That turns on the safe defaults for all routes in the namespace, "+
			"including other people's. Those may then reject requests, or send a different `Host`.",
		"Write the settings in the namespace's entry: the new values if those routes are ready, or else the current "+
			"ones. The message has both.")
	StillInEffect = define("still-in-effect",
		"A resource was removed from its files, but not from the gateway. A removed key or route keeps working.",
		"Declare a [project](../projects.md) and apply it with `--prune`, or delete the resource.")
	StillNeeded = define("still-needed",
		"A project no longer lists a resource, or a revert would delete it, but it stays because something else "+
			"depends on it. For example, a collection still has documents, or a consumer still has an issued key.",
		"Delete what depends on it and apply the project again, or list the resource again.")
	ReplacedLeftover = define("replaced-leftover",
		"Caddy deleted a resource that its files used to list, because it conflicts with one that they list now.",
		"If you renamed the resource, there is nothing to do. To rename without this warning, declare a "+
			"[project](../projects.md).")
	NamespaceVacated = define("namespace-vacated",
		"`--prune` deletes all of a project's resources in a namespace. The files may be those of another "+
			"environment.",
		"Give each environment its own `-n` or project name. Ignore this warning if the project is moving.")
	SkippedFile = define("skipped-file",
		"A resource file is not read, because it is in a subdirectory or a pattern misses its extension. "+
			"`apply --prune` refuses to delete the resources that were moved there.",
		"Move or rename the file, or pass it with `-f`. In a Caddyfile, list it in `resources`. If it is not meant to "+
			"be applied, ignore this warning, or begin the name of its directory with a dot.")
	LeftInProject = define(
		"left-in-project",
		"The files take over only some of another project's resources. If you are renaming that project, the rest "+
			"stay under its old name and are never pruned.",
		"List the resource until the project is renamed, or delete it. Ignore this warning if both projects stay in use.",
	)
	AdoptionMovesRoute = define("adoption-moves-route",
		"Files take over another project's route and change its paths. Two unrelated routes may just share a name.",
		"Rename your route, and omit `--adopt`.")
)

// maxPerRule is how many findings of one rule [Findings.LimitPerRule] keeps.
const maxPerRule = 20

// LimitPerRule keeps the first findings of each rule and counts the others, for rules that can be about thousands of
// resources.
func (fs Findings) LimitPerRule() (kept Findings) {
	counts := map[Rule]int{}
	for _, f := range fs {
		counts[f.Rule]++
		if counts[f.Rule] <= maxPerRule {
			kept = append(kept, f)
		}
	}

	// The loop does not visit the summaries that it appends.
	for _, f := range kept {
		if more := counts[f.Rule] - maxPerRule; more > 0 {
			kept = append(kept, f.Rule.New("the same holds for %d more resources", more))
			delete(counts, f.Rule) // one summary for each rule
		}
	}
	return kept
}
