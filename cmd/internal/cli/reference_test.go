package cli

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
)

const cliReferencePage = "../../../docs/reference/cli.md"

const cliReferenceIntroduction = `# Command reference

<!-- Generated from the commands by "make docs". Do not edit. -->

This page holds the help of every command. [The command line](../cli/README.md) explains output
formats, exit codes and the configuration file.

A flag can also be set in the environment (~--data-dir~ is ~MILLRACE_DATA_DIR~) or in the YAML file
given with ~--config~ (~data-dir: /srv/millrace~), unless it is marked *command line only*. The
command line overrides the environment, which overrides the file. For the address of the cluster,
see also [Profiles](../cli/README.md#profiles).

`

func TestReferenceCLI(t *testing.T) {
	page := cliReference(newRootCmd(&app.App{}))
	if *clitest.Update {
		if err := os.WriteFile(cliReferencePage, []byte(page), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	stored, err := os.ReadFile(cliReferencePage)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(stored), page); diff != "" {
		t.Errorf("docs/reference/cli.md is out of date; run make docs (-stored +generated):\n%s", diff)
	}
}

func TestTableOfCommandsIsComplete(t *testing.T) {
	page, err := os.ReadFile("../../../docs/cli/README.md")
	check(t, err)
	_, table, _ := strings.Cut(string(page), "| Commands | Page |")
	table, _, _ = strings.Cut(table, "\n\n")

	for _, c := range newRootCmd(&app.App{}).Commands() {
		if c.IsAvailableCommand() && !strings.Contains(table, "`"+c.Name()+"`") {
			t.Errorf("the table of commands in docs/cli/README.md lacks %s", c.Name())
		}
	}
}

func cliReference(root *cobra.Command) string {
	var page, sections strings.Builder
	page.WriteString(strings.ReplaceAll(cliReferenceIntroduction, "~", "`"))
	page.WriteString("| Command | Purpose |\n|---|---|\n")
	for _, c := range app.AllCommands(root)[1:] {
		if !c.IsAvailableCommand() {
			continue
		}
		path := c.CommandPath()
		fmt.Fprintf(&page, "| [%s](#%s) | %s |\n", strings.TrimPrefix(path, "millrace "),
			strings.ReplaceAll(path, " ", "-"), markdownText(c.Short))
		writeCommandSection(&sections, c)
	}
	page.WriteString("\n## Global flags\n\nEvery command takes these flags, and `-h` or `--help`.\n")
	writeFlagTable(&page, root.PersistentFlags())
	return page.String() + sections.String()
}

func writeCommandSection(page *strings.Builder, c *cobra.Command) {
	heading := "###"
	if c.Parent() == c.Root() {
		heading = "##"
	}
	fmt.Fprintf(page, "\n%s %s\n\n%s.\n", heading, c.CommandPath(), markdownText(c.Short))
	if len(c.Aliases) > 0 {
		fmt.Fprintf(page, "\nAliases: `%s`.\n", strings.Join(c.Aliases, "`, `"))
	}
	// The long help is laid out for a terminal, with aligned lists, so it stays preformatted.
	help := app.Description(c)
	if !c.HasSubCommands() {
		help = strings.TrimSpace("Usage: " + c.UseLine() + "\n\n" + help)
	}
	if help != "" {
		fmt.Fprintf(page, "\n```text\n%s\n```\n", help)
	}
	writeFlagTable(page, c.LocalFlags())
	if c.Example != "" {
		examples := strings.ReplaceAll("\n"+c.Example, "\n  ", "\n")
		fmt.Fprintf(page, "\n```sh%s\n```\n", examples)
	}
}

func writeFlagTable(page *strings.Builder, flags *pflag.FlagSet) {
	if !flags.HasAvailableFlags() {
		return
	}
	page.WriteString("\n| Flag | Value | Default | Meaning |\n|---|---|---|---|\n")
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		name := "`--" + f.Name + "`"
		if f.Shorthand != "" {
			name = "`-" + f.Shorthand + "`, " + name
		}
		kind, usage := app.FlagValue(f)
		meaning := markdownText(usage)
		if f.Annotations[app.NotASetting] != nil {
			meaning += " (*command line only*)"
		}
		fmt.Fprintf(page, "| %s | %s | %s | %s |\n", name, markdownText(kind), flagDefault(f), meaning)
	})
}

// flagDefault leaves out zero values, as the help does: they mean that the flag is not given.
func flagDefault(f *pflag.Flag) string {
	switch f.DefValue {
	case "", "0", "0s", "false", "[]":
		return ""
	}
	return "`" + strings.Trim(f.DefValue, "[]") + "`"
}

// markdownText escapes help text for a paragraph or a table cell.
var markdownText = strings.NewReplacer(
	`\`, `\\`, "|", `\|`, "*", `\*`, "<", `\<`, "__", `\_\_`, "\n", " ").Replace
