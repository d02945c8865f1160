// Package cli is the command line of Millrace. Main runs one command line and
// gives its exit code; cmd/millrace is that and os.Exit.
//
// Each noun, such as topic or connector, is a package below this one, and root.go lists them all.
// Nouns do not import each other. Package app has what all of them need, and the small packages below
// it what a few share. Everything a command gets from outside comes through [app.Environment], so
// that tests run commands in process.
//
// # Adding a command
//
//  1. Give it a file in its noun's package; topic/delete.go is a short example. All have one shape:
//     an options struct, a constructor that parses flags and arguments into it, and a method run.
//     The command only parses, calls the SDK or server/admin, and shows. Rules go in internal/rules,
//     and a request that neither of those sends in internal/ops.
//  2. Connect with [app.App.Request], and print with [app.App.Print], which knows --format. Write a
//     Short text and at least two examples, the simplest first. Only --help shows the Long text. If
//     the command has many flags, name those that -h is to describe in [app.CommonFlags].
//  3. Say with [app.App.Declare] which permissions it needs, or that it asks no cluster. A top-level
//     command names its heading in the help there, too.
//  4. Add it to its parent's AddCommand. A top-level command goes in root.go, and in the table of
//     docs/cli/README.md.
//  5. Test it here, through [Main] against a broker. A test of its parts goes beside them.
//  6. Run "go test ./cmd/internal/cli -run TestHelpGolden -update" and "make docs".
//
// # Contract
//
//   - Data goes to standard output, everything else to standard error.
//   - --format json and yaml give one document whose fields may be added to, never
//     renamed; produce and consume give and take one object a record.
//   - The exit codes are defined in app/exit.go, and explained in docs/cli/README.md.
//   - Help begins with the usage and examples. That of -h fits 45 lines; see app/help_short.go.
//   - Errors are two lines, "error: what" and "hint: what next".
//   - Control characters in names are escaped, and those in records too when standard
//     output is a terminal; see app/escape.go.
//   - Nothing prompts when standard input is not a terminal; what destroys data
//     then needs -y.
//   - Each flag is also an environment variable MILLRACE_FLAG_NAME and a key of
//     the file named by --config: flag, then environment, then file, then default.
//     A profile ranks below the source that names it; see app/profile_choice.go.
//     What one command is to change or select must be on the command line; see app.CommandLineOnly.
package cli
