package metagroup

import "testing"

func FuzzDecodeHello(f *testing.F) {
	f.Add([]byte(`{"address":"a:1","list":["a:1","b:1"],"member":true,"you":{"incarnation":"00000000000000ff","starts":3},"up":{"replica":"1/00000000000000ff","last_term":1,"last_index":2}}`))
	f.Add([]byte("null"))
	f.Fuzz(func(t *testing.T, data []byte) { _, _ = decodeHello(data) })
}
