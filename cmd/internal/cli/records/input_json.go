package records

import (
	"cmp"

	"github.com/millrace/millrace/internal/recordtext"
)

// lineHint is the advice about a line that is no record.
const lineHint = `each line is one object, such as {"key":"k","value":"text"}, as consume -f json writes it; ` +
	`to produce lines as they are, leave -f json and --format json out`

// jsonLines reads one object a line.
func (in *input) jsonLines() recordSource {
	return in.chunks("\n", in.limit(jsonFactor), func(c chunk) (*inputRecord, error) {
		r, err := recordtext.ParseJSON(in.keep(c.text))
		if err != nil {
			return nil, badInput(c.place, err, cmp.Or(recordtext.JSONHint(c.text), lineHint))
		}
		if r == nil {
			return nil, nil
		}
		return &inputRecord{Record: r.Record, hasPartition: r.HasPartition, consumed: r.Consumed, shown: r.Shown, place: c.place}, nil
	})
}
