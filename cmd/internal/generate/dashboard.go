package generate

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
)

// Dashboard is a Grafana dashboard. The rows in panels.go are its content; this file lays them out
// in Grafana's JSON model.
type Dashboard struct {
	Job string // that is selected at first
}

// Grafana's grid is 24 columns wide.
const (
	gridWidth                = 24
	statWidth, statHeight    = 4, 4
	graphWidth, graphHeight  = 8, 8
	grafanaSchemaVersion     = 39
	sharedCrosshair          = 1
	refreshOnTimeRangeChange = 2
)

type object = map[string]any

var datasource = object{"type": "prometheus", "uid": "${datasource}"}

// Generate makes the dashboard.
func (d Dashboard) Generate() (File, error) {
	var f faults
	if f.job(d.Job); len(f) > 0 {
		return File{}, errors.Join(f...)
	}
	job := variable("job", "Cluster", "millrace_build_info", false)
	job["current"] = object{"text": d.Job, "value": d.Job}
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	err := encoder.Encode(object{
		"uid": "millrace", "title": "Millrace", "tags": []string{"millrace"}, "editable": true,
		"schemaVersion": grafanaSchemaVersion, "graphTooltip": sharedCrosshair,
		"refresh": "30s", "time": object{"from": "now-1h", "to": "now"},
		"templating": object{"list": []object{
			{"name": "datasource", "label": "Data source", "type": "datasource", "query": "prometheus"},
			job,
			variable("instance", "Broker", `millrace_build_info{job="$job"}`, true),
			variable("topic", "Topic", `millrace_topic_size_bytes{job="$job"}`, true),
			variable("group", "Group", `millrace_consumer_group_members{job="$job"}`, true),
		}},
		"panels": layOut(rows()),
	})
	return File{text.Bytes(), JSON}, err
}

// variable offers the values that a label has in some series.
func variable(label, title, series string, several bool) object {
	v := object{
		"name": label, "label": title, "type": "query", "datasource": datasource, "sort": 1,
		"query": fmt.Sprintf("label_values(%s, %s)", series, label), "refresh": refreshOnTimeRangeChange,
	}
	if several {
		v["multi"], v["includeAll"], v["allValue"] = true, true, ".*"
		v["current"] = object{"text": "All", "value": "$__all"}
	}
	return v
}

// layOut places the panels of each row from left to right, and numbers them.
func layOut(rows []row) (all []object) {
	x, y, lineHeight := 0, 0, 0
	place := func(o object, width, height int) {
		if x+width > gridWidth || height != lineHeight {
			x, y, lineHeight = 0, y+lineHeight, height
		}
		o["id"], o["gridPos"] = len(all)+1, object{"x": x, "y": y, "w": width, "h": height}
		all, x = append(all, o), x+width
	}
	for _, r := range rows {
		place(object{"type": "row", "title": r.title, "collapsed": false, "panels": []object{}}, gridWidth, 1)
		for _, p := range r.stats {
			place(p.stat(), statWidth, statHeight)
		}
		for _, p := range r.graphs {
			place(p.graph(), graphWidth, graphHeight)
		}
	}
	return all
}

// stat shows the present value, in red from 1 on if it counts something bad.
func (p panel) stat() object {
	steps := []object{{"color": "text", "value": nil}}
	if p.bad {
		steps = []object{{"color": "green", "value": nil}, {"color": "red", "value": 1}}
	}
	return p.model("stat",
		object{"decimals": 0, "color": object{"mode": "thresholds"}, "thresholds": object{"mode": "absolute", "steps": steps}},
		object{"graphMode": "none", "colorMode": "value", "reduceOptions": object{"calcs": []string{"lastNotNull"}}})
}

func (p panel) graph() object {
	return p.model("timeseries",
		object{"min": 0, "color": object{"mode": "palette-classic"}, "custom": object{"fillOpacity": 10, "showPoints": "never"}},
		object{"legend": object{"showLegend": true, "displayMode": "list", "placement": "bottom"}, "tooltip": object{"mode": "multi", "sort": "desc"}})
}

func (p panel) model(kind string, defaults, options object) object {
	var targets []object
	for i, q := range p.queries {
		// A stat asks for the present alone: the last value of a range would outlive the brokers.
		targets = append(targets, object{"refId": string(rune('A' + i)), "datasource": datasource,
			"expr": q.expr, "legendFormat": q.legend, "instant": kind == "stat", "range": kind != "stat"})
	}
	defaults["unit"] = p.unit
	return object{
		"type": kind, "title": p.title, "description": p.about, "datasource": datasource, "targets": targets,
		"fieldConfig": object{"defaults": defaults, "overrides": []object{}}, "options": options,
	}
}
