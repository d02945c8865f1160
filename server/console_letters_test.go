package server

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

var letterState = regexp.MustCompile(`class="badge \w+">(Dead|Redriven|Unknown)<`)

// wantLetters expects the states in a list of dead letters, newest first.
func (c apiClient) wantLetters(query string, want ...string) {
	c.Helper()
	page, _ := c.want("GET", "/ui/dead-letters?"+query, "", 200)

	var got []string
	for _, match := range letterState.FindAllStringSubmatch(page, -1) {
		got = append(got, match[1])
	}
	if !slices.Equal(got, want) {
		c.Errorf("the letters of %s are %v, want %v", query, got, want)
	}
}

// addLetter writes a letter of topic t's record at an offset to the topic dead.
func (c apiClient) addLetter(group string, offset int, value string) {
	c.Helper()
	query := url.Values{"key": {"k"}, "header": {"own:h", "__dlq.errors.topic:t", "__dlq.errors.partition:0", fmt.Sprint("__dlq.errors.offset:", offset),
		"__dlq.errors.message:card\n<b>declined", "__dlq.errors.group:" + group}}
	c.want("POST", "topics/dead/records?"+query.Encode(), value, 200)
}

// openHandlerLetters makes the group service a handler's, with the dead-letter topic dead.
func openHandlerLetters(t *testing.T, cluster *rpcCluster) *kadm.Client {
	admin := kadm.NewClient(cluster.client())
	createTopic1(t, cluster.client(), "dead", 1, 1)
	marked := kadm.OffsetsList{{Topic: "t", Metadata: "millrace.dead-letter=dead"}}
	apitest.Must(t, admin.CommitAllOffsets(t.Context(), "service", marked.Offsets()))
	return admin
}

func TestConsoleListsLettersWithErrorAndState(t *testing.T) {
	onVirtualConsole(t, 1, func(t *testing.T, cluster *rpcCluster, c apiClient) {
		admin := openHandlerLetters(t, cluster)
		setProgress := func(passes string) {
			offsets := kadm.OffsetsList{{Topic: "dead", Metadata: "redriven:" + passes}}.Offsets()
			apitest.Must(t, admin.CommitAllOffsets(t.Context(), rules.RedriveGroup("dead"), offsets))
		}
		c.addLetter("service", 0, "ann")
		c.addLetter("other", 1, "bob")
		c.addLetter("service", 2, strings.Repeat("x", 100_000)+"cid")

		c.want("GET", "/ui/dead-letters?id=service", "", 200, "t/0/2", "card &lt;b&gt;declined", "millrace group dead-letters service --all")
		c.wantLetters("id=service", "Dead", "Dead")
		c.wantLetters("id=service&q=ann", "Dead")
		for _, page := range []string{"search?text=bob", "records?topic=dead"} {
			c.want("GET", "/ui/"+page, "", 200, `class="failure">failed in group other: card &lt;b&gt;declined`)
		}

		// A command has selected a letter by the end of its value.
		setProgress(`[{"group":"service","grep":"cid","until":3}]`)
		c.wantLetters("id=service", "Redriven", "Dead")
		c.wantLetters("id=service&state=dead", "Dead")
		c.want("GET", "/ui/record?topic=dead&partition=0&offset=2", "", 200, "This letter was redriven")
		c.want("GET", "/ui/", "", 200, "Group service has 1 dead record")
		c.want("GET", "/ui/redrive?id=service", "", 200, "1 dead letter will")

		setProgress(`[{"group":"service","filter":"value matches 'cid'","until":2}]`)
		c.wantLetters("id=service", "Dead", "Unknown")
		c.want("GET", "/ui/dead-letters?id=service", "", 200, "cannot tell", "a broker does not run the operator matches")
		c.want("GET", "/ui/", "", 200, "Group service has up to 2 dead records")
	})
}

func TestConsoleSendsOneLetterToItsHandler(t *testing.T) {
	onVirtualConsole(t, 1, func(t *testing.T, cluster *rpcCluster, c apiClient) {
		const letter = "?topic=dead&partition=0&offset="
		openHandlerLetters(t, cluster)
		for offset, value := range []string{"first", "second", "third"} {
			c.addLetter("service", offset, value)
		}

		c.want("GET", "/ui/send-again"+letter+"1", "", 200, "will be sent to group service", "offset == 1")
		c.want("POST", "/ui/send-again"+letter+"1", "step=apply&pinned=dead", 200, "Sent to group service")
		c.want("POST", "/ui/send-again"+letter+"1", "step=apply&pinned=dead", 409, "Nothing was sent", "redriven now")
		c.wantLetters("id=service", "Dead", "Redriven", "Dead")

		c.want("GET", "/ui/record"+letter+"2", "", 200, `href="edit-letter?offset=2`)
		c.want("GET", "/ui/produce"+letter+"2", "", 400, "belongs to its group")
		c.wantWithout("/ui/edit-letter"+letter+"2", "__dlq")
		c.want("POST", "/ui/edit-letter"+letter+"2", "key=k&value=mended&step=apply&pinned=dead", 200, "Sent to group service")
		c.wantLetters("id=service", "Redriven", "Redriven", "Dead")

		c.want("POST", "/ui/redrive?id=service", `step=apply&pinned={"0":3}`, 200, "Sent 1 dead letter")
		retries, _ := c.want("GET", "topics/t.service.retry.1/records", "", 200, `"value":"second"`, `"value":"mended"`, `"value":"first"`)
		if strings.Count(retries, "__dlq.errors.offset") != 3 {
			t.Errorf("want three records that know their first place:\n%s", retries)
		}
		c.wantValues("", "")

		// Only its topic leads to a group that is gone.
		c.addLetter("gone", 3, "fourth")
		c.want("POST", "/ui/send-again"+letter+"3", "step=apply&pinned=dead", 400, "Every group that reads topic t", "type t to confirm")
		c.want("POST", "/ui/send-again"+letter+"3", "step=apply&pinned=dead&confirm=t", 200, "Written to topic t")
		c.wantValues("", "fourth")
	})
}

func TestConsoleSendsOneLetterToItsQueue(t *testing.T) {
	onVirtualConsole(t, 1, func(t *testing.T, cluster *rpcCluster, c apiClient) {
		const letter = "?topic=dead&partition=0&offset="
		s := &shareScene{T: t, client: cluster.client()}
		_, err := kadm.NewClient(s.client).CreateTopic(t.Context(), 1, 1, map[string]*string{"errors.deadletterqueue.group.enable": new("true")}, "dead")
		apitest.Must(t, err)
		s.configure("errors.deadletterqueue.topic.name=dead")
		c.fill(0, 3)
		c.acknowledge("reject", c.receive(3, 1), 200)
		c.awaitPage(queueOfT, `"dead":3`)

		c.want("POST", "/ui/send-again"+letter+"0", "step=apply&pinned=dead", 200, "Sent to queue q")
		c.acknowledge("accept", c.receive(1, 1), 200)
		c.wantValues("partition=0&from=3", "")

		const edit = "value=mended&step=apply&pinned=dead"
		c.want("POST", "/ui/edit-letter"+letter+"1", edit, 400, "Every group that reads topic t", "only through its topic")
		c.want("POST", "/ui/edit-letter"+letter+"1", edit+"&confirm=t", 200, "Written to topic t")
		c.acknowledge("accept", c.receive(1, 1), 200)
		c.wantLetters("id=q", "Dead", "Redriven", "Redriven")
		c.want("GET", "/ui/redrive?id=q", "", 200, "1 dead letter will")

		// Somebody has written an edited letter into the dead-letter topic.
		c.addLetter("q", 2, "by hand")
		c.want("GET", "/ui/redrive?id=q", "", 200, "letter at partition 0 offset 3 differs from the record at t/0/2")
		c.want("POST", "/ui/send-again"+letter+"3", "step=apply&pinned=dead&confirm=t", 200, "Written to topic t")
		c.want("GET", "/ui/redrive?id=q", "", 200, "1 dead letter will")
	})
}
