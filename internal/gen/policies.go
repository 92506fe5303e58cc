package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/handlers"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// policyDirs returns the directories of the policies' packages.
func policyDirs(infos []handlers.PolicyInfo) []string {
	var dirs []string
	for _, info := range infos {
		dirs = append(dirs, strings.TrimPrefix(info.Options.PkgPath(), "github.com/dgate-io/caddy-dgate/"))
	}

	slices.Sort(dirs)
	return slices.Compact(dirs)
}

// loadPolicies describes the policies that resources can use, from the comments of their option structs.
func loadPolicies() ([]policyinfo.Policy, error) {
	infos := handlers.PolicyInfos()
	structs, err := loadStructs(policyDirs(infos)...)
	if err != nil {
		return nil, err
	}

	var all []policyinfo.Policy
	for _, info := range infos {
		structName := info.Options.String()
		if structs.types[structName] == nil {
			return nil, fmt.Errorf("%s has no comment", structName)
		}

		policy := policyinfo.Policy{
			Name:    info.Name,
			Help:    helpOf(structs.types[structName].Doc),
			Example: info.Example,
			Options: []policyinfo.Option{},
		}

		for _, f := range structs.fields(structName) {
			if !f.siteOnly { // resources cannot use the other options
				policy.Options = append(policy.Options, optionFromComment(f.name, f.typ, f.doc))
			}
		}

		// A policy without options that decodes itself is written as a plain string.
		policy.TakesString = len(policy.Options) == 0 &&
			reflect.PointerTo(info.Options).Implements(reflect.TypeFor[json.Unmarshaler]())
		all = append(all, policy)
	}
	return all, nil
}

// optionFromComment describes an option. A final sentence "Default: …" or "Required." moves from its comment to the
// field of that name.
func optionFromComment(name, typ, comment string) policyinfo.Option {
	option := policyinfo.Option{Name: name, Type: typ, Help: strings.Join(strings.Fields(comment), " ")}
	if match := defaultText.FindStringSubmatch(option.Help); match != nil {
		sentence, value := match[0], match[1]
		option.Default = value
		option.Help = strings.Replace(option.Help, sentence, "", 1)
	}
	option.Help, option.Required = strings.CutSuffix(option.Help, " Required.")
	return option
}

var (
	// defaultText matches the last sentence of an option's comment, if that gives the default value.
	defaultText = regexp.MustCompile(` Default: (.*)\.$`)
	// leadingName matches the name of the struct at the beginning of its comment.
	leadingName = regexp.MustCompile(`^\w+ `)
)

// helpOf is the first paragraph of a comment, without the name that it begins with.
func helpOf(doc string) string {
	first, _, _ := strings.Cut(doc, "\n\n")
	text := leadingName.ReplaceAllString(strings.Join(strings.Fields(first), " "), "")
	return capitalize(text)
}

// policyList returns the descriptions of the policies as JSON, for programs to display.
func policyList() ([]byte, error) {
	all, err := loadPolicies()
	if err != nil {
		return nil, err
	}

	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "\t")
	err = enc.Encode(all)
	return b.Bytes(), err
}

// declareSteps writes the TypeScript types for the elements of a `use` list.
func declareSteps(b *bytes.Buffer) error {
	all, err := loadPolicies()
	if err != nil {
		return err
	}

	b.WriteString(
		"\ndeclare namespace DGate {\n\t/** The policies that `use` can list, with their options. */\n\tinterface Policies {\n",
	)
	for _, p := range all {
		if err := declarePolicy(b, p); err != nil {
			return err
		}
	}

	b.WriteString(`	}

	/** An element of ` + "`use`" + `: a policy, or a module whose hooks run. */
	type Step = {
		/** Run the step only for requests that match this expression, such as method('POST'). */
		when?: string;
	} & (
		| ({ module: string; options?: Record<string, unknown> } & { [Other in keyof Policies]?: never })
		| { [Name in keyof Policies]: { [This in Name]: Policies[Name] } & { [Other in Exclude<keyof Policies, Name> | "module" | "options"]?: never } }[keyof Policies]
	);
}
`)
	return nil
}

// declarePolicy writes the member of the TypeScript interface Policies for one policy.
func declarePolicy(b *bytes.Buffer, p policyinfo.Policy) error {
	fmt.Fprintf(b, "\t\t/** %s */\n\t\t%q: ", p.Help, p.Name)
	if len(p.Options) == 0 { // its step has a string in place of options
		b.WriteString("string;\n")
		return nil
	}

	b.WriteString("{\n")
	for _, o := range p.Options {
		tsType, known := optionTypes[o.Type]
		if !known {
			return fmt.Errorf("%s.%s: the type %q is not among optionTypes", p.Name, o.Name, o.Type)
		}

		help := o.Help
		if o.Default != "" {
			help += " Default: " + o.Default + "."
		}
		optional := "?"
		if o.Required {
			optional = ""
		}
		fmt.Fprintf(b, "\t\t\t/** %s */\n\t\t\t%s%s: %s;\n", help, o.Name, optional, tsType)
	}
	b.WriteString("\t\t};\n")
	return nil
}

// optionTypes are the types of options in TypeScript.
var optionTypes = map[string]string{
	"string":                         "string",
	"bool":                           "boolean",
	"integer":                        "number",
	"duration":                       "string | number",
	"size":                           "string | number",
	"JSON":                           "unknown",
	"object of JSON":                 "Record<string, unknown>",
	"object of list of object":       "{ [name: string]: Record<string, any>[] }",
	"object of integer":              "Record<string, number>",
	"object of integer or unlimited": `Record<string, number | "unlimited">`,
	"object of string":               "Record<string, string>",
	"string, or list of string":      "string | string[]",
}
