package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/dgate-io/caddy-dgate/handlers"
)

// The manual lists the options of a policy where it describes that policy. The author writes the head of the table,
// which names the policy, and the generator its rows.
const optionsHead = "| option of `%s` | type | default | meaning |\n| --- | --- | --- | --- |\n"

var (
	heading   = regexp.MustCompile(`(?m)^#+ (.*)`)
	codeBlock = regexp.MustCompile("(?ms)^```.*?^```")
	tableRows = regexp.MustCompile(`^(\|.*\n)*`)
)

// optionTable is the place of a policy's table in the manual.
type optionTable struct {
	path          string
	before, after []byte // the page up to the table's rows, and after them
}

// findOptionTable returns the one table of a policy's options.
func findOptionTable(policy string) (optionTable, error) {
	pages, err := filepath.Glob("docs/*.md")
	if err != nil {
		return optionTable{}, err
	}

	head := fmt.Appendf(nil, optionsHead, policy)
	var found []optionTable
	for _, path := range pages {
		page, err := os.ReadFile(path)
		if err != nil {
			return optionTable{}, err
		}
		if start := bytes.Index(page, head); start >= 0 {
			rowsStart := start + len(head)
			rowsEnd := rowsStart + len(tableRows.Find(page[rowsStart:]))
			found = append(found, optionTable{path: path, before: page[:rowsStart], after: page[rowsEnd:]})
		}
	}

	if len(found) != 1 {
		return optionTable{}, fmt.Errorf("%d pages in docs have this table, want one:\n%s", len(found), head)
	}
	return found[0], nil
}

// linkFromReference returns the address of the table's section, relative to docs/reference.
func (t optionTable) linkFromReference() string {
	prose := codeBlock.ReplaceAll(t.before, nil) // a comment in code looks like a heading
	headings := heading.FindAllSubmatch(prose, -1)
	title := string(headings[len(headings)-1][1])
	return "../" + filepath.Base(t.path) + "#" + anchor(title)
}

// fillOptionTables rewrites the rows of each policy's table.
func fillOptionTables() error {
	infos := handlers.PolicyInfos()
	structs, err := loadStructs(policyDirs(infos)...)
	if err != nil {
		return err
	}

	for _, info := range infos {
		fields := structs.fields(info.Options.String())
		if len(fields) == 0 {
			continue
		}

		table, err := findOptionTable(info.Name)
		if err != nil {
			return err
		}
		page := fmt.Appendf(nil, "%s%s%s", table.before, optionRows(fields), table.after)
		if err := writeFile(table.path, page); err != nil {
			return err
		}
	}
	return nil
}

// optionRows returns a table row for each option, including those that only sites have.
func optionRows(fields []field) string {
	var rows strings.Builder
	for _, f := range fields {
		option := optionFromComment(f.name, f.typ, f.doc)
		defaultValue := option.Default
		if option.Required {
			defaultValue = "required"
		}
		fmt.Fprintf(&rows, "| `%s` | %s | %s | %s |\n", f.name, f.typ, tableCell(defaultValue), tableCell(option.Help))
	}
	return rows.String()
}
