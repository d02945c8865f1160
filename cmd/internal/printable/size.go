package printable

import "fmt"

// Size is a number of bytes for people.
func Size(n int64) string {
	switch {
	case n >= 1e9:
		return fmt.Sprintf("%.1f GB", float64(n)/1e9)
	case n >= 1e6:
		return fmt.Sprintf("%.0f MB", float64(n)/1e6)
	case n > 0 && n < 1e3:
		return fmt.Sprintf("%d B", n)
	}
	return fmt.Sprintf("%d kB", n/1e3)
}
