// Package story is the text of what happens to a cluster, with one step to a line:
//
//	# A leader is cut off from its peers, but not from its clients.
//	begin with 3 brokers in racks a,b,c
//	create topic orders with 1 partitions and 3 replicas
//	move orders/0 to brokers 1,2,3
//	start a librdkafka producer on orders/0
//	cut brokers 1 from 2,3
//	wait 90s
//
// Each step is a [Kind], and blocks.go has the lines that stand for several steps. A [Situation] says which steps can come next. The package
// does no I/O, and knows nothing of the product.
package story

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// A Library is a client library.
type Library string

// The libraries that clients use.
const (
	FranzGo    Library = "franz-go"
	SDK        Library = "sdk"
	Librdkafka Library = "librdkafka"
	Java       Library = "java"
)

// Libraries lists them all.
var Libraries = []Library{FranzGo, SDK, Librdkafka, Java}

// A Part is some of the files in a data directory.
type Part string

// The parts that can get a wrong owner.
const (
	// Segments are the files of the newest segment of each replica.
	Segments Part = "segments"
	// Replicas are the directories of all replicas, with their files.
	Replicas Part = "replicas"
	// Contents is everything below the data directory itself.
	Contents Part = "contents"
)

// Parts lists them all.
var Parts = []Part{Segments, Replicas, Contents}

// A Step is one line of a story. It uses only the fields that its form names.
type Step struct {
	Kind Kind

	// Brokers are the node ids that the step concerns, and Others those at the far end of links.
	Brokers, Others []int
	// Racks has one entry for each broker that the step brings in, or none. "" is no rack.
	Racks []string

	Topic     string
	Partition int
	// Count is a number of brokers or of partitions.
	Count    int
	Replicas int

	Library Library
	Group   string
	Part    Part

	// Name is that of a service or a worker, and Seed decides what a service draws.
	Name string
	Seed int
	// Move is one of [Moves].
	Move string

	// Text and Pattern stand in quotes. Label is a name for what a step notes.
	Text, Pattern, Label string
	Who, Statistic       string
	Number               int

	Duration time.Duration
	Bytes    int64
}

// A Story is the steps of one run.
type Story []Step

// String returns the text that [Parse] reads.
func (story Story) String() string {
	var text strings.Builder
	for _, step := range story {
		fmt.Fprintln(&text, step)
	}
	return text.String()
}

// Has reports whether the story has a step of one of these kinds.
func (story Story) Has(kinds ...Kind) bool {
	return slices.ContainsFunc(story, func(step Step) bool { return slices.Contains(kinds, step.Kind) })
}

// Parse reads a story. It skips empty lines, and comments, which begin with #.
func Parse(text string) (Story, error) {
	var story Story
	now := NewSituation()

	lines, err := linesOf(text)
	if err != nil {
		return nil, err
	}

	for _, line := range lines {
		step, err := parseStep(line.words)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", line.number, err)
		}

		err = now.Take(step)
		if err != nil {
			return nil, fmt.Errorf("line %d: cannot %s: %w", line.number, step, err)
		}
		story = append(story, step)
	}

	if now.isInMeanwhile || now.needsCease {
		return nil, fmt.Errorf("%q needs an %q, and later %q", Meanwhile, End, Cease)
	}
	if len(now.Brokers) == 0 {
		return nil, fmt.Errorf("the story has no cluster: it needs a line such as %q", "begin with 3 brokers")
	}
	return story, nil
}
