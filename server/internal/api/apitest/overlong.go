package apitest

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/wire"
)

// appendBody appends a request to b, also with the overlong strings that kmsg refuses to encode and
// other clients send. Only the flexible versions can carry those.
func appendBody(b []byte, req kmsg.Request) []byte {
	encoded := req.AppendTo(b)
	if encoded != nil {
		return encoded
	}
	if !req.IsFlexible() {
		panic(fmt.Sprintf("version %d of %s cannot carry an overlong string", req.GetVersion(), kmsg.NameForKey(req.Key())))
	}

	originals := map[string]string{}
	wire.ReplaceStrings(req, func(s string) string {
		if len(s) <= wire.MaxStringBytes {
			return s
		}
		placeholder := fmt.Sprintf("<overlong string %d>", len(originals))
		originals[placeholder] = s
		return placeholder
	})

	encoded = req.AppendTo(b)
	wire.ReplaceStrings(req, func(s string) string { return cmp.Or(originals[s], s) })

	for placeholder, long := range originals {
		encoded = bytes.ReplaceAll(encoded, compactString(placeholder), compactString(long))
	}
	return encoded
}

func compactString(s string) []byte {
	length := binary.AppendUvarint(nil, uint64(len(s))+1)
	return append(length, s...)
}
