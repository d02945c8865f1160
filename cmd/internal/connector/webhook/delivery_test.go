package webhook

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops/connectorstatus"
	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/rules"
)

// numbered returns records with the values 0 to n-1 and some keys, and those values.
func numbered(n, keys int) (records, values []string) {
	for i := range n {
		records = append(records, fmt.Sprintf("k%d=%d", i%keys, i))
		values = append(values, strconv.Itoa(i))
	}
	return records, values
}

// checkKeyOrder fails unless the numbers of each key first arrive in rising order.
func checkKeyOrder(t testing.TB, requests []request) {
	t.Helper()
	seen := map[int]bool{}
	last := map[string]int{}

	for _, r := range requests {
		number, err := strconv.Atoi(r.data())
		if err != nil || seen[number] {
			continue
		}
		if number < last[r.Key] {
			t.Fatalf("key %s: %d first arrived after %d", r.Key, number, last[r.Key])
		}
		seen[number] = true
		last[r.Key] = number
	}
}

// expectLetter waits for the nth dead letter, and checks its value and its error.
func (r *rig) expectLetter(n int, value, cause string) *client.Record {
	r.t.Helper()
	letter := r.Read(letterTopic, n)[n-1]

	got := rules.LetterHeader(letter, client.HeaderErrorMessage)
	if string(letter.Value) != value || !strings.HasPrefix(got, cause) {
		r.t.Fatalf("the letter has %.80q and the error %q, want %.80q and %q", letter.Value, got, value, cause)
	}
	r.checkPrivate(fmt.Sprintf("%s", letter.Headers))
	return letter
}

// redrive writes a letter to the retry topic, by the rule that the commands and the console use.
func (r *rig) redrive(letter *client.Record) {
	anyTopic := func(string) (rules.LetterTarget, error) { return rules.LetterTarget{}, nil }
	record, err := rules.Redrive{From: letterTopic, ToRetryTopic: true}.Route(letter, anyTopic)
	must(r.t, err)
	must(r.t, r.client.Produce(r.t.Context(), record))
}

func TestAnOutageMakesNoDeadLetters(t *testing.T) {
	t.Parallel()
	for _, status := range []int{301, 401, 502} {
		t.Run(strconv.Itoa(status), func(t *testing.T) {
			t.Parallel()
			r := newRig(t, 2)
			records, values := numbered(12, 12)
			r.produce(records...)
			r.receiver.use(always(status))

			c := r.start("attempts: 3")
			c.await(connectorstatus.Retrying, fmt.Sprint("status ", status))
			r.receiver.awaitRequests(5 * len(records))

			r.receiver.use(always(http.StatusOK))
			r.receiver.expect(values...)
			c.await(connectorstatus.Running, "")
			r.Expect(letterTopic)
		})
	}
}

func TestAFlappingOutageMakesNoDeadLetters(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	records, values := numbered(20, 20)
	r.produce(records...)

	var letThrough atomic.Bool
	r.receiver.use(func(request, http.Header) int {
		if letThrough.Swap(false) {
			return http.StatusOK
		}
		return http.StatusBadGateway
	})

	r.start("attempts: 3")
	r.receiver.awaitRequests(len(records))
	for range 2 {
		letThrough.Store(true)
		time.Sleep(quickTiming.patience * 3 / 2)
	}

	r.receiver.use(always(http.StatusOK))
	r.receiver.expect(values...)
	r.Expect(letterTopic)
}

func TestKeyOrderOutlastsAClosedPort(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2)
	records, values := numbered(200, 7)
	r.produce(records...)
	r.receiver.server.Close()

	c := r.start("attempts: 1")
	c.await(connectorstatus.Retrying, "no connection: connection refused")
	waitUntil(t, "the lag", func() bool {
		lag := c.env.Report().LagSeconds
		return lag != nil && *lag > 0
	})

	r.receiver.reopen()
	r.receiver.expect(values...)
	checkKeyOrder(t, r.receiver.all())
	r.Expect(letterTopic)
}

func TestAPauseHoldsUpNeitherARebalanceNorAStop(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2)
	records, values := numbered(20, 20)
	r.produce(records...)
	r.receiver.use(func(_ request, header http.Header) int {
		header.Set("Retry-After", "3600")
		return http.StatusTooManyRequests
	})

	first := r.start("concurrency: 1")
	first.await(connectorstatus.Retrying, "status 429")

	second := r.start("concurrency: 1")
	second.await(connectorstatus.Retrying, "status 429")
	first.stop()
	second.stop()

	if got := len(r.receiver.all()); got != 2 {
		t.Errorf("%d requests, want one of each copy", got)
	}
	if log := first.log.String() + second.log.String(); strings.Contains(log, "DrainTimeout") {
		t.Error("a drain has timed out")
	}

	r.receiver.use(always(http.StatusOK))
	r.start()
	r.receiver.expect(values...)
	r.Expect(letterTopic)
}

func TestRetryAfterIsKept(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.produce("a=1", "b=2")

	var until atomic.Pointer[time.Time]
	r.receiver.use(func(_ request, header http.Header) int {
		if until.CompareAndSwap(nil, new(time.Now().Add(time.Second))) {
			header.Set("Retry-After", "1")
			return http.StatusServiceUnavailable
		}
		if early := time.Until(*until.Load()); early > 0 {
			t.Errorf("a request is %s early", early)
		}
		return http.StatusOK
	})

	r.start("concurrency: 1", "attempts: 1")
	r.receiver.expect("1", "2")
}

func TestARecordThatAlwaysGets503HoldsUpNoOtherKey(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.receiver.use(failing("1", http.StatusServiceUnavailable))
	r.produce("a=1", "a=2", "b=3", "c=4")

	r.start("concurrency: 1", "attempts: 1")
	r.receiver.expect("3", "4")
	r.Expect(letterTopic)
}

func TestALoneBadRecordWaitsForOtherKeysToSucceed(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.receiver.use(failing("1", http.StatusInternalServerError))
	r.produce("a=1")

	c := r.start("attempts: 2")
	c.await(connectorstatus.Retrying, "status 500")
	c.awaitWarning("the record at topic orders partition 0 offset 0 keeps failing")
	r.receiver.awaitRequests(20)
	r.receiver.expect()
	r.Expect(letterTopic)

	good := 0
	waitUntil(t, "a dead letter", func() bool {
		r.produce("b=3")
		good++
		return c.env.Report().Counters[deadLettersCounter] > 0
	})
	r.receiver.expect(slices.Repeat([]string{"3"}, good)...)
	letter := r.expectLetter(1, "1", "status 500")
	c.await(connectorstatus.Running, "status 500")

	want := strconv.Itoa(len(r.receiver.all()) - good)
	if got := rules.LetterHeader(letter, client.HeaderErrorDeliveryCount); got != want {
		t.Errorf("the letter counts %s requests, want %s", got, want)
	}
}

// TestALuckyRequestMakesNoDeadLetters has an outage that outlasts the attempts, and spares one record in
// the middle of a key's.
func TestALuckyRequestMakesNoDeadLetters(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	records, values := numbered(8, 1)
	r.produce(records...)
	r.receiver.use(func(got request, _ http.Header) int {
		if got.data() == "4" {
			return http.StatusOK
		}
		return http.StatusBadGateway
	})

	r.start("attempts: 3")
	r.receiver.awaitRequests(int(3 * quickTiming.patience / quickTiming.longest))
	r.Expect(letterTopic)

	r.receiver.use(always(http.StatusOK))
	r.receiver.expect(values...)
	checkKeyOrder(t, r.receiver.accepted())
}

func TestALetterThatIsTooLargeIsNamed(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.CreateTopic(letterTopic, 1, "max.message.bytes=100")
	r.receiver.use(always(http.StatusUnprocessableEntity))
	r.produce("a=1")

	c := r.start()
	c.await(connectorstatus.Retrying, "the dead letter of the record at topic orders partition 0 offset 0")
}

func TestAnUnknownIDOfANumbersSizeCountsAmongSchemas(t *testing.T) {
	registry := func(context.Context, schemas.Request) (schemas.Response, error) {
		return schemas.Response{Status: 404, Body: []byte(`{"error_code":40403}`)}, nil
	}
	likeNumber := append(schemas.AppendID(nil, 99), "abc"...)
	framed := append(schemas.AppendID(nil, 99), "some bytes"...)

	var undecoded []int64
	d := newDecoder(registry, func(r *client.Record, _ string) { undecoded = append(undecoded, r.Offset) })
	for offset, r := range []*client.Record{{Value: likeNumber}, {Value: framed}, {Value: likeNumber}, {Key: likeNumber}} {
		r.Offset = int64(offset)
		_, err := d.decode(t.Context(), r)
		must(t, err)
	}

	if !slices.Equal(undecoded, []int64{1, 2}) {
		t.Errorf("the offsets %d are counted, want 1 and 2", undecoded)
	}
}

func TestARedriveKeepsTheIDOfARecordFromBefore1970(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.SendRecords(&client.Record{Topic: r.topic, Value: []byte("1"), Timestamp: time.UnixMilli(-1)})
	r.receiver.use(always(http.StatusUnprocessableEntity))

	r.start()
	r.receiver.awaitRequests(1)
	r.redrive(r.expectLetter(1, "1", "status 422"))

	requests := r.receiver.awaitRequests(2)
	if requests[0].id() != requests[1].id() {
		t.Errorf("%s is redriven as %s", requests[0].body, requests[1].body)
	}
}

func TestARedriveRepeatsTheRequest(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)

	// It is larger than the topic's limit, which counts compressed bytes.
	r.CreateTopic("small", 1, "max.message.bytes=200000")
	r.topic = "small"
	large := `"` + strings.Repeat("a", 900_000) + `"`
	r.produce("a="+large, "a=2")

	r.receiver.use(failing(large, http.StatusRequestEntityTooLarge))
	c := r.start()
	r.receiver.expect("2")

	r.redrive(r.expectLetter(1, large, "status 413"))
	second := r.expectLetter(2, large, "status 413")

	r.receiver.use(always(http.StatusOK))
	r.redrive(second)
	r.receiver.expect("2", large)

	requests := r.receiver.all()
	first, last := requests[0], requests[len(requests)-1]
	if len(requests) != 4 || first.id() != last.id() || !bytes.Equal(first.body, last.body) {
		t.Errorf("%d requests, from %s %.90s to %s %.90s", len(requests), first.id(), first.body, last.id(), last.body)
	}
	if got := c.env.Report().Counters[deadLettersCounter]; got != 2 {
		t.Errorf("it has counted %d dead letters", got)
	}
}

func TestARepeatAfterA2xxHasTheSameID(t *testing.T) {
	t.Parallel()
	for _, event := range []string{"kill", "rebalance"} {
		t.Run(event, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, 2)

			// In each partition the first record stays unfinished, so the second cannot be committed.
			must(t, r.Client(manualPartitions).Produce(t.Context(),
				&client.Record{Topic: r.topic, Partition: 0, Value: []byte("0")},
				&client.Record{Topic: r.topic, Partition: 0, Value: []byte("1")},
				&client.Record{Topic: r.topic, Partition: 1, Value: []byte("0")},
				&client.Record{Topic: r.topic, Partition: 1, Value: []byte("2")}))
			r.receiver.use(failing("0", http.StatusServiceUnavailable))

			first := r.prepare()
			ctx, cancel := context.WithCancel(t.Context())
			ended := make(chan error, 1)
			go func() { ended <- first.declared.Run(ctx, first.env) }()
			defer func() { <-ended }()
			defer cancel()
			r.receiver.expect("1", "2")

			if event == "kill" {
				// Run ends without a drain.
				first.client.Close()
			}
			r.start()
			waitUntil(t, "a repeat", func() bool { return len(r.receiver.accepted()) > 2 })

			accepted := r.receiver.accepted()
			repeat := accepted[2]
			original := accepted[slices.IndexFunc(accepted, func(r request) bool { return r.data() == repeat.data() })]
			if repeat.id() != original.id() || accepted[0].id() == accepted[1].id() {
				t.Errorf("the ids are %s, %s and %s", accepted[0].id(), accepted[1].id(), repeat.id())
			}
		})
	}
}

func TestSecretsRotate(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.write("token", "Bearer old-"+private)
	r.produce("a=1")
	r.receiver.use(func(got request, _ http.Header) int {
		isSigned := got.isSignedWith(secretA) && got.isSignedWith(secretB)
		if !isSigned || got.header.Get("Authorization") != "Bearer new-"+private {
			return http.StatusUnauthorized
		}
		return http.StatusOK
	})

	c := r.start("authorization_file: token")
	c.await(connectorstatus.Retrying, "status 401")

	r.write("secret", secretB+" "+secretA)
	r.write("token", "Bearer new-"+private)
	r.receiver.expect("1")
}

func TestARegistryOutageMakesNoDeadLetters(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)

	register := func(subject, schema string) []byte {
		version, err := r.registry(r.client).Register(t.Context(), schemas.Version{Subject: subject, Schema: schema})
		must(t, err)
		return schemas.AppendID(nil, version.ID)
	}
	avroKey := append(register("orders-key", `"string"`), 4, 'k', '7')
	order := register("orders-value", `{"type":"record","name":"Order","fields":[{"name":"n","type":"int"}]}`)

	lookAlikes := [][]byte{
		append(schemas.AppendID(nil, 999), "unknown id"...),
		append(slices.Clone(order), "\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff"...),
		append(avroKey[:5:5], 4, 'h', 'i'), // a number of 8 bytes that fits the schema of the keys
	}
	r.SendRecords(&client.Record{Topic: r.topic, Key: avroKey, Value: append(order, 2)})
	for _, value := range lookAlikes {
		r.SendRecords(&client.Record{Topic: r.topic, Key: avroKey, Value: value})
	}

	var isUp atomic.Bool
	r.registry = func(c *client.Client) schemaclient.Client {
		return func(ctx context.Context, request schemas.Request) (schemas.Response, error) {
			if !isUp.Load() {
				return schemas.Response{}, errors.New("it is down")
			}
			return schemaclient.OverKafka(c.Kgo())(ctx, request)
		}
	}

	// Records without a schema succeed meanwhile, so nothing else would take this for an outage.
	c := r.start("attempts: 1")
	r.produce("plain=1")
	r.receiver.expect("1")
	c.await(connectorstatus.Retrying, "the schema registry is unavailable")

	isUp.Store(true)
	r.receiver.expect("1", `{"n":1}`, "", "", "")
	for i, got := range r.receiver.accepted()[2:] {
		if got.Key != "k7" || !bytes.Equal(got.DataBase64, lookAlikes[i]) {
			t.Errorf("got %s, want the bytes %q", got.body, lookAlikes[i])
		}
	}
	c.awaitWarning("are sent as base64, first at topic orders partition 0 offset 1")
	r.Expect(letterTopic)
}

func TestRegistriesThatGiveNoSchema(t *testing.T) {
	t.Parallel()
	respond := func(status int, body string) schemas.Response {
		return schemas.Response{Status: status, Body: []byte(body)}
	}

	for name, test := range map[string]struct {
		payload     string
		response    schemas.Response
		err         error
		wantErr     string
		wantWarning string
	}{
		"on Kafka":      {payload: "some bytes", err: schemas.ErrNoRegistry, wantWarning: "--registry"},
		"a number":      {payload: "678", err: schemas.ErrNoRegistry},
		"an unknown id": {payload: "some bytes", response: respond(404, `{"error_code":40403}`), wantWarning: "the registry does not have"},
		"forbidden":     {payload: "some bytes", response: respond(403, `{"error_code":40301}`), wantErr: errSchemaUnusable.Error()},
		"a proxy's 403": {payload: "some bytes", response: respond(403, `<html>`), wantErr: "the schema registry is unavailable"},
		"a proxy's 404": {payload: "some bytes", response: respond(404, `{"message":"no route"}`), wantErr: "the schema registry is unavailable"},
	} {
		registry := func(context.Context, schemas.Request) (schemas.Response, error) { return test.response, test.err }
		warning := ""
		d := newDecoder(registry, func(_ *client.Record, reason string) { warning = reason })

		record := &client.Record{Topic: "orders", Value: append(schemas.AppendID(nil, 1), test.payload...)}
		got, err := d.decode(t.Context(), record)

		switch {
		case test.wantErr != "" && !strings.HasPrefix(fmt.Sprint(err), test.wantErr):
			t.Errorf("%s: got %v, want %s", name, err, test.wantErr)
		case test.wantErr == "" && got != record:
			t.Errorf("%s: got %v, %v", name, got, err)
		case !saysJust(warning, test.wantWarning):
			t.Errorf("%s: the warning is %q, want %q", name, warning, test.wantWarning)
		}
	}
}

func TestASlowRegistryHoldsUpNoKnownSchema(t *testing.T) {
	const knownID, slowID = 1, 2
	isAsked := make(chan struct{})
	registry := func(ctx context.Context, request schemas.Request) (schemas.Response, error) {
		if strings.HasPrefix(request.Target, schemaclient.Path("schemas", "ids", slowID)) {
			close(isAsked)
			<-ctx.Done()
			return schemas.Response{}, ctx.Err()
		}
		return schemas.Response{Status: http.StatusOK, Body: []byte(`{"schema":"\"int\""}`)}, nil
	}

	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	d := newDecoder(registry, nil)
	decode := func(id int32) (*client.Record, error) {
		return d.decode(ctx, &client.Record{Value: append(schemas.AppendID(nil, id), 2)})
	}

	_, err := decode(knownID)
	must(t, err)
	go decode(slowID)
	<-isAsked

	got, err := decode(knownID)
	must(t, err)
	if ctx.Err() != nil {
		t.Error("the record has waited for another schema")
	}
	if string(got.Value) != "1" {
		t.Errorf("the value is %q", got.Value)
	}
}

func TestAnEndpointThatRejectsEverythingIsNotHealthy(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	records, _ := numbered(longStreak, 5)
	r.produce(records...)
	r.receiver.use(always(http.StatusUnprocessableEntity))

	c := r.start()
	c.awaitWarning("20 records in a row became dead letters")
	c.await(connectorstatus.Retrying, "status 422")

	r.receiver.use(always(http.StatusOK))
	r.produce("a=1")
	c.await(connectorstatus.Running, "")
	waitUntil(t, "the end of the warning", func() bool { return len(c.env.Report().Warnings) == 0 })
}

func TestAFullBufferIsNamedAndOneBadRecordDoesNotKeepItFull(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.receiver.use(failing("0", http.StatusBadRequest))

	const count = 60
	large := `a="` + strings.Repeat("x", bufferBytes/count) + `"`
	r.produce("a=0", "b=1")
	r.produce(slices.Repeat([]string{large}, count)...)

	c := r.start("attempts: 100", "concurrency: 1")
	c.awaitLog("the buffer is full behind 1 failing record")
	r.expectLetter(1, "0", "status 400")
	waitUntil(t, "the other records", func() bool { return len(r.receiver.accepted()) == count+1 })
}
