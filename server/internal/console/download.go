package console

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"mime"
	"slices"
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
	p.Title = "Export"
	topic, err := p.openTopic(acl.Read)
	if err == nil {
		err = p.readForm()
	}
	if err != nil {
		return err
	}
	write, mediaType, extension, head := recordtext.AppendJSON, "application/x-ndjson", ".ndjson", ""
	if p.word("format") == "csv" {
		write, mediaType, extension = appendCSV, "text/csv; charset=utf-8", ".csv"
		head = "\ufeffpartition,offset,timestamp,key,value,encoding,headers\n" // spreadsheets need the mark
	}
	texts, err := p.gather(topic, p.posted["record"], write)
	if err != nil {
		return err
	}
	p.beginDownload(mediaType, topic.Name()+extension)
	_, _ = p.Write(slices.Concat(slices.Insert(texts, 0, []byte(head))...)) // fails only if the client is gone
	return nil
}

// gather returns the texts of the listed records, each once, in the order of the list. It reads
// them in the order of the logs, so that neighbors share a fetch.
func (p *page) gather(topic *gateway.Topic, listed []string, write func(*bytes.Buffer, *kgo.Record) error) ([][]byte, error) {
	const maxRecords, maxBytes = 2000, 16 << 20
	tooLarge := web.Invalid("an export has %d records and %d MiB at most", maxRecords, maxBytes>>20).
		WithHint("use: " + commandOn("consume", topic.Name(), "-e", "-f", "json"))
	if len(listed) > maxRecords {
		return nil, tooLarge
	}
	index, byPartition := map[place]int{}, map[int32][]int64{}
	for i, text := range listed {
		partition, offset, _ := strings.Cut(text, ":")
		at, err := parsePlace(partition, offset)
		if err != nil {
			return nil, err
		}
		index[at], byPartition[at.partition] = i, append(byPartition[at.partition], at.offset)
	}
	texts, total := make([][]byte, len(listed)), 0
	for partition, offsets := range byPartition {
		slices.Sort(offsets)
		err := topic.WithRecords(p.ctx, partition, slices.Compact(offsets), func(r *kgo.Record) error {
			if total+gateway.Memory(r) > maxBytes {
				return tooLarge
			}
			var out bytes.Buffer
			err := write(&out, r)
			texts[index[place{partition, r.Offset}]], total = out.Bytes(), total+out.Len()
			return cmp.Or(err, p.Reserve(out.Len()))
		})
		if err != nil {
			return nil, err
		}
	}
	return texts, nil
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
