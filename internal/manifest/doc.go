// Package manifest reads resource files: YAML or JSON with a list of resources per kind.
//
//	project: shop
//	edition: 2027
//	services:
//	  - name: users
//	    urls: [http://localhost:9000]
//	modules:
//	  - name: auth
//	    payloadFile: auth.ts
//
//	secrets:
//	  - name: api-key
//	    data: "{env.API_KEY}"
//
// Every error is reported with its file, line and field. The package does not know what is stored. Whether references
// exist and modules compile is checked only when the resources are stored. [Writer.Write] turns resources into a file.
//
// # Source files
//
//   - manifest: [Reader.Read] and the size limits of files; start here
//   - loader: decoding the resources of one file, reading payloadFile, and skipping the files of other tools
//   - files: which files a directory or pattern stands for
//   - skipped: warnings about files that are not read, such as those in subdirectories
//   - parse: telling JSON from YAML, and explaining JSON syntax errors; yamlerrors: explaining those of YAML
//   - anchorerrors: explaining an alias without an anchor
//   - convert: YAML to JSON, with aliases, << and their limits; scalar: numbers and tags; yaml: JSON to YAML
//   - shared: the top-level keys x-…, and splicing the lists within use
//   - exclamation: the warning about a leading ! that YAML drops; joined: that about a caddy step without |
//   - placeholder: expanding {env.NAME} and {file.PATH}, which fields accept them, missing values, and the key literal
//   - standinca: the certificate that replaces a missing clientCA in checks and tests
//   - variables: which variables are allowed outside secrets, those of -e, and lists such as {env.ORIGINS...}
//   - expandjson: variables within JSON fields such as use, and the type that an unquoted one gets
//   - templates: keeping the values of variables out of plans
//   - project: the line project, and refusing credentials in a project's files
//   - edition: the defaults that the line edition selects; package required applies them to unlisted namespaces
//   - namespace: the flag -n, and refusing it if routes would lose their namespace's guards
//   - bundle: adding the files and packages that a module imports
//   - errors: merging equal errors of a file; locate: adding the file and line to errors about storing resources
//   - fieldline: finding the field that a message names; fieldpath: following a path such as urls[0] to its line
//   - keysinmessage: finding the resources in an error that does not list its problems
//   - digest: detecting that the files have changed
//   - write: writing resource files, as export does
//
// Package change decides which of the resources are stored or deleted.
package manifest
