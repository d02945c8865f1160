package server

import (
	"testing"

	"github.com/millrace/millrace/server/internal/api/apitest"
)

func TestRESTProxy(t *testing.T) {
	_, brokers, addrs := openThree(t)
	createTopic1(t, apitest.NewClient(t, addrs), "t", 1, 3)
	turn := 0
	want := func(method, path, body string, status int, texts ...string) { // as through a load balancer
		t.Helper()
		turn++
		apiClient{TB: t, broker: brokers[turn%3]}.with("Content-Type: application/vnd.kafka.json.v2+json").want(method, path, body, status, texts...)
	}
	want("POST", "/topics/t", `{"records":[{"value":1},{"vaule":2}]}`, 422, "record 2")
	want("POST", "/topics/none", `{"records":[{"value":1}]}`, 404, "40401")
	want("POST", "/topics/t/partitions/1", `{"records":[{"value":1}]}`, 404, "40402")
	want("POST", "/topics/t", `{"records":[{"key":"k","value":{"n": 9223372036854775807}},{"value":null}]}`, 200, `{"partition":0,"offset":1,"error_code":null`)
	want("POST", "/v3/clusters/"+brokers[0].Info().Cluster+"/topics/t/records", `{"value":{"type":"STRING","data":"text"}}`, 200, `"offset":2`)
	want("GET", "/topics/t", "", 200, `"retention.ms"`, `"in_sync":true`)
	want("GET", "/topics/t/partitions/0/offsets", "", 200, `"end_offset":3`)

	const instance, partition = "/consumers/g/instances/c", `{"partitions":[{"topic":"t","partition":0}]}`
	const poll = instance + "/records?timeout=30000"
	want("POST", "/consumers/g", `{"name":"c","format":"json","auto.offset.reset":"earliest"}`, 200, instance)
	want("POST", "/consumers/g", `{"name":"c"}`, 409, "40902")
	want("POST", instance+"/subscription", `{"topics":["t"]}`, 204)
	want("POST", instance+"/assignments", partition, 409, "40903")
	want("GET", poll, "", 200, `"key":"k","value":{"n":9223372036854775807}`, `"value":null,"partition":0,"offset":1}]`)
	want("GET", instance+"/offsets", partition, 200, `"offset":0`) // until the client comes back
	want("GET", poll, "", 500, "offset 2", "not JSON")
	want("GET", instance+"/offsets", partition, 200, `"offset":2`)
	want("POST", instance+"/positions", `{"offsets":[{"topic":"t","partition":0,"offset":99}]}`, 204)
	want("GET", poll, "", 200, `"offset":0}`, `"offset":1}]`)
	want("DELETE", instance, "", 204)
	want("GET", poll, "", 404, "40403")

	want("POST", "/consumers/g", `{"name":"c","auto.commit.enable":"false"}`, 200)
	want("POST", instance+"/assignments", partition, 204)
	want("GET", poll, "", 200, `[{"topic":"t","key":null,"value":"dGV4dA=="`)
	want("POST", instance+"/positions/beginning", partition, 204)
	want("GET", poll+"&max_bytes=1", "", 200, `"offset":0}]`)
	want("POST", instance+"/offsets", `{"offsets":[{"topic":"t","partition":0,"offset":0}]}`, 200)
	want("DELETE", instance+"/subscription", "", 204)
	want("POST", instance+"/subscription", `{"topic_pattern":"t.*"}`, 204)
	want("GET", poll+"&max_bytes=1", "", 200, `"offset":1}]`)
}
