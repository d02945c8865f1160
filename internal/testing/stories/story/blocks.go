package story

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// A line is the words of one step, with its number in the text.
type line struct {
	number int
	words  string
}

// The first lines of the blocks that stand for their steps several times. Each ends with "end".
var (
	repeatBlock = regexp.MustCompile(`^repeat ([1-9]\d{0,2}) times$`)
	// forEachBlock has its steps once for each of the words, which takes the place of $name.
	forEachBlock = regexp.MustCompile(`^for each ([a-z]+) of (.+)$`)
)

// underLoad is short for usualLoad. Segments roll every few seconds there, so that each fault meets a roll.
var underLoad = regexp.MustCompile(`^put (\S+) with (\S+) replicas under load, with pauses of (\S+)$`)

const usualLoad = `create topic $1 with 6 partitions and $2 replicas
run "topic alter $1 -y --set segment.bytes=4194304 --set segment.ms=2000"
use loads with short time-outs
start a load of records on $1 with pauses of $3`

// linesOf returns the steps of a text, with its blocks written out.
func linesOf(text string) ([]line, error) {
	var lines []line
	for i, raw := range strings.Split(text, "\n") {
		words := strings.Join(strings.Fields(raw), " ")
		if words == "" || strings.HasPrefix(words, "#") {
			continue
		}

		for step := range strings.SplitSeq(underLoad.ReplaceAllString(words, usualLoad), "\n") {
			lines = append(lines, line{i + 1, step})
		}
	}
	return expand(lines)
}

// expand writes out the blocks among some lines.
func expand(lines []line) ([]line, error) {
	var all []line
	for len(lines) > 0 {
		first := lines[0]
		if !first.repeats() {
			all = append(all, first)
			lines = lines[1:]
			continue
		}

		end, isClosed := endOfBlock(lines)
		if !isClosed {
			return nil, fmt.Errorf("line %d: the block has no end", first.number)
		}

		rounds, err := expand(first.rounds(lines[1:end]))
		if err != nil {
			return nil, err
		}
		all = append(all, rounds...)
		lines = lines[end+1:]
	}
	return all, nil
}

func (l line) repeats() bool {
	return repeatBlock.MatchString(l.words) || forEachBlock.MatchString(l.words)
}

// endOfBlock returns the index of the line that ends the block of the first one.
func endOfBlock(lines []line) (_ int, isClosed bool) {
	depth := 0
	for i, l := range lines {
		switch {
		case l.repeats(), l.words == string(Meanwhile):
			depth++
		case l.words == string(End):
			depth--
		}
		if depth == 0 {
			return i, true
		}
	}
	return 0, false
}

// rounds returns the body of the block that a line begins, once for each round.
func (l line) rounds(body []line) []line {
	var all []line

	repeat := repeatBlock.FindStringSubmatch(l.words)
	if repeat != nil {
		times, _ := strconv.Atoi(repeat[1]) // The expression admits only a small number.
		for range times {
			all = append(all, body...)
		}
		return all
	}

	forEach := forEachBlock.FindStringSubmatch(l.words)
	variable := regexp.MustCompile(`\$` + forEach[1] + `\b`)
	for word := range strings.FieldsSeq(forEach[2]) {
		for _, step := range body {
			all = append(all, line{step.number, variable.ReplaceAllLiteralString(step.words, word)})
		}
	}
	return all
}
