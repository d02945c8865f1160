package console

import (
	"cmp"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/http/gateway"
	"github.com/millrace/millrace/server/internal/http/web"
)

type topicConfig = kmsg.DescribeConfigsResponseResourceConfig

type unit struct {
	name   string
	factor int64
}

// unitsOf returns the units of a key's numbers, the smallest first.
func unitsOf(key string) []unit {
	switch {
	case strings.HasSuffix(key, ".ms"):
		return []unit{{"ms", 1}, {"s", 1000}, {"min", 60_000}, {"h", 3_600_000}, {"d", 86_400_000}}
	case strings.HasSuffix(key, ".bytes"):
		return []unit{{"B", 1}, {"KiB", 1 << 10}, {"MiB", 1 << 20}, {"GiB", 1 << 30}}
	}
	return nil
}

// inUnit returns a value in the largest unit that keeps it whole.
func inUnit(key, value string) (number, unit string) {
	n, err := strconv.ParseInt(value, 10, 64)
	for _, u := range slices.Backward(unitsOf(key)) {
		if err == nil && n > 0 && n%u.factor == 0 {
			return fmt.Sprint(n / u.factor), u.name
		}
	}
	return value, ""
}

func configText(key, value string) string {
	if unitsOf(key) != nil && (value == "-1" || value == fmt.Sprint(int64(math.MaxInt64))) {
		return "no limit"
	}
	number, unit := inUnit(key, value)
	return cmp.Or(strings.TrimSpace(number+" "+unit), none)
}

func textOf(s *string) string { return *cmp.Or(s, new(string)) }

func defaultOf(c topicConfig) string {
	if c.Source != kmsg.ConfigSourceDynamicTopicConfig {
		return configText(c.Name, textOf(c.Value))
	}
	for _, s := range c.ConfigSynonyms {
		if unit := s.Name[strings.LastIndex(s.Name, ".")+1:]; s.Source == c.Source || s.Value == nil {
			continue
		} else if unit == "hours" || unit == "minutes" {
			return *s.Value + " " + unit
		}
		return configText(c.Name, *s.Value)
	}
	return "the default"
}

func topicConfigPage(p *page) error {
	topic, err := p.openTopicTab(acl.DescribeConfigs)
	if err != nil {
		return err
	}
	all, err := p.client().TopicConfigs(p.ctx, topic.Name())
	if err != nil {
		return err
	}
	slices.SortFunc(all, func(a, b topicConfig) int {
		return cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(a.Name, b.Name))
	})
	t := newTable("", "Key", "Value", "Source?", ">")
	passes := p.addFilter(t, "Key", field{Name: "topic", Kind: "hidden"})
	for _, c := range all {
		source := cell{Text: "Broker"}
		switch c.Source {
		case kmsg.ConfigSourceDynamicTopicConfig:
			source = cell{Text: "This topic", Tone: neutral, Note: "otherwise " + defaultOf(c)}
		case kmsg.ConfigSourceDefaultConfig:
			source.Text = "Default"
		}
		if passes(c.Name) {
			t.add(cell{Text: c.Name, Note: textOf(c.Documentation), Class: "name"}, configText(c.Name, textOf(c.Value)), source,
				buttons(p.button("Change", to("set-config", "topic", topic.Name(), "key", c.Name), "", onTopic(acl.AlterConfigs, topic.Name()))))
		}
	}
	p.add(t)
	return nil
}

func setConfig(p *page) (*change, error) {
	topic, err := p.openTopic(acl.AlterConfigs)
	if err != nil {
		return nil, err
	}
	all, err := p.client().TopicConfigs(p.ctx, topic.Name())
	i := slices.IndexFunc(all, func(c topicConfig) bool { return c.Name == p.query.Get("key") })
	if i < 0 {
		return nil, cmp.Or[error](err, web.Errorf(http.StatusNotFound, "topics have no such key"))
	}
	config := all[i]
	p.Title, p.Subtitle = "Change "+config.Name, textOf(config.Documentation)
	value, unit := inUnit(config.Name, textOf(config.Value))
	fields := []field{{Name: "value", Label: "Value", Value: value, Help: "Leave it empty for " + defaultOf(config) + "."}}
	if units := unitsOf(config.Name); units != nil {
		choice := field{Name: "unit", Label: "Unit", Value: unit}
		for _, u := range units {
			choice.Options = append(choice.Options, option{u.name, u.name})
		}
		fields = append(fields, choice)
	}
	return &change{verb: "Preview", back: to("topic-config", "topic", topic.Name()), fields: fields,
		plan: func() (*plan, error) { return p.planConfig(topic.Name(), config) }}, nil
}

func (p *page) planConfig(topic string, config topicConfig) (*plan, error) {
	key, value := config.Name, p.word("value")
	for _, u := range unitsOf(key) {
		if n, err := strconv.ParseInt(value, 10, 64); err == nil && n > 0 && u.name == p.word("unit") {
			if n > math.MaxInt64/u.factor {
				return nil, web.Invalid("%d %s is too large", n, u.name)
			}
			value = fmt.Sprint(n * u.factor)
		}
	}
	value, err := rules.PlainSetting(key, value) // a unit that is typed counts, not the chosen one
	if err != nil {
		return nil, web.Invalid("%v", err)
	}
	entry := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: &value}
	after, flags := configText(key, value), []any{"--set", key + "=" + value}
	if value == "" {
		entry.Op, entry.Value, after, flags = kmsg.IncrementalAlterConfigOpDelete, nil, defaultOf(config), []any{"--delete", key}
	}
	alter := func(validateOnly bool) error {
		return send(p, &kmsg.IncrementalAlterConfigsRequest{ValidateOnly: validateOnly, Resources: []kmsg.IncrementalAlterConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{entry}}}},
			func(r *kmsg.IncrementalAlterConfigsResponse) error {
				return gateway.Check(r.Resources[0].ErrorCode, r.Resources[0].ErrorMessage)
			})
	}
	planned := &plan{preview: []any{stats{{Label: "Before", Value: configText(key, textOf(config.Value))}, {Label: "After", Value: after}}},
		command: commandOn("topic alter", topic, flags...), done: key + " is now " + after, apply: func() error { return alter(false) }}
	if strings.HasPrefix(key, "retention.") || key == "cleanup.policy" {
		planned.confirm = typable(topic)
		planned.preview = append(planned.preview, warning("Records that the new value does not keep will be deleted", "That cannot be undone.")...)
	}
	return planned, alter(true)
}
