package declared

import (
	"github.com/millrace/millrace/cmd/internal/yamlfile"
	"github.com/millrace/millrace/internal/protocol/principals"
)

// refuseSplitName records a fault for a list such as [CN=app,OU=eng], in which YAML has split the name of
// one certificate into several principals.
func refuseSplitName(list yamlfile.Node) {
	if !list.IsInBrackets() {
		return
	}

	items := list.List()
	for i := 1; i < len(items); i++ {
		first, second := items[i-1], items[i]
		if first.IsQuoted() || second.IsQuoted() || !principals.ContinuesName(first.Text(), second.Text()) {
			continue
		}

		list.Faultf("inside [ ], the comma makes two principals of %.80q and %.80q; put each principal's whole name in quotes",
			first.Text(), second.Text())
		return
	}
}
