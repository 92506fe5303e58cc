package lint

// These rules are about the files of a project, and what they no longer list.
var (
	MixedEditions = define("mixed-editions",
		"Only some files of a project have the line `edition`. The others keep the older defaults, so a service or "+
			"module changes its behavior when you move it between them.",
		"Add the [edition](../resource-files.md#the-edition) to each file, and review the plan. Ignore this warning "+
			"for files that an import generates.")
	EditionChangesOthers = define("edition-changes-others",
		"A file with an edition lists a namespace, which turns on the safe defaults for other people's routes too. "+
			"Those may then reject requests, or send another `Host`.",
		"Write the settings in the namespace's entry: the new values if those routes are ready, or else the current "+
			"ones. The message has both.")
	StillInEffect = define("still-in-effect",
		"A resource was removed from its files, but not from the gateway. A removed key or route keeps working.",
		"Declare a [project](../resource-files.md#projects) and apply it with `--prune`, or delete the resource.")
	StillNeeded = define("still-needed",
		"A project no longer lists a resource, but it is not deleted because something else depends on it, such as a "+
			"document on its collection or an issued key on its consumer.",
		"Delete what depends on it and apply the project again, or list the resource again.")
	ReplacedLeftover = define("replaced-leftover",
		"Caddy has deleted a resource that its files used to list, because it conflicts with one that they list now.",
		"Nothing, if you renamed it. Declare a [project](../resource-files.md#projects), which expects renames.")
	PrunesUnfiled = define("prunes-unfiled",
		"Without a project, `--prune` also deletes what commands have created, such as the keys of customers.",
		"Declare a [project](../resource-files.md#projects), which deletes only its own resources.")
	NamespaceVacated = define("namespace-vacated",
		"`--prune` deletes all that a project has in a namespace. The files may be those of another environment.",
		"Give each environment its own `-n` or project name. Ignore this warning if the project is moving.")
	SkippedFile = define("skipped-file",
		"A resource file is not read, because it is in a subdirectory or a pattern misses its extension. "+
			"Pruning deletes the resources that were moved there.",
		"Move or rename the file, or name it too. If it is not meant to be applied, ignore this warning, or begin the "+
			"name of its directory with a dot.")
	LeftInProject = define(
		"left-in-project",
		"Files take over some members of a project, but do not list the others. After a rename, nothing prunes those.",
		"List the resource until the project is renamed, or delete it. Ignore this warning if both projects stay in use.",
	)
	AdoptionMovesRoute = define("adoption-moves-route",
		"Files take over another project's route and change its paths. Two unrelated routes may just share a name.",
		"Rename your route, and omit `--adopt`.")
	ProjectNotRecorded = define("project-not-recorded",
		"Some nodes do not know projects yet, so Caddy applies its files without deleting anything.",
		"Finish the upgrade.")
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
