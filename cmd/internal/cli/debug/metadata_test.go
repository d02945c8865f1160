package debug

import (
	"bytes"
	"io"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
	"github.com/millrace/millrace/replication"
)

// TestRecoverMetadataReports holds what an operator is shown, and what is missing then on the
// command line.
func TestRecoverMetadataReports(t *testing.T) {
	members := []replication.MetadataMember{{Node: 1, Address: "10.0.0.1:33145", Voter: true}, {Node: 2, Address: "10.0.0.2:33145", Voter: true},
		{Node: 3, Address: "10.0.0.3:33145", Voter: true}, {Node: 4, Address: "10.0.0.4:33145"}}
	for name, row := range map[string]struct {
		missing int
		gone    []int32
	}{"quorum": {1, []int32{2}}, "ready": {0, []int32{2, 3}}} {
		for _, format := range []string{"text", "json"} {
			var page, errors bytes.Buffer
			o := debugMetadataOptions{app: &app.App{Environment: app.Environment{Out: &page, Err: &errors}, Format: format}}
			out := MetadataOutput{Cluster: "c", Node: 1, LastTerm: 7, LastIndex: 120, DryRun: true, Missing: row.missing, Gone: row.gone, Members: members}
			if err := o.app.Print(out, func(w io.Writer) { o.write(w, out) }); err != nil {
				t.Fatal(err)
			}
			code := o.app.Report(t.Context(), o.check(out))
			clitest.Golden(t, "debug-metadata-"+name+"."+format, code, page.String(), errors.String())
		}
	}
}
