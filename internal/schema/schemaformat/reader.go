package schemaformat

import "github.com/millrace/millrace/internal/schema/schemaformat/typed"

// NewReader returns a reader that gives the schema's type as a tree, and its payloads as typed values.
func (s *Schema) NewReader() (_ typed.Reader, err error) {
	defer recoverAsError(&err)

	reader, err := s.format.NewReader()
	if err != nil {
		return nil, err
	}
	return recoveringReader{reader}, nil
}

// recoveringReader turns a library's panic into an error, as Decode does.
type recoveringReader struct{ typed.Reader }

// Read implements typed.Reader.
func (r recoveringReader) Read(payload []byte, into *typed.Record) (_ *typed.Type, err error) {
	defer recoverAsError(&err)
	return r.Reader.Read(payload, into)
}
