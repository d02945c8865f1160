package story

import "slices"

// Shrink returns a shorter story that still fails. It drops runs of steps, first long ones and at last
// single steps, and keeps each change after which fails reports true. It also drops the steps that a
// change makes impossible.
func Shrink(story Story, fails func(Story) bool) Story {
	for length := len(story) / 2; length >= 1; length /= 2 {
		// The later steps go first, since they often only follow the failure.
		for end := len(story); end > 0; end = min(end-length, len(story)) {
			shorter := slices.Concat(story[:max(0, end-length)], story[end:]).possibleSteps()
			if len(shorter) > 0 && fails(shorter) {
				story = shorter
			}
		}
	}
	return story
}

// possibleSteps returns the story without the steps that are not possible where they stand.
func (story Story) possibleSteps() Story {
	var kept Story
	now := NewSituation()
	for _, step := range story {
		if now.Take(step) == nil {
			kept = append(kept, step)
		}
	}

	if len(now.Brokers) == 0 {
		return nil
	}
	return kept
}
