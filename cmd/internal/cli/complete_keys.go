package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/configkeys"
)

// keyChoice says which configuration keys a command takes.
type keyChoice struct{ ofTopic, alterable bool }

var (
	newTopicKeys    = keyChoice{ofTopic: true}
	alterTopicKeys  = keyChoice{ofTopic: true, alterable: true}
	allBrokerKeys   = keyChoice{}
	alterBrokerKeys = keyChoice{alterable: true}
)

func (c keyChoice) keys() []configkeys.Key {
	return slices.DeleteFunc(configkeys.All(), func(k configkeys.Key) bool { return k.OfTopic != c.ofTopic || c.alterable && !k.Alterable })
}

// completeNames offers the keys that are not on the command line yet.
func (c keyChoice) completeNames(_ *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	var names []string
	for _, k := range c.keys() {
		names = append(names, k.Name)
	}
	return offer(names, args, typed)
}

// completePairs offers key=, and after that the values of a key that has only a few.
func (c keyChoice) completePairs(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
	key, value, hasValue := strings.Cut(typed, "=")
	if !hasValue {
		names, directive := c.completeNames(cmd, nil, typed)
		for i := range names {
			names[i] += "="
		}
		return names, directive | cobra.ShellCompDirectiveNoSpace
	}
	var pairs []string
	for _, k := range c.keys() {
		for _, v := range k.Values {
			if k.Name == key && strings.HasPrefix(v, value) {
				pairs = append(pairs, key+"="+v)
			}
		}
	}
	return pairs, cobra.ShellCompDirectiveNoFileComp
}
