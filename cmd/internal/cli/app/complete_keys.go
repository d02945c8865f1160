package app

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/internal/configs"
)

// KeyChoice says which configuration keys a command takes.
type KeyChoice struct{ ofTopic, alterable bool }

var (
	newTopicKeys    = KeyChoice{ofTopic: true}
	AlterTopicKeys  = KeyChoice{ofTopic: true, alterable: true}
	AllBrokerKeys   = KeyChoice{}
	AlterBrokerKeys = KeyChoice{alterable: true}
)

func (c KeyChoice) keys() []configs.Key {
	return slices.DeleteFunc(configs.Keys(), func(k configs.Key) bool { return k.OfTopic != c.ofTopic || c.alterable && !k.Alterable })
}

// CompleteNames offers the keys that are not on the command line yet.
func (c KeyChoice) CompleteNames(_ *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	var names []string
	for _, k := range c.keys() {
		names = append(names, k.Name)
	}
	return Offer(names, args, typed)
}

// CompletePairs offers key=, and after that the values of a key that has only a few.
func (c KeyChoice) CompletePairs(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
	key, value, hasValue := strings.Cut(typed, "=")
	if !hasValue {
		names, directive := c.CompleteNames(cmd, nil, typed)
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
