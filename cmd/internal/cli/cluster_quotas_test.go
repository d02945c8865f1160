package cli

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

// TestQuotaUsageErrors has a line for each mistake that is found before anything is sent.
func TestQuotaUsageErrors(t *testing.T) {
	for line, want := range map[string]string{
		"set producer_byte_rate=1":                              "say whose quotas are meant",
		"delete":                                                "say whose quotas are meant",
		"list alice":                                            "--for",
		"set --for user=alice":                                  "KEY=VALUE",
		"set --for alice producer_byte_rate=1":                  "--for user=NAME",
		"set --for user=User: producer_byte_rate=1":             "names nobody",
		"set --for-each user=alice producer_byte_rate=1":        "--for-each takes no name",
		"set --for usr=alice producer_byte_rate=1":              `did you mean "user"?`,
		"set --for user=a --for-each user producer_byte_rate=1": "more than one user",
		"set --for user=* producer_byte_rate=1":                 "write --for-each user",
		"set --for user=a producer_byte_rate":                   "producer_byte_rate",
		"set --for user=a producer_bytes_rate=1":                `did you mean "producer_byte_rate"?`,
		"delete --for user=a disk":                              "the quotas are producer_byte_rate",
		"set --for user=a producer_byte_rate=fast":              "fast",
		"set --for user=a producer_byte_rate=0":                 "millrace cluster quotas delete",
		"set --for user=a request_percentage=NaN":               "want a number above 0",
		"set --for user=a request_percentage=Inf":               "want a number above 0",
		"set --for ip=10.0.0.1 connection_creation_rate=-1":     "want a number above 0",
	} {
		o := run(t, "", strings.Fields("cluster quotas "+line)...)
		if o.code != app.ExitUsage || !strings.Contains(o.err, want) {
			t.Errorf("%s: want exit %d with %q, got exit %d:\n%s", line, app.ExitUsage, want, o.code, o.err)
		}
	}
}
