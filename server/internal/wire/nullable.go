package wire

// Text returns the value of a nullable string, or "" for null.
func Text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// Nullable returns s as a nullable string, which is null for "".
func Nullable(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}
