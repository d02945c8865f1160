package story

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// noRack stands for the rack of a broker that has none.
const noRack = "-"

// Units of sizes.
const (
	KiB = 1 << 10
	MiB = 1 << 20
)

// formatField returns the text of one field of the step.
func (s Step) formatField(field string) string {
	switch field {
	case "brokers":
		return List(s.Brokers)
	case "others":
		return List(s.Others)
	case "racks":
		return formatRacks(s.Racks)
	case "topic":
		return s.Topic
	case "partition":
		return strconv.Itoa(s.Partition)
	case "count":
		return strconv.Itoa(s.Count)
	case "replicas":
		return strconv.Itoa(s.Replicas)
	case "library":
		return string(s.Library)
	case "group":
		return s.Group
	case "name":
		return s.Name
	case "move":
		return s.Move
	case "seed":
		return strconv.Itoa(s.Seed)
	case "number":
		return strconv.Itoa(s.Number)
	case "text":
		return s.Text
	case "pattern":
		return s.Pattern
	case "label":
		return s.Label
	case "who":
		return s.Who
	case "statistic":
		return s.Statistic
	case "part":
		return string(s.Part)
	case "duration":
		return formatDuration(s.Duration)
	case "bytes":
		return formatBytes(s.Bytes)
	}
	panic("a form has the unknown field " + field)
}

// parseField sets one field of the step from its text.
func (s *Step) parseField(field, text string) (err error) {
	switch field {
	case "brokers":
		s.Brokers, err = parseBrokers(text)
	case "others":
		s.Others, err = parseBrokers(text)
	case "racks":
		s.Racks = parseRacks(text)
	case "topic":
		s.Topic = text
	case "partition":
		s.Partition, err = parseNumber(text, 0)
	case "count":
		s.Count, err = parseNumber(text, 1)
	case "replicas":
		s.Replicas, err = parseNumber(text, 1)
	case "library":
		s.Library, err = parseChoice(text, Libraries)
	case "group":
		s.Group = text
	case "name":
		s.Name, err = parseName(text)
	case "move":
		s.Move, err = parseChoice(text, Moves)
	case "seed":
		s.Seed, err = parseNumber(text, 0)
	case "number":
		s.Number, err = parseLargeNumber(text)
	case "text":
		s.Text = text
	case "pattern":
		s.Pattern = text
		_, err = regexp.Compile(text)
	case "label":
		s.Label, err = parseName(text)
	case "who":
		s.Who, err = parseChoice(text, []string{WhoBrokers, WhoTwins})
	case "statistic":
		s.Statistic, err = parseChoice(text, []string{Median, Longest})
	case "part":
		s.Part, err = parseChoice(text, Parts)
	case "duration":
		s.Duration, err = parseDuration(text)
	case "bytes":
		s.Bytes, err = parseBytes(text)
	}
	return err
}

// List returns node ids with commas between them, as stories and commands take them.
func List(brokers []int) string {
	var texts []string
	for _, id := range brokers {
		texts = append(texts, strconv.Itoa(id))
	}
	return strings.Join(texts, ",")
}

func parseBrokers(text string) ([]int, error) {
	var brokers []int
	for item := range strings.SplitSeq(text, ",") {
		id, err := parseNumber(item, 1)
		if err != nil {
			return nil, err
		}
		if slices.Contains(brokers, id) {
			return nil, fmt.Errorf("broker %d is named twice", id)
		}
		brokers = append(brokers, id)
	}
	return brokers, nil
}

func parseNumber(text string, least int) (int, error) {
	const most = 99

	n, err := strconv.Atoi(text)
	if err != nil || n < least || n > most {
		return 0, fmt.Errorf("%q is not a number from %d to %d", text, least, most)
	}
	return n, nil
}

func parseLargeNumber(text string) (int, error) {
	n, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return 0, fmt.Errorf("%q is not a number from 0 to 65535", text)
	}
	return int(n), nil
}

var validName = regexp.MustCompile(`^[a-z][a-z0-9]*$`)

func parseName(text string) (string, error) {
	if !validName.MatchString(text) {
		return "", fmt.Errorf("%q is not a name such as shop or clerk2", text)
	}
	return text, nil
}

func parseChoice[T ~string](text string, choices []T) (T, error) {
	if !slices.Contains(choices, T(text)) {
		return "", fmt.Errorf("%q is not one of %q", text, choices)
	}
	return T(text), nil
}

func formatRacks(racks []string) string {
	texts := slices.Clone(racks)
	for i, rack := range texts {
		if rack == "" {
			texts[i] = noRack
		}
	}
	return strings.Join(texts, ",")
}

func parseRacks(text string) []string {
	racks := strings.Split(text, ",")
	for i, rack := range racks {
		if rack == noRack {
			racks[i] = ""
		}
	}
	return racks
}

// formatDuration returns a duration in the largest unit of which it is a multiple.
func formatDuration(d time.Duration) string {
	switch {
	case d == 0:
		return "0s"
	case d%time.Hour == 0:
		return fmt.Sprintf("%dh", d/time.Hour)
	case d%time.Minute == 0:
		return fmt.Sprintf("%dm", d/time.Minute)
	case d%time.Second == 0:
		return fmt.Sprintf("%ds", d/time.Second)
	}
	return d.String()
}

func parseDuration(text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if err != nil {
		return 0, fmt.Errorf("%q is not a time such as 400ms, 90s or 14h", text)
	}
	return d, nil
}

func formatBytes(bytes int64) string {
	if bytes%MiB == 0 {
		return fmt.Sprintf("%dMiB", bytes/MiB)
	}
	return fmt.Sprintf("%dKiB", bytes/KiB)
}

func parseBytes(text string) (int64, error) {
	for unit, size := range map[string]int64{"KiB": KiB, "MiB": MiB} {
		digits, hasUnit := strings.CutSuffix(text, unit)
		n, err := strconv.ParseUint(digits, 10, 20)
		if hasUnit && err == nil && n > 0 {
			return int64(n) * size, nil
		}
	}
	return 0, fmt.Errorf("%q is not a size such as 64KiB or 8MiB", text)
}
