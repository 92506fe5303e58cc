package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dgate-io/caddy-dgate/caddymodule/command"
)

func TestCLIPageHasEveryCommandAndFlag(t *testing.T) {
	page, err := cliPage()
	if err != nil {
		t.Fatal(err)
	}

	sectionOf := func(title string) string {
		_, rest, found := strings.Cut(string(page), "# "+title+"\n")
		if !found {
			t.Errorf("the page has no heading %q", title)
		}
		section, _, _ := strings.Cut(rest, "\n##")
		return section
	}

	var checkSubcommands func(*cobra.Command)
	checkSubcommands = func(parent *cobra.Command) {
		for _, cmd := range documentedSubcommands(parent) {
			section := sectionOf(commandTitle(cmd))
			if _, link, ok := strings.Cut(section, "same flags as [`"); ok {
				title, _, _ := strings.Cut(link, "`")
				section = sectionOf(title)
			}

			cmd.LocalFlags().VisitAll(func(flag *pflag.Flag) {
				if !flag.Hidden && !strings.Contains(section, "`--"+flag.Name) {
					t.Errorf("the section for %s lacks --%s:\n%s", cmd.CommandPath(), flag.Name, section)
				}
			})
			checkSubcommands(cmd)
		}
	}
	checkSubcommands(command.Tree())
}

func TestHelpIsNotReadAsMarkup(t *testing.T) {
	const help = "- reads <dir>/a.yaml (see --file), or '*.yaml'."
	const want = "`-` reads `<dir>/a.yaml` (see `--file`), or `'*.yaml'`."
	if got := helpToMarkdown(help); got != want {
		t.Errorf("helpToMarkdown(%q) = %q, want %q", help, got, want)
	}
}

func TestLongExampleWrapsOutsideQuotes(t *testing.T) {
	const start, quoted = "dgate-cli explain GET https://shop.example.com/cart/7 -H", "'Accept: text/html'"
	const want = start + " \\\n    " + quoted
	if got := wrapCommandLine(start + " " + quoted); got != want {
		t.Errorf("the wrapped example is %q, want %q", got, want)
	}
}

func TestBarInFlagDoesNotEndItsCell(t *testing.T) {
	var flags pflag.FlagSet
	flags.String("mode", "", "`on|off`")

	const want = "| `--mode <on\\|off>` | on\\|off |\n"
	if got := flagRow(flags.Lookup("mode")); got != want {
		t.Errorf("the row for --mode is %q, want %q", got, want)
	}
}
