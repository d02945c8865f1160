package datafile

// SetPageBytes lets few rows fill many pages.
func (w *Writer) SetPageBytes(size int) {
	for i := range w.columns {
		w.columns[i].pageBytes = size
	}
}

// RepairChecksum makes a changed file pass the checksum in its footer.
func RepairChecksum(data []byte) {
	stored, computed := fileChecksum(data)
	copy(stored, computed)
}
