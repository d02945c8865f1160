//lint:file-ignore ST1005 This shows that a check can be turned off for a file.

package faulty

import "errors"

var ErrExcused = errors.New("Capital letters")
