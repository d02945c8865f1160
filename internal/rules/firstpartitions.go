package rules

import "fmt"

const firstPartitionsFormat = "millrace.first.partitions=%d"

// FirstPartitionsMetadata is what a group that began at the end commits beside its offsets: how many
// partitions the topic had then. Its later members read the others from their start.
func FirstPartitionsMetadata(count int32) string { return fmt.Sprintf(firstPartitionsFormat, count) }

// FirstPartitions reverses FirstPartitionsMetadata.
func FirstPartitions(metadata string) (count int32, found bool) {
	_, err := fmt.Sscanf(metadata, firstPartitionsFormat, &count)
	return count, err == nil && count > 0
}

// MetadataAfterSeek returns what a seek keeps of an offset's metadata. That of other programs may
// describe the old offset.
func MetadataAfterSeek(metadata string) string {
	_, hasFirst := FirstPartitions(metadata)
	if hasFirst || ParseRunMark(metadata) != (RunMark{}) {
		return metadata
	}
	return ""
}
