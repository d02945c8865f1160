package app

import (
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/rules"
)

// SelectTopics is [rules.TopicGlobs.Select], with advice for a glob that matches nothing.
func SelectTopics(globs rules.TopicGlobs, topics []string) ([]string, error) {
	selected, err := globs.Select(topics)
	if unmatched, ok := errors.AsType[*rules.UnmatchedGlobError](err); ok {
		hint := strings.TrimSpace(Nearest(unmatched.Glob, topics) + " " + rules.GlobHint + "; " + HintListTopics)
		return nil, Advise(err, hint).Named(kerr.UnknownTopicOrPartition.Message)
	}
	return selected, err
}
