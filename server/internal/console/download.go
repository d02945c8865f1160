package console

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"mime"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/server/internal/acl"
	"github.com/millrace/millrace/server/internal/gateway"
	"github.com/millrace/millrace/server/internal/web"
	"github.com/millrace/millrace/server/recordtext"
)

func (p *page) beginDownload(mediaType, name string) {
	p.W.Header().Set("Content-Type", mediaType)
	p.W.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
	p.status = 0
}

// download sends a value as it is stored, whatever its headers say of its type.
func download(p *page) error {
	return p.withRecord(func(r *kgo.Record) error {
		p.beginDownload("application/octet-stream", fmt.Sprintf("%s-%d-%d.bin", r.Topic, r.Partition, r.Offset))
		_, _ = p.Write(r.Value) // fails only if the client is gone
		return nil
	})
}

// export sends the records that a page lists, whole. It gathers them first, so that a file is complete.
func export(p *page) error {
	const maxRecords, maxBytes = 2000, 16 << 20
	p.Title = "Export"
	topic, err := p.openTopic(acl.Read)
	if err == nil {
		err = p.readForm()
	}
	if err != nil {
		return err
	}
	var out bytes.Buffer
	write, mediaType, extension := recordtext.AppendJSON, "application/x-ndjson", ".ndjson"
	if p.word("format") == "csv" {
		write, mediaType, extension = appendCSV, "text/csv; charset=utf-8", ".csv"
		out.WriteString("\ufeffpartition,offset,timestamp,key,value,encoding,headers\n") // spreadsheets need the mark
	}
	for i, place := range p.posted["record"] {
		partition, offset, _ := strings.Cut(place, ":")
		err := p.withRecordAt(topic, partition, offset, func(r *kgo.Record) error {
			before := out.Len()
			if i < maxRecords && before+gateway.Memory(r) <= maxBytes {
				return cmp.Or(write(&out, r), p.Reserve(out.Len()-before))
			}
			return web.Invalid("an export has %d records and %d MiB at most", maxRecords, maxBytes>>20).WithHint("use: " + commandOn("consume", r.Topic, "-e", "-f", "json"))
		})
		if err != nil {
			return err
		}
	}
	p.beginDownload(mediaType, topic.Name()+extension)
	_, _ = p.Write(out.Bytes()) // fails only if the client is gone
	return nil
}

func appendCSV(out *bytes.Buffer, r *kgo.Record) error {
	content, at := recordtext.ContentOf(r), ""
	if content.Timestamp != nil {
		at = content.Timestamp.Format(time.RFC3339Nano)
	}
	headers, err := json.Marshal(content.Headers)
	return cmp.Or(err, csv.NewWriter(out).WriteAll([][]string{{fmt.Sprint(r.Partition), fmt.Sprint(r.Offset), at,
		asText(textOf(content.Key)), asText(textOf(content.Value)), content.Encoding, string(headers)}}))
}

// asText keeps a spreadsheet from taking a cell for a formula.
func asText(content string) string {
	if strings.IndexAny(strings.TrimLeft(content, " "), "=+-@\t\r\n＝＋－＠") == 0 {
		return "'" + content
	}
	return content
}
