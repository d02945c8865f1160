package archive

// Reserve prepares for an Append of so many bytes. A log of more than a block gets the memory of a
// whole chunk at once: to grow it batch by batch would take half of a backup's processor time.
func (p *PartitionWriter) Reserve(size int) {
	p.blocks.chunkBytes = p.w.chunkBytes

	// Append uploads a full chunk, and puts the rest into the same memory.
	leftInChunk := max(p.w.chunkBytes-p.blocks.Len(), 0)
	p.blocks.Room(min(size, leftInChunk))
}

// Release gives the memory to later partitions, once Close has succeeded.
func (p *PartitionWriter) Release() { p.blocks.Release() }
