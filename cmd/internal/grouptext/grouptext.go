// Package grouptext is how the command line spells partitions, members and the lag of consumer
// groups, for people to read and to type.
package grouptext

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/client"
)

// Unknown stands for a figure that could not be found out; "-" is one that does not exist.
const Unknown = "?"

// maxPartitions bounds what ranges expand to.
const maxPartitions = 1_000_000

// Number is a count or an offset that is negative if it is not known.
func Number(n int64) string {
	if n < 0 {
		return Unknown
	}
	return strconv.FormatInt(n, 10)
}

// Age is a lag in time in at most two units, such as 0.4s, 3m20s or 2d03h. It rounds down.
func Age(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d < 0:
		return Unknown
	case d == 0:
		return "0s"
	case d < 10*time.Second:
		return fmt.Sprintf("%d.%ds", d/time.Second, d%time.Second/(time.Second/10))
	case d < time.Minute:
		return fmt.Sprintf("%ds", d/time.Second)
	case d < time.Hour:
		return fmt.Sprintf("%dm%02ds", d/time.Minute, d%time.Minute/time.Second)
	case d < day:
		return fmt.Sprintf("%dh%02dm", d/time.Hour, d%time.Hour/time.Minute)
	}
	return fmt.Sprintf("%dd%02dh", d/day, d%day/time.Hour)
}

// Seconds is a lag in time for JSON: to the millisecond, and -1 if it is not known.
func Seconds(d time.Duration) float64 {
	if d < 0 {
		return -1
	}
	return float64(d.Milliseconds()) / 1000
}

// generatedID ends the ID of a member: brokers append a UUID to its client or instance ID.
var generatedID = regexp.MustCompile(`-([0-9a-f]{8})(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// chosenID is the ID that a member of KIP-848 gives itself: a UUID in base64.
var chosenID = regexp.MustCompile(`^([\w+/-]{8})[\w+/-]{13}[AQgw](?:==)?$`)

// ShortIDs gives for each member's ID the first part of its UUID, or all of the ID if that would
// not tell it from another.
func ShortIDs(members []client.GroupMember) map[string]string {
	short, uses := map[string]string{}, map[string]int{}
	for _, m := range members {
		short[m.ID] = m.ID
		if match := generatedID.FindStringSubmatch(m.ID); match != nil {
			short[m.ID] = match[1]
		} else if match := chosenID.FindStringSubmatch(m.ID); match != nil {
			short[m.ID] = match[1]
		}
		uses[short[m.ID]]++
	}
	for id, name := range short {
		if uses[name] > 1 {
			short[id] = id
		}
	}
	return short
}

// Partitions writes sorted partitions as one word: "orders:0-3,7;users:1".
func Partitions(topics []client.TopicPartitions) string {
	words := make([]string, len(topics))
	for i, t := range topics {
		var items []string
		for rest := t.Partitions; len(rest) > 0; {
			run := 1
			for run < len(rest) && rest[run] == rest[run-1]+1 {
				run++
			}
			if run < 3 {
				items, rest = append(items, fmt.Sprint(rest[0])), rest[1:]
			} else {
				items, rest = append(items, fmt.Sprintf("%d-%d", rest[0], rest[run-1])), rest[run:]
			}
		}
		words[i] = t.Topic + ":" + strings.Join(items, ",")
	}
	return strings.Join(words, ";")
}

var partitionRange = regexp.MustCompile(`^(\d+)(?:-(\d+))?$`)

// ParseTopics reads topics, each alone or with partitions: "orders", "orders:0,2-5,users".
// Within one text a number that follows a topic with partitions is another of them, so a topic
// whose name is a number goes first.
func ParseTopics(texts ...string) (topics []client.TopicPartitions, _ error) {
	total := 0
	for _, text := range texts {
		numbered := false // the last topic of this text has partitions
		for item := range strings.SplitSeq(strings.ReplaceAll(text, ";", ","), ",") {
			item = strings.TrimSpace(item)
			if !numbered || !partitionRange.MatchString(item) {
				var topic string
				if topic, item, numbered = strings.Cut(item, ":"); topic == "" {
					return nil, fmt.Errorf("%q has a topic without a name", text)
				}
				if topics = append(topics, client.TopicPartitions{Topic: topic}); !numbered {
					continue
				}
			}
			last := &topics[len(topics)-1]
			from, to, ok := parseRange(item)
			if !ok {
				return nil, fmt.Errorf("%q is no partition of topic %q", item, last.Topic)
			}
			if total += int(min(to-from+1, maxPartitions+1)); total > maxPartitions {
				return nil, fmt.Errorf("%q names more than %d partitions", text, maxPartitions)
			}
			last.Partitions = slices.Grow(last.Partitions, int(to-from+1))
			for p := from; p <= to; p++ {
				last.Partitions = append(last.Partitions, int32(p))
			}
		}
	}
	return topics, nil
}

func parseRange(text string) (from, to uint64, ok bool) {
	first, last, isRange := strings.Cut(text, "-")
	if !isRange {
		last = first
	}
	from, fromErr := strconv.ParseUint(first, 10, 31)
	to, toErr := strconv.ParseUint(last, 10, 31)
	return from, to, fromErr == nil && toErr == nil && from <= to
}
